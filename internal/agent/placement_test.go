package agent_test

import (
	"strings"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// If no host can take the replica of a guest, protect says why before it changes anything. One host that can is enough.
func TestNoHostForAReplica(t *testing.T) {
	tier.Long(t)
	machine := ft.HostOffer{MachineError: "no such machine"}
	old := ft.HostOffer{Versions: ft.Versions{Libvirt: 11003000, QEMU: 10000002}}
	later := ft.HostOffer{Versions: ft.Versions{Libvirt: 12009000, QEMU: 11001000}}
	denied := ft.HostOffer{OverlaysRule: ft.OverlaysRule}
	bare := ft.HostOffer{NoIsolation: "there is no bridge br-iso"}
	tests := []struct {
		name  string
		kind  ft.Mechanism // COLO if it is not set
		own   ft.Versions  // of the guest's own host; the usual ones if they are not set
		offer ft.HostOffer
		on    string // the machines with this offer
		to    ft.HostID
		want  []string // in the refusal; none: the guest can be protected
	}{
		{name: "QEMU is too old everywhere", offer: old, on: "abcde", want: []string{"10.0.2", "7.2.0 on host-f", "fixed in 10.0.7"}},
		{name: "the guest's own QEMU is too old", own: old.Versions, offer: later, on: "abcde", want: []string{"10.0.2 on host-f", "11.1.0 here", "fixed in 10.0.7"}},
		{name: "mirrored, which any QEMU can", kind: ft.MechanismMirror, own: old.Versions, offer: later, on: "abcde"},
		{name: "AppArmor everywhere", offer: denied, on: "abcde", want: []string{"AppArmor", "echo 'include"}},
		{name: "no bridge anywhere", offer: bare, on: "abcde", want: []string{"there is no bridge br-iso"}},
		{name: "one can", offer: old, on: "abce"},
		{name: "the one that is wanted cannot", offer: old, on: "c", to: "host-c", want: []string{"host-c", "10.0.2"}},
		{name: "mirrored, none has the machine type", kind: ft.MechanismMirror, offer: machine, on: "abcde", want: []string{"no such machine"}},
		{name: "mirrored, one can", kind: ft.MechanismMirror, offer: machine, on: "abce"},
		{name: "mirrored, which needs no COLO", kind: ft.MechanismMirror, offer: denied, on: "abcde"},
		{name: "mirrored, which needs no isolated bridge", kind: ft.MechanismMirror, offer: bare, on: "abcde"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				g := guest("shop", ft.RolePrimary)
				g.Name, g.UUID, g.Pair = "shop", uuidOf("shop"), nil
				c.nodes["f"].Start(g)
				c.nodes["f"].SetNeeds(g.UUID, ft.GuestNeeds{Versions: tt.own})
				for _, at := range strings.Split(tt.on, "") {
					c.nodes[at].SetOffer(tt.offer)
				}
				c.start(everyone)
				c.settled("a", 6)
				if tt.kind == ft.MechanismReplicated {
					tt.kind = ft.MechanismCOLO
				}
				for _, check := range []bool{true, false} {
					_, err := c.nodes["a"].client.Protect(t.Context(), wire.ProtectRequest{Guest: "shop", Kind: tt.kind, To: tt.to, Check: check})
					if (err != nil) != (len(tt.want) > 0) {
						t.Fatalf("check %v: %v", check, err)
					}
					for _, want := range tt.want {
						if !strings.Contains(err.Error(), want) {
							t.Errorf("%v: want %q", err, want)
						}
					}
				}
				guests, err := c.nodes["f"].Guests(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				for _, g := range guests {
					if g.Name == "shop" && (g.Pair != nil) != (len(tt.want) == 0) {
						t.Errorf("the guest's metadata: %+v", g.Pair)
					}
				}
			})
		})
	}
}

// A guest is not migrated to a QEMU that cannot run it as a COLO pair, and no such host is offered.
func TestNoMigrationToAQEMUWithoutCOLO(t *testing.T) {
	withVhost(t, func(t *testing.T, c *cluster) {
		for _, at := range []string{"a", "b", "c"} {
			c.nodes[at].SetOffer(ft.HostOffer{Versions: ft.Versions{Libvirt: 11003000, QEMU: 10000002}})
		}
		ask := c.nodes["a"].client
		is, err := ask.Protect(t.Context(), wire.ProtectRequest{Guest: "shop", Kind: ft.MechanismCOLO, Check: true})
		if err != nil || is.Migrate != "host-d" && is.Migrate != "host-e" {
			t.Errorf("%+v, %v: want host-d or host-e offered", is, err)
		}
		_, err = ask.Propose(t.Context(), wire.PlanRequest{Migrate: &wire.MigrateSpec{Guest: "shop", Host: "host-c"}})
		if err == nil || !strings.Contains(err.Error(), "QEMU 10.0.2 cannot run a COLO pair") || !strings.Contains(err.Error(), "nothing was changed") {
			t.Errorf("%v: want the migration refused", err)
		}
		c.shopAt("host-f")
	})
}
