package livemigrate

import (
	"context"
	"testing"

	"ftagent/internal/ft"
)

// needy is a hypervisor whose guests all have the same needs.
type needy struct {
	Hypervisor
	disks []ft.DiskNeed
	reads []ft.DiskNeed
}

func (h needy) Needs(context.Context, string) (ft.GuestNeeds, error) {
	return ft.GuestNeeds{Disks: h.disks, Reads: h.reads, CPU: "host-passthrough", LiveCPU: "the source's model"}, nil
}

// The host of a mirrored guest's replica needs no storage pool for a block device, because it chooses the place itself.
// libvirt's own migrations do need one.
func TestBlockDevicesOfAMirroredGuest(t *testing.T) {
	for kind, want := range map[ft.Mechanism]int{ft.MechanismMirror: 2, ft.MechanismReplicated: 3} {
		e := &Executor{}
		e.o.Hypervisor = needy{disks: []ft.DiskNeed{
			{Target: "vda", Path: "/images/a", Copy: true}, {Target: "vdb", Path: "/dev/vg0/b", Copy: true}, {Target: "vdc", Path: "/dev/san/c"},
		}}
		n, err := e.guestNeeds(t.Context(), ft.Order{Pair: ft.Pair{Mechanism: kind}}, ft.Guest{})
		if err != nil || len(n.Disks) != want {
			t.Errorf("%v: %+v, %v: want %d disks", kind, n, err, want)
		}
	}
}

// A CD image that the other host lacks does not prevent a copy there: a takeover starts the guest with an empty drive. A
// read-only disk and a kernel must be there, and libvirt's own migrations need the image.
func TestMediaOfAMirroredGuest(t *testing.T) {
	for kind, want := range map[ft.Mechanism][]ft.CheckResult{
		ft.MechanismMirror: {ft.CheckWarning, ft.CheckFails, ft.CheckFails}, ft.MechanismReplicated: {ft.CheckFails, ft.CheckFails, ft.CheckFails},
	} {
		e := &Executor{}
		e.o.Hypervisor = needy{reads: []ft.DiskNeed{{Target: "sda", Path: "/images/install.iso", Drive: true}, {Target: "vdb", Path: "/images/data.img"}, {Target: "kernel", Path: "/boot/vmlinuz"}}}
		n, err := e.guestNeeds(t.Context(), ft.Order{Pair: ft.Pair{Mechanism: kind}}, ft.Guest{})
		if err != nil {
			t.Fatal(err)
		}
		for i, d := range n.Reads {
			c := &checks{}
			if c.readOnlyFile(d, ft.HostOffer{Paths: map[string]bool{d.Path: false}}); c.list[0].Result != want[i] {
				t.Errorf("%v: %+v, want %v", kind, c.list[0], want[i])
			}
		}
	}
}

func TestOnlyAGuestThatMovesLiveNeedsItsHostsCPU(t *testing.T) {
	for kind, live := range map[ft.Mechanism]bool{ft.MechanismReplicated: true, ft.MechanismCOLO: true, ft.MechanismMirror: false} {
		e := &Executor{}
		e.o.Hypervisor = needy{}
		n, err := e.guestNeeds(t.Context(), ft.Order{Pair: ft.Pair{Mechanism: kind}}, ft.Guest{})
		if err != nil || (n.CPU == n.LiveCPU) != live {
			t.Errorf("%v: got %+v, %v", kind, n, err)
		}
	}
}
