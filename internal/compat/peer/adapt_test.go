package peer_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/cluster/api"
	"ftagent/internal/compat/peer"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// An agent from before huge pages had sizes and media had names refuses a request that has them. Guests must still be
// able to move to its host.
func TestCapacityIsRequestedFromOlderAgents(t *testing.T) {
	type disk struct{ Target, Path string }
	type request struct {
		Order  json.RawMessage
		Source ft.HostID
		Guest  struct{ UUID, Name, State string }
		Needs  struct {
			Arch, Machine string
			VirtType      string `json:"virt_type"`
			MemoryMiB     int64  `json:"memory_mib"`
			Disks         []disk
			Versions      ft.Versions
		}
	}
	var got request
	asked, order := 0, "" // a key of the order that the older agent does not know
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		if order != "" {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, `{"code":"input","error":%q}`, `request: unknown field "`+order+`"`)
			return
		}
		d := json.NewDecoder(r.Body)
		d.DisallowUnknownFields()
		got = request{}
		if err := d.Decode(&got); err != nil {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, `{"code":"input","error":%q}`, "request: "+strings.TrimPrefix(err.Error(), "json: "))
			return
		}
		fmt.Fprint(w, `{"dest_uri":"qemu+tls://host-a/system"}`)
	}))
	defer old.Close()
	c := client(t, old)
	r := wire.ReservationRequest{Source: "host-b", Guest: ft.Guest{UUID: "u", Name: "g", CopyGiB: 7}, Needs: &ft.GuestNeeds{
		Machine: "pc", MemoryMiB: 1 << 53, Pages: []ft.PageNeed{{SizeKiB: 2048, MemoryMiB: 1}}, Autostart: true,
		Disks: []ft.DiskNeed{{Target: "vda", Path: "/a", Optional: true}}, Reads: []ft.DiskNeed{{Target: "sda", Path: "/b"}},
	}}
	v, err := c.Reserve(t.Context(), r)
	if err != nil || v.DestURI != "qemu+tls://host-a/system" {
		t.Fatalf("got %+v, %v", v, err)
	}
	if got.Needs.MemoryMiB != 1<<53 || got.Guest.UUID != "u" || asked < 3 {
		t.Errorf("after %d requests: %+v", asked, got)
	}
	if diff := cmp.Diff([]disk{{"vda", "/a"}}, got.Needs.Disks); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	// Whatever the host must agree to is never left out.
	asked, order = 0, "relay"
	r.Order.Relay = true
	if _, err := c.Reserve(t.Context(), r); err == nil || asked != 1 {
		t.Errorf("an order that is not understood: %v after %d requests", err, asked)
	}
}

// A leader of the released version makes only COLO pairs, and does not know the keys for the kind and the destination.
func TestProtectAsksAnOlderLeader(t *testing.T) {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body map[string]any
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil || body["kind"] != nil || body["to"] != nil {
			key := "kind"
			if body["to"] != nil {
				key = "to"
			}
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, `{"code":"input","error":%q}`, `request: unknown field "`+key+`"`)
			return
		}
		fmt.Fprint(w, `{"pair":"web","host":"host-a"}`)
	}))
	defer old.Close()
	c := client(t, old)
	if p, err := c.Protect(t.Context(), wire.ProtectRequest{Guest: "web", Kind: ft.MechanismCOLO, To: "host-c"}); err != nil || p.Pair != "web" {
		t.Errorf("%+v, %v: want a COLO pair", p, err)
	}
	if _, err := c.Protect(t.Context(), wire.ProtectRequest{Guest: "web", Kind: ft.MechanismMirror}); ft.UnknownField(err) != "kind" {
		t.Errorf("%v: want to hear that it knows no mirrors", err)
	}
}

// An older agent would ignore the disks that it has to attach, so it is not asked to take over their guest.
func TestOlderAgentsAttachNoDisks(t *testing.T) {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/colo/receive" {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, `{"code":"input","error":"no such endpoint: POST %s"}`, r.URL.Path)
			return
		}
		fmt.Fprint(w, `{"peer":"CN=host-a"}`)
	}))
	defer old.Close()
	c := client(t, old)
	if l, err := c.ReceiveGuest(t.Context(), wire.SwitchoverRequest{}); err != nil || l.Peer != "CN=host-a" {
		t.Errorf("without such disks: %+v, %v", l, err)
	}
	_, err := c.ReceiveGuest(t.Context(), wire.SwitchoverRequest{Attach: []string{"<disk/>"}})
	if no := new(ft.Refusal); !errors.As(err, &no) || !strings.Contains(no.Detail, "host-a is too old") {
		t.Errorf("with one: %v, want a refusal with the host's name", err)
	}
}

// A leader from before mirrored guests accepts the reports of their hosts.
func TestOlderLeadersHearOfMirroredGuests(t *testing.T) {
	var got []ft.Guest
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, err := io.ReadAll(r.Body)
		if err != nil || strings.Contains(string(b), `"mechanism":"mirror"`) {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, `{"code":"input","error":"request: \"mirror\" is no mechanism: want replicated, colo"}`)
			return
		}
		var r2 ft.Report
		if err := json.Unmarshal(b, &r2); err != nil {
			t.Error(err)
		}
		got = r2.Guests
		w.WriteHeader(http.StatusNoContent)
	}))
	defer old.Close()
	c := client(t, old)
	guests := []ft.Guest{{UUID: "1", Pair: &ft.PairMetadata{Name: "db", Role: ft.RolePrimary}}, {UUID: "2", Pair: &ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror}}, {UUID: "3"}}
	if _, err := c.Report(t.Context(), ft.Report{Guests: guests, GuestsKnown: true}); err != nil {
		t.Fatal(err)
	}
	if len(got) != 3 || got[0].Pair == nil || got[1].Pair != nil || !strings.Contains(got[1].PairError, "the mirrored guest web") {
		t.Errorf("it heard of %+v", got)
	}
	if guests[1].Pair == nil {
		t.Error("the report itself was changed")
	}
}

// A request that an older agent cannot execute is refused with a message that says what to upgrade.
func TestWhatIsTooNewIsRefused(t *testing.T) {
	ctx := t.Context()
	lacks := func(key string) *api.Client {
		return answering(t, http.StatusBadRequest, fmt.Sprintf(`{"code":"input","error":%q}`, `request: unknown field "`+key+`"`))
	}
	old := answering(t, http.StatusBadRequest, `{"code":"input","error":"no such endpoint: POST /v1/x"}`)
	errOf := func(_ any, err error) error { return err }
	for _, tt := range []struct {
		err  error
		want string
	}{
		{errOf(lacks("even").Propose(ctx, wire.PlanRequest{Even: 0.1})), "too old for --even"},
		{errOf(lacks("migrate").Propose(ctx, wire.PlanRequest{Migrate: &wire.MigrateSpec{}})), "too old to migrate"},
		{errOf(lacks("start").Protect(ctx, wire.ProtectRequest{})), "too old for --priority"},
		{errOf(lacks("outdated").StartFailover(ctx, wire.FailoverRequest{Outdated: true})), "too old for --outdated"},
		{errOf(lacks("switch").StartFailover(ctx, wire.FailoverRequest{Switch: true})), "too old for this"},
		{errOf(lacks("kind").ReadGuest(ctx, wire.SecondaryRef{Kind: ft.MechanismMirror})), "does not support mirror guests"},
		{lacks("outdated").PromoteSecondary(ctx, wire.SecondaryRef{Outdated: 1}), "host-a is too old to start"},
		{errOf(lacks("unpaired").CheckOrder(ctx, ft.Order{})), "host-a is older than on host-b"},
		{errOf(old.ProtectAll(ctx, wire.ProtectAllRequest{})), "too old for --all"},
		{old.WithdrawSecondary(ctx, wire.SecondaryRef{}), "too old to tell"},
		{old.SetGuestGroup(ctx, "u", nil), "does not support groups"},
		{old.SuspendGuest(ctx, wire.SuspendReplication{}), "upgrade it"},
		{errOf(lacks("relocate").Propose(ctx, wire.PlanRequest{Relocate: &wire.Relocation{}})), "too old for --to"},
		{errOf(old.Power(ctx, wire.PowerRequest{})), "too old to start"},
		{old.PowerGuest(ctx, wire.PowerOrder{}), "upgrade it"},
		{errOf(old.VerifyGuest(ctx, wire.VerifyOrder{})), "upgrade it"},
		{errOf(old.BootReplica(ctx, wire.TestBootOrder{})), "upgrade it"},
		{errOf(old.ReplicaSums(ctx, wire.SumsRequest{})), "upgrade it"},
	} {
		_, refusal := errors.AsType[*ft.Refusal](tt.err)
		if !refusal && !ft.HasCode(tt.err, ft.FaultRefused) || !strings.Contains(tt.err.Error(), tt.want) {
			t.Errorf("got %v, want a refusal with %q", tt.err, tt.want)
		}
	}
	if _, err := old.Medium(ctx, wire.MediumRequest{}); err != nil {
		t.Errorf("a medium: got %v, want none, and no error", err)
	}
}

// client returns the client of host-b for a server that stands for host-a.
func client(t *testing.T, s *httptest.Server) *api.Client {
	t.Helper()
	c, err := api.NewClient(api.Options{Addr: strings.TrimPrefix(s.URL, "http://"), Host: "host-a", Self: "host-b", Adapt: peer.Adapt})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// answering returns a client whose requests all get one answer.
func answering(t *testing.T, status int, body string) *api.Client {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}))
	t.Cleanup(s.Close)
	return client(t, s)
}
