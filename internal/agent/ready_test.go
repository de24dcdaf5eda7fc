package agent

import (
	"context"
	"slices"
	"testing"
	"testing/fstest"

	"ftagent/internal/ft"
	"ftagent/internal/hostinfo"
)

// needy is a hypervisor in which every definition has the same needs.
type needy struct {
	bare
	needs ft.GuestNeeds
}

func (h needy) NeedsToStart(string) (ft.GuestNeeds, error) { return h.needs, nil }

// ProcessMemory says that the process of each replica has half a GiB.
func (needy) ProcessMemory(context.Context, string) (ordinary, huge ft.MiB, err error) {
	return 512, 0, nil
}

// replicaHost returns a host with 2 GiB of free memory, br0 with a link, and br1 without one.
func replicaHost(t *testing.T, needs ft.GuestNeeds) *hostInfo {
	t.Helper()
	hv, root := needy{needs: needs}, fstest.MapFS{
		"proc/meminfo":                {Data: []byte("MemAvailable: 2097152 kB\n")},
		"sys/class/net/br0/brif/eth0": {}, "sys/class/net/eth0/carrier": {Data: []byte("1\n")},
		"sys/class/net/br1/brif/eth1": {}, "sys/class/net/eth1/carrier": {Data: []byte("0\n")},
	}
	observer, err := hostinfo.New(hostinfo.Options{Hypervisor: hv, FS: root, CPUOvercommit: 1, MemoryOvercommit: 1})
	if err != nil {
		t.Fatal(err)
	}
	return &hostInfo{observer: observer, hypervisor: hv, root: root, statLock: make(chan struct{}, 1)}
}

func TestWhatTheHostOfAReplicaLacks(t *testing.T) {
	on := func(bridge string) []ft.NetworkNeed { return []ft.NetworkNeed{{Interface: bridge}} }
	for _, tt := range []struct {
		name  string
		needs ft.GuestNeeds
		want  string
	}{
		{"nothing", ft.GuestNeeds{MemoryMiB: 2048, Networks: on("br0")}, ""},
		{"only the memory that the replica's process has", ft.GuestNeeds{MemoryMiB: 2560}, ""},
		{"memory", ft.GuestNeeds{MemoryMiB: 3072}, "there is not enough free memory for the guest, which needs " + ft.MiB(3072).String()},
		{"a bridge", ft.GuestNeeds{Networks: on("br2")}, "there is no active bridge or interface br2"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got, err := replicaHost(t, tt.needs).missingForStart(t.Context(), ft.Guest{State: ft.GuestPaused}, "", 0); err != nil || got != tt.want {
				t.Errorf("got %q, %v; want %q", got, err, tt.want)
			}
		})
	}
}

func TestTheMemoryOfOldProcessesCountsAsFree(t *testing.T) {
	host := replicaHost(t, ft.GuestNeeds{MemoryMiB: 3072})
	for keptMiB, isShort := range map[int64]bool{511: true, 512: false} {
		if got, err := host.missingForStart(t.Context(), ft.Guest{State: ft.GuestPaused}, "", keptMiB); err != nil || (got != "") != isShort {
			t.Errorf("with %d MiB kept: got %q, %v; want a shortage: %v", keptMiB, got, err, isShort)
		}
	}
}

func TestUplinksWithoutALink(t *testing.T) {
	g := ft.Guest{Uplinks: []string{"br0", "br1"}, Pair: &ft.PairMetadata{Mechanism: ft.MechanismMirror, Role: ft.RoleSecondary}}
	if got, want := replicaHost(t, ft.GuestNeeds{}).uplinksWithoutLink(g), []string{"br1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
