package livemigrate

import (
	"fmt"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

func goodNeeds() (ft.GuestNeeds, ft.HostOffer) {
	v := ft.Versions{Libvirt: 9000000, QEMU: 7002022}
	n := ft.GuestNeeds{Arch: "x86_64", Machine: "pc-i440fx-7.2", VirtType: "kvm", CPU: "<cpu/>", MemoryMiB: 2048, Versions: v}
	has := ft.HostOffer{Versions: v, CPU: ft.CPUFits, Interfaces: []string{"br0"}, Networks: []string{}, Port: 16514, Listens: true, PortsFree: 64, PortsAll: 64}
	return n, has
}

func TestJudgeNeeds(t *testing.T) {
	disk := func(copied bool) func(*ft.GuestNeeds) {
		return func(n *ft.GuestNeeds) {
			n.Disks = []ft.DiskNeed{{Target: "vda", Path: "/srv/vm/a.qcow2", Copy: copied, GiB: 20}}
		}
	}
	medium := func(d ft.DiskNeed) func(*ft.GuestNeeds) { return func(n *ft.GuestNeeds) { n.Reads = []ft.DiskNeed{d} } }
	paths := func(there bool) func(*ft.HostOffer) {
		return func(h *ft.HostOffer) { h.Paths = map[string]bool{"/images/seed.iso": there} }
	}
	blocked := func(kind, name string) func(*ft.GuestNeeds) {
		return func(n *ft.GuestNeeds) { n.Blockers = []ft.Blocker{{Kind: kind, Name: name}} }
	}
	pages := func(n *ft.GuestNeeds) { n.HugePages, n.PageKiB = true, 2048 }
	bound := func(cells ...int) func(*ft.GuestNeeds) { return func(n *ft.GuestNeeds) { n.HostCells = cells } }
	longQueues := func(n *ft.GuestNeeds) { n.LongQueues, n.Versions.QEMU = "net0", 10000013 }
	qemu := func(v uint64) func(*ft.HostOffer) { return func(h *ft.HostOffer) { h.Versions.QEMU = v } }
	tests := []struct {
		name  string
		needs func(*ft.GuestNeeds)
		has   func(*ft.HostOffer)
		want  string // result, code and part of the text of each check that is not ok
	}{
		{name: "all is well"},
		{name: "newer", has: func(h *ft.HostOffer) { h.Versions = ft.Versions{Libvirt: 10000000, QEMU: 8000000} }},
		{name: "a lower third number", has: func(h *ft.HostOffer) { h.Versions.QEMU = 7002001 }},
		{name: "an older QEMU", has: func(h *ft.HostOffer) { h.Versions.QEMU = 7001009 }, want: "fails version QEMU is 7.1.9 here, and the guest runs on 7.2.22"},
		{name: "an older libvirt", has: func(h *ft.HostOffer) { h.Versions.Libvirt = 8000000 }, want: "warning version libvirt is 8.0.0 here and 9.0.0 on the source"},
		{name: "no version", has: func(h *ft.HostOffer) { h.Versions.Libvirt = 0 }, want: "warning version the versions of libvirt"},
		{name: "machine type", has: func(h *ft.HostOffer) { h.MachineError = "unsupported" }, want: "fails machine machine type pc-i440fx-7.2 (x86_64, kvm) is not available: unsupported"},
		{name: "CPU lacks", has: func(h *ft.HostOffer) { h.CPU, h.CPUError = ft.CPUMissingFeatures, "avx512f" }, want: "fails cpu the host's CPU is missing features of the guest's CPU model: avx512f"},
		{name: "CPU of the host", has: func(h *ft.HostOffer) { h.CPU, h.CPUError = ft.CPUUnknown, "host-passthrough" }, want: "warning cpu "},
		{name: "no CPU", needs: func(n *ft.GuestNeeds) { n.CPU = "" }, has: func(h *ft.HostOffer) { h.CPU = ft.CPUUnknown }},

		{name: "huge pages", needs: pages, has: func(h *ft.HostOffer) { h.HugePages = []ft.HugePages{{SizeKiB: 2048, Free: 1024}} }},
		{name: "too few huge pages", needs: pages, has: func(h *ft.HostOffer) { h.HugePages = []ft.HugePages{{SizeKiB: 2048, Free: 1023}} }, want: "fails huge-pages 2046 MiB of huge pages of 2048 KiB are free, 2048 MiB are needed"},
		{name: "no huge pages", needs: pages, want: "fails huge-pages there are no huge pages of 2048 KiB"},
		{name: "others", needs: pages, has: func(h *ft.HostOffer) { h.HugePages = []ft.HugePages{{SizeKiB: 1 << 20, Free: 9}} }, want: "fails huge-pages there are no"},
		{name: "of any size", needs: func(n *ft.GuestNeeds) { n.HugePages = true }, has: func(h *ft.HostOffer) { h.HugePages = []ft.HugePages{{SizeKiB: 1 << 20, Free: 2}} }},

		{name: "a shared disk", needs: disk(false), has: func(h *ft.HostOffer) { h.Paths = map[string]bool{"/srv/vm/a.qcow2": true} }},
		{name: "a shared disk that is not mounted", needs: disk(false), has: func(h *ft.HostOffer) { h.Paths = map[string]bool{"/srv/vm/a.qcow2": false} }, want: "fails disk /srv/vm/a.qcow2 (vda) does not exist here, although"},
		{name: "a disk that was not looked for", needs: disk(true), want: "warning disk it is not known whether"},
		{name: "a copy", needs: disk(true), has: func(h *ft.HostOffer) {
			h.Paths, h.Pools = map[string]bool{"/srv/vm/a.qcow2": false}, []ft.Pool{{Name: "vm", Path: "/srv/vm/", FreeGiB: 20}}
		}},
		{name: "a copy over something", needs: disk(true), has: func(h *ft.HostOffer) { h.Paths = map[string]bool{"/srv/vm/a.qcow2": true} }, want: "warning disk /srv/vm/a.qcow2 (vda) already exists and will be overwritten"},
		{name: "a copy without a pool", needs: disk(true), has: func(h *ft.HostOffer) {
			h.Paths, h.Pools = map[string]bool{"/srv/vm/a.qcow2": false}, []ft.Pool{{Name: "other", Path: "/srv"}}
		}, want: "fails disk vda is to be copied to /srv/vm, where there is no active storage pool"},
		{name: "a copy without room", needs: disk(true), has: func(h *ft.HostOffer) {
			h.Paths, h.Pools = map[string]bool{"/srv/vm/a.qcow2": false}, []ft.Pool{{Name: "vm", Path: "/srv/vm", FreeGiB: 19}}
		}, want: "fails disk storage pool vm has 19 GiB free, but 20 GiB"},
		{name: "a volume", needs: func(n *ft.GuestNeeds) { n.Disks = []ft.DiskNeed{{Target: "vdb", Pool: "rbd"}} }, has: func(h *ft.HostOffer) { h.Pools = []ft.Pool{{Name: "rbd"}} }},
		{name: "a volume, and no storage daemon", needs: func(n *ft.GuestNeeds) { n.Disks = []ft.DiskNeed{{Target: "vdb", Pool: "rbd"}} }, want: "warning disk this host's storage pools"},
		{name: "a copy, and no storage daemon", needs: disk(true), has: func(h *ft.HostOffer) { h.Paths = map[string]bool{"/srv/vm/a.qcow2": false} }, want: "warning disk this host's storage pools"},
		{name: "a volume of no pool", needs: func(n *ft.GuestNeeds) { n.Disks = []ft.DiskNeed{{Target: "vdb", Pool: "rbd"}} }, has: func(h *ft.HostOffer) { h.Pools = []ft.Pool{} }, want: "fails disk vdb is in storage pool rbd"},
		{name: "a disk on the network", needs: func(n *ft.GuestNeeds) { n.Disks = []ft.DiskNeed{{Target: "vdb"}} }},

		{name: "a bridge", needs: func(n *ft.GuestNeeds) { n.Networks = []ft.NetworkNeed{{Interface: "br0"}} }},
		{name: "no bridge", needs: func(n *ft.GuestNeeds) { n.Networks = []ft.NetworkNeed{{Interface: "br1"}} }, want: "fails network there is no active bridge or interface br1"},
		{name: "no network", needs: func(n *ft.GuestNeeds) { n.Networks = []ft.NetworkNeed{{Network: "default"}} }, want: "fails network there is no active libvirt network default"},
		{name: "unknown bridges", needs: func(n *ft.GuestNeeds) { n.Networks = []ft.NetworkNeed{{Interface: "br0"}} }, has: func(h *ft.HostOffer) { h.Interfaces = nil }, want: "warning network "},
		{name: "a device of the host", needs: func(n *ft.GuestNeeds) { n.HostDevices = []string{"pci 0000:01:00.0"} }, want: "fails host-device the guest uses a device of its host (pci 0000:01:00.0)"},
		{name: "a device that moves with it", needs: func(n *ft.GuestNeeds) { n.Devices = []string{"usb"} }, want: "warning host-device the guest uses a device of its host (usb)"},
		{name: "pages of two sizes", needs: func(n *ft.GuestNeeds) {
			n.Pages = []ft.PageNeed{{SizeKiB: 1 << 20, MemoryMiB: 1024}, {SizeKiB: 2048, MemoryMiB: 3072}}
		}, has: func(h *ft.HostOffer) {
			h.HugePages = []ft.HugePages{{SizeKiB: 2048, Free: 2000}, {SizeKiB: 1 << 20, Free: 1}}
		}},
		{name: "pages of one cell", needs: func(n *ft.GuestNeeds) {
			n.Pages = []ft.PageNeed{{SizeKiB: 2048, MemoryMiB: 100, Cells: []int{1, 2}}}
		}, has: func(h *ft.HostOffer) {
			h.HugePages = []ft.HugePages{{SizeKiB: 2048, Free: 2000, FreeOf: map[int]int64{0: 1960, 1: 40}}}
		}, want: "fails huge-pages 80 MiB of huge pages of 2048 KiB in NUMA cell 1 2 are free, 100 MiB are needed"},
		{name: "a CD image", needs: medium(ft.DiskNeed{Target: "sda", Path: "/images/seed.iso"}), has: paths(true)},
		{
			name: "a CD image that is not there", needs: medium(ft.DiskNeed{Target: "sda", Path: "/images/seed.iso"}), has: paths(false),
			want: "fails disk /images/seed.iso (sda) does not exist. Eject it, or copy it to this host",
		},
		{
			name: "one that a move may drop", needs: medium(ft.DiskNeed{Target: "sda", Path: "/images/seed.iso", Optional: true}), has: paths(false),
			want: "warning disk /images/seed.iso (sda) does not exist, so the guest would run here without this medium",
		},
		{name: "a CD image behind a mount that hangs", needs: medium(ft.DiskNeed{Target: "sda", Path: "/images/seed.iso"}), want: "warning disk it is not known whether"},
		{
			name: "a CD image in a pool that is not there", needs: medium(ft.DiskNeed{Target: "sda", Pool: "iso"}), has: func(h *ft.HostOffer) { h.Pools = []ft.Pool{} },
			want: "fails disk storage pool iso (sda) does not exist",
		},
		{name: "a CD image that is not in its pool", needs: medium(ft.DiskNeed{Target: "sda", Pool: "iso", Path: "/images/seed.iso"}), has: func(h *ft.HostOffer) {
			paths(false)(h)
			h.Pools = []ft.Pool{{Name: "iso", Path: "/images"}}
		}, want: "fails disk /images/seed.iso (sda) does not exist"},
		{name: "a CD image whose pool is missing", needs: medium(ft.DiskNeed{Target: "sda", Pool: "iso", Path: "/images/seed.iso"}), has: func(h *ft.HostOffer) {
			paths(true)(h)
			h.Pools = []ft.Pool{{Name: "other", Path: "/images"}}
		}, want: "fails disk storage pool iso (sda) does not exist"},
		{name: "a volume without room", needs: func(n *ft.GuestNeeds) {
			n.Disks = []ft.DiskNeed{{Target: "vda", Pool: "vm", Path: "/srv/vm/a.qcow2", Copy: true, GiB: 20}}
		}, has: func(h *ft.HostOffer) {
			h.Paths, h.Pools = map[string]bool{"/srv/vm/a.qcow2": false}, []ft.Pool{{Name: "vm", Path: "/srv/vm", FreeGiB: 19}}
		}, want: "fails disk storage pool vm has 19 GiB free, but 20 GiB"},
		{name: "a volume whose pool has another name", needs: func(n *ft.GuestNeeds) {
			n.Disks = []ft.DiskNeed{{Target: "vda", Pool: "vm", Path: "/srv/vm/a.qcow2", Copy: true, GiB: 1}}
		}, has: func(h *ft.HostOffer) {
			h.Paths, h.Pools = map[string]bool{"/srv/vm/a.qcow2": false}, []ft.Pool{{Name: "images", Path: "/srv/vm", FreeGiB: 19}}
		}, want: "fails disk vda is in storage pool vm, which is not active here"},
		{name: "snapshots", needs: blocked("snapshots", "2"), want: "fails blocked the guest has snapshots (2)"},
		{name: "a block job", needs: blocked("block-job", "mirror copy-vda"), want: "fails blocked a block job is running on a disk of the guest (mirror copy-vda)"},
		{name: "a transient disk", needs: blocked("transient-disk", "vda"), want: "fails blocked disk vda is transient"},
		{name: "invtsc", needs: blocked("invtsc", ""), want: "fails blocked the guest's CPU has invtsc but no TSC frequency"},
		{name: "shared memory", needs: blocked("shmem", "shm0"), want: "fails blocked the guest shares memory shm0"},
		{name: "a shared disk that libvirt takes for a local one", needs: blocked("local-disk", "vda"), want: "fails blocked disk vda is in the source's libvirt.shared_paths"},
		{name: "virtiofs", needs: blocked("virtiofs", "srv"), want: "fails blocked the guest has a virtiofs directory (srv), which this version"},
		{
			name: "virtiofs on a newer host", needs: func(n *ft.GuestNeeds) {
				blocked("virtiofs", "srv")(n)
				n.Versions = ft.Versions{Libvirt: 11003000, QEMU: 10000002}
			}, has: func(h *ft.HostOffer) { h.Versions = ft.Versions{Libvirt: 11003000, QEMU: 10000002} },
			want: "warning blocked the guest has a virtiofs directory (srv), so it can only move if both hosts have virtiofsd 1.11",
		},
		{name: "autodestroy", needs: blocked("autodestroy", ""), want: "fails blocked the guest was started with autodestroy"},
		{name: "slirp-helper", needs: blocked("slirp", "52:54:00:00:00:02"), want: "fails blocked network interface 52:54:00:00:00:02 uses slirp-helper"},
		{name: "swtpm", needs: blocked("tpm", ""), want: "fails blocked the guest's TPM keeps its state on shared storage"},
		{name: "libvirt says no", needs: blocked("libvirt", "no slot"), want: "fails blocked libvirt does not migrate the guest: no slot"},
		{name: "a NUMA cell", needs: bound(0, 1), has: func(h *ft.HostOffer) { h.Cells = []int{0, 1} }},
		{
			name: "a NUMA cell that is not there", needs: bound(0, 1, 3), has: func(h *ft.HostOffer) { h.Cells = []int{0} },
			want: "fails numa the guest's memory is bound to NUMA cell 1 3, which this host does not have",
		},
		{name: "NUMA cells that are not known", needs: bound(1), want: "warning numa the guest's memory is bound to NUMA cell 1, and libvirt"},
		{name: "long queues, and a QEMU that takes them", needs: longQueues, has: qemu(11000004)},
		{name: "long queues", needs: longQueues, has: qemu(11001000), want: "fails version QEMU 11.1.0 here refuses the guest, because the virtio queues of net0"},
		{name: "a newer QEMU that takes the guest", has: qemu(11001000)},
		{name: "QEMU says no", needs: blocked("qemu", "no ivshmem"), want: "fails blocked QEMU cannot migrate the guest: no ivshmem"},
		{name: "what only a newer source knows", needs: blocked("quantum", "q"), want: "fails blocked libvirt does not migrate the guest: quantum q"},
		{name: "nobody listens", has: func(h *ft.HostOffer) { h.Listens = false }, want: "fails ports nothing is listening on port 16514"},
		{name: "by ssh, on an unknown port", has: func(h *ft.HostOffer) { h.Port, h.Listens = 0, false }},
		{name: "no port is free", has: func(h *ft.HostOffer) { h.PortsFree = 0 }, want: "fails ports none of the 64 migration ports"},
		{name: "ports are not known", has: func(h *ft.HostOffer) { h.PortsFree, h.PortsAll = 0, 0 }, want: "warning ports "},
		{name: "something was not found out", has: func(h *ft.HostOffer) { h.Errors = []string{"pools: no answer"} }, want: "warning hypervisor pools: no answer"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			n, has := goodNeeds()
			if tt.needs != nil {
				tt.needs(&n)
			}
			if tt.has != nil {
				tt.has(&has)
			}
			var bad []string
			list := JudgeNeeds("dst", n, has)
			for _, c := range list {
				if c.Result != ft.CheckOK {
					bad = append(bad, fmt.Sprintf("%v %s %s", c.Result, c.Code, c.Text))
				}
			}
			if tt.want == "" && len(bad) > 0 || tt.want != "" && (len(bad) != 1 || !strings.HasPrefix(bad[0], tt.want)) {
				t.Errorf("got %q, want %q", bad, tt.want)
			}
			if err := FirstFailure(list); (err != nil) != strings.HasPrefix(tt.want, "fails") {
				t.Errorf("first failure %v, want one: %v", err, tt.want)
			}
		})
	}
}

// A failed check refuses the reservation, with its code, before any data is sent.
func TestNeedsRefuseAnOrder(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.hosts["src"].SetNeeds("uuid-vm-1s", ft.GuestNeeds{Networks: []ft.NetworkNeed{{Interface: "br9"}}})
		r.hosts["dst"].SetOffer(ft.HostOffer{Interfaces: []string{"br0"}})
		s := r.take(t, order())
		if s.Phase != ft.OrderFailed || s.Code != ft.RefusedNetwork || s.Detail != "on dst, there is no active bridge or interface br9" {
			t.Errorf("status %+v, want %s", s, ft.RefusedNetwork)
		}
		if n := r.hosts["src"].Starts(); n != 0 {
			t.Errorf("%d migrations were started, want none", n)
		}
	})
}

// libvirt does not migrate the instances of a COLO pair, so only the checks of QEMU and of the destination count.
func TestBlockersAreOfLibvirtsMigrations(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.hosts["src"].SetNeeds("uuid-vm-1s", ft.GuestNeeds{Blockers: []ft.Blocker{{Kind: ft.BlockerSnapshots, Name: "1"}}})
		o, g := order(), ft.Guest{UUID: "uuid-vm-1s"}
		if n, err := r.executor.guestNeeds(t.Context(), o, g); err != nil || len(n.Blockers) != 1 {
			t.Errorf("replicated: %+v, %v", n, err)
		}
		r.hosts["src"].SetNeeds("uuid-vm-1s", ft.GuestNeeds{Blockers: []ft.Blocker{{Kind: ft.BlockerLocalDisk, Name: "vda"}}})
		for _, unsafe := range []bool{false, true} {
			r.executor.o.Migration.Unsafe = unsafe
			if n, err := r.executor.guestNeeds(t.Context(), o, g); err != nil || (len(n.Blockers) == 0) != unsafe {
				t.Errorf("a local disk, unsafe %v: %+v, %v", unsafe, n, err)
			}
		}
		o.Pair.Mechanism = ft.MechanismCOLO
		if n, err := r.executor.guestNeeds(t.Context(), o, g); err != nil || len(n.Blockers) != 0 {
			t.Errorf("COLO: %+v, %v", n, err)
		}
	})
}

func TestPreflight(t *testing.T) {
	results := func(list []ft.Check, err error) (ok, fails []string) {
		if err != nil {
			return nil, []string{err.Error()}
		}
		for _, c := range list {
			if c.Result == ft.CheckFails {
				fails = append(fails, string(c.Host)+" "+c.Code)
			} else {
				ok = append(ok, c.Code)
			}
		}
		return ok, fails
	}
	t.Run("a good destination", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			ok, fails := results(r.executor.Preflight(t.Context(), order()))
			if len(fails) > 0 || len(ok) < 9 {
				t.Errorf("ok %q, fails %q", ok, fails)
			}
			// The call reserves no capacity, moves nothing and leaves no order behind.
			if err := r.destinations["dst"].reservations.byOrder; len(err) != 0 || r.hosts["src"].Starts() != 0 || len(r.executor.Orders()) != 0 {
				t.Errorf("held %v, orders %v", err, r.executor.Orders())
			}
		})
	})
	t.Run("it goes on after a no", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			g := guest("vm-1s", "vm-1", ft.RoleSecondary)
			g.Demand.MemoryMiB = 4096
			r.hosts["src"].Start(g)
			r.hosts["dst"].SetOffer(ft.HostOffer{MachineError: "no"})
			r.hosts["pri"].Remove("uuid-vm-1p")
			other := guest("vm-1s", "x", ft.RoleSecondary)
			other.UUID = "other"
			r.hosts["dst"].Start(other)
			_, fails := results(r.executor.Preflight(t.Context(), order()))
			if got, want := fmt.Sprint(fails), "[src primary dst clash dst no-room dst machine]"; got != want {
				t.Errorf("fails %s, want %s", got, want)
			}
		})
	})
	t.Run("nobody there", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			r.cut("dst", true)
			if _, fails := results(r.executor.Preflight(t.Context(), order())); fmt.Sprint(fails) != "[dst unreachable]" {
				t.Errorf("fails %q", fails)
			}
		})
	})
}

// If COLO is broken in the QEMU version of either host, the pair is refused.
func TestCOLOWantsAQEMUThatCanDoIt(t *testing.T) {
	const sound, broken = 10000013, 10000004
	for _, tt := range []struct{ there, here uint64 }{{sound, broken}, {broken, sound}, {sound, sound}} {
		c := judgeCOLO("dst", "src", tt.there, tt.here)
		if fails := c.Result == ft.CheckFails; fails != (tt.there != tt.here) || fails && !strings.Contains(c.Text, "10.0.4") || !strings.Contains(c.Text, "10.0.13") {
			t.Errorf("%+v: %+v: want both versions", tt, c)
		}
	}
}
