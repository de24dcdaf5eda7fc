package capability

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	. "ftagent/internal/machine/virt/virttest"
	"ftagent/internal/machine/virtxml/metadata"

	"github.com/google/go-cmp/cmp"
)

// What only libvirt and the running QEMU know is added to the needs from the XML.
func TestNeeds(t *testing.T) {
	const doc = `<domain type='kvm'><name>g</name><uuid>00000000-0000-0000-0000-000000000001</uuid><devices>
		<interface type='ethernet'><mac address='52:54:00:00:00:01'/></interface><interface type='user'><mac address='52:54:00:00:00:02'/></interface>
		<hostdev mode='subsystem' type='pci'><source><address domain='0x0000' bus='0x3b' slot='0x00' function='0x0'/></source></hostdev></devices></domain>`
	const procGetVersion, procSnapshotNum, procMonitor, procMigrateBegin = 4, 187, ProcOfQEMU + 1, 302
	const net = `"x-query-virtio":[{"name":"virtio-net","path":"/machine/peripheral/net0/virtio-backend"}]`
	versions := ft.Versions{Libvirt: 9000000, QEMU: 10000008}
	const qemu7 = `"major":7,"minor":2,"micro":22`
	at7 := func(set ...func(*ft.GuestNeeds)) ft.GuestNeeds {
		n := ft.GuestNeeds{Devices: []string{"pci 0000:3b:00.0"}, Versions: ft.Versions{Libvirt: 9000000, QEMU: 7002022}}
		for _, f := range set {
			f(&n)
		}
		return n
	}
	blocked := func(kind, name string) func(*ft.GuestNeeds) {
		return func(n *ft.GuestNeeds) { n.Blockers = []ft.Blocker{{Kind: kind, Name: name}} }
	}
	tests := []struct {
		name    string
		version string // of the guest's running QEMU
		migrate string
		jobs    string
		snaps   uint32
		no      bool   // there is no monitor
		virtio  string // answers by command
		begin   Reply  // the answer to a migration's first step
		mark    string
		want    ft.GuestNeeds
	}{
		{
			name: "an older QEMU than the one installed, which sends the device", version: `"major":7,"minor":2,"micro":22`,
			want: ft.GuestNeeds{Devices: []string{"pci 0000:3b:00.0"}, Versions: ft.Versions{Libvirt: 9000000, QEMU: 7002022}},
		},
		{
			name: "one that cannot say so", version: `"major":5,"minor":2,"micro":0`,
			want: ft.GuestNeeds{HostDevices: []string{"pci 0000:3b:00.0"}, Versions: ft.Versions{Libvirt: 9000000, QEMU: 5002000}},
		},
		{
			name: "all that blocks", version: `"major":7,"minor":2,"micro":22`, snaps: 2,
			migrate: `"blocked-reasons":["VFIO device doesn't support migration"]`, jobs: `{"device":"copy-vda","type":"mirror","len":1}`,
			want: ft.GuestNeeds{Devices: []string{"pci 0000:3b:00.0"}, Versions: ft.Versions{Libvirt: 9000000, QEMU: 7002022}, Blockers: []ft.Blocker{
				{Kind: "snapshots", Name: "2"}, {Kind: "qemu", Name: "VFIO device doesn't support migration"}, {Kind: "block-job", Name: "mirror copy-vda"},
			}},
		},
		{name: "queues of the length that was asked for", version: qemu7, virtio: net + `,"x-query-virtio-queue-status":{"vring-num":256}`, want: at7()},
		{
			name: "queues that QEMU made longer", version: qemu7, virtio: net + `,"x-query-virtio-queue-status":{"vring-num":1024},"qom-get":256`,
			want: at7(func(n *ft.GuestNeeds) { n.LongQueues = "net0" }),
		},
		{name: "long queues as asked for", version: qemu7, virtio: net + `,"x-query-virtio-queue-status":{"vring-num":1024},"qom-get":1024`, want: at7()},
		{
			name: "it ends with a connection", version: qemu7, begin: Reply{Code: 55, Message: "Requested operation is not valid: domain is marked for auto destroy"},
			want: at7(blocked("autodestroy", "")),
		},
		{
			name: "slirp-helper", version: qemu7, begin: Reply{Code: 55, Message: "Requested operation is not valid: a slirp-helper cannot be migrated"},
			want: at7(blocked("slirp", "52:54:00:00:00:02")),
		},
		{
			name: "no dbus-vmstate", version: qemu7, begin: Reply{Code: 55, Message: "Requested operation is not valid: cannot migrate this domain without dbus-vmstate support"},
			want: at7(blocked("slirp", "52:54:00:00:00:02")),
		},
		{
			name: "swtpm", version: qemu7, begin: Reply{Code: 3, Message: "this function is not supported by the connection driver: the running swtpm does not support migration with shared storage"},
			want: at7(blocked("tpm", "")),
		},
		{
			name: "what we do not know", version: qemu7, begin: Reply{Code: 55, Message: "domain's dimm info lacks slot ID or base address"},
			want: at7(blocked("libvirt", "domain's dimm info lacks slot ID or base address")),
		},
		{name: "driver native", version: qemu7, begin: Reply{Code: 3, Message: "virDomainMigrateBegin3Params"}, want: at7()},
		{name: "a job holds libvirt up", version: qemu7, begin: Reply{Code: 68, Message: "cannot acquire state change lock"}, want: at7()},
		{
			name: "a COLO half, which no libvirt migrates", version: qemu7, begin: Reply{Code: 55, Message: "domain is marked for auto destroy"},
			mark: "<metadata><f:pair xmlns:f='" + metadata.PairNamespace + "' name='web' role='primary' mechanism='colo'/></metadata>", want: at7(),
		},
		{name: "no monitor", no: true, want: ft.GuestNeeds{HostDevices: []string{"pci 0000:3b:00.0"}, Versions: versions}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := Migrating(nil)
				d.Set(ProcGetXML, func([]byte) Reply {
					return Reply{Payload: Str(nil, strings.Replace(doc, "<devices>", tt.mark+"<devices>", 1))}
				})
				d.Set(ProcGetState, func([]byte) Reply { return Reply{Payload: U32(U32(nil, 1), 1)} })
				d.Set(ProcGetJobStats, func([]byte) Reply { return Reply{Payload: U32(U32(nil, 0), 0)} })
				d.Set(procMigrateBegin, func([]byte) Reply {
					if tt.begin.Code != 0 {
						return tt.begin
					}
					return Reply{Payload: Str(U32(nil, 0), "<domain/>")}
				})
				d.Set(procGetVersion, func([]byte) Reply { return Reply{Payload: U64(nil, versions.QEMU)} })
				d.Set(procSnapshotNum, func([]byte) Reply { return Reply{Payload: U32(nil, tt.snaps)} })
				d.Set(procMonitor, func(args []byte) Reply {
					switch {
					case tt.no:
						return Reply{Code: 3, Message: "this function is not supported"}
					case strings.Contains(string(args), "query-version"):
						return Reply{Payload: Str(nil, `{"return":{"qemu":{`+tt.version+`},"package":""}}`)}
					case strings.Contains(string(args), "query-migrate"):
						return Reply{Payload: Str(nil, `{"return":{`+tt.migrate+`}}`)}
					}
					var asked struct{ Execute string }
					if err := json.Unmarshal(args[bytes.IndexByte(args, '{'):bytes.LastIndexByte(args, '}')+1], &asked); err != nil {
						t.Error(err)
					}
					if asked.Execute == "query-block-jobs" {
						return Reply{Payload: Str(nil, `{"return":[`+tt.jobs+`]}`)}
					}
					var answers map[string]json.RawMessage
					if err := json.Unmarshal([]byte("{"+tt.virtio+"}"), &answers); err != nil {
						t.Error(err)
					}
					if a := answers[asked.Execute]; a != nil {
						return Reply{Payload: Str(nil, `{"return":`+string(a)+`}`)}
					}
					return Reply{Payload: Str(nil, `{"error":{"class":"CommandNotFound","desc":"no"}}`)}
				})
				got, err := start(t, d).Needs(t.Context(), UUIDN(1))
				tt.want.VirtType = "kvm"
				if diff := cmp.Diff(tt.want, got); diff != "" || err != nil {
					t.Errorf("-want +got, %v:\n%s", err, diff)
				}
			})
		})
	}
}

func TestOffer(t *testing.T) {
	const (
		procGetVersion   = 4
		procListNetworks = 283
		procDomainCaps   = 342
		procCompareCPU   = 393
	)
	n := ft.GuestNeeds{Arch: "x86_64", Machine: "pc", VirtType: "kvm", CPU: "<cpu/>"}
	versions := ft.Versions{Libvirt: 9000000, QEMU: 7002022}
	tests := []struct {
		name   string
		change func(*FakeDaemon)
		disks  []ft.DiskNeed
		want   ft.HostOffer
		err    bool
	}{
		{name: "all is there", want: ft.HostOffer{Versions: versions, CPU: ft.CPUFits, Networks: []string{"default"}}},
		{name: "no such machine", change: func(d *FakeDaemon) {
			d.Set(procDomainCaps, func([]byte) Reply { return Reply{Code: 8, Message: "the machine 'pc' is not supported"} })
		}, want: ft.HostOffer{Versions: versions, MachineError: "the machine 'pc' is not supported", CPU: ft.CPUFits, Networks: []string{"default"}}},
		{name: "the CPU lacks something", change: func(d *FakeDaemon) {
			d.Set(procCompareCPU, func([]byte) Reply { return Reply{Code: 91, Message: "avx512f"} })
		}, want: ft.HostOffer{Versions: versions, CPU: ft.CPUMissingFeatures, CPUError: "avx512f", Networks: []string{"default"}}},
		{name: "the CPU is incompatible", change: func(d *FakeDaemon) {
			d.Set(procCompareCPU, func([]byte) Reply { return Reply{Payload: U32(nil, 0)} })
		}, want: ft.HostOffer{Versions: versions, CPU: ft.CPUMissingFeatures, Networks: []string{"default"}}},
		{name: "the CPU cannot be compared", change: func(d *FakeDaemon) {
			d.Set(procCompareCPU, func([]byte) Reply { return Reply{Code: 67, Message: "host-passthrough"} })
		}, want: ft.HostOffer{Versions: versions, CPU: ft.CPUUnknown, CPUError: "host-passthrough", Networks: []string{"default"}}},
		{name: "no network driver", change: func(d *FakeDaemon) {
			d.Set(procListNetworks, func([]byte) Reply { return Reply{Code: 3, Message: "not supported"} })
		}, want: ft.HostOffer{Versions: versions, CPU: ft.CPUFits, Networks: []string{}}},
		{name: "the networks' daemon does not run", change: func(d *FakeDaemon) {
			d.Set(procListNetworks, func([]byte) Reply { return Reply{Code: 38, Message: "no virtnetworkd"} })
		}, want: ft.HostOffer{Versions: versions, CPU: ft.CPUFits, Errors: []string{"libvirt list networks: no virtnetworkd (libvirt error 38)"}}},
		{name: "no QEMU", change: func(d *FakeDaemon) {
			d.Set(procGetVersion, func([]byte) Reply { return Reply{Code: 1, Message: "no emulator"} })
		}, want: ft.HostOffer{Versions: ft.Versions{Libvirt: 9000000}, CPU: ft.CPUFits, Networks: []string{"default"}}},
		{name: "no pools", disks: []ft.DiskNeed{{Path: "/srv/a"}}, change: func(d *FakeDaemon) {
			d.Set(ProcListPools, func([]byte) Reply { return Reply{Payload: U32(U32(nil, 0), 0)} })
		}, want: ft.HostOffer{Versions: versions, CPU: ft.CPUFits, Networks: []string{"default"}, Pools: []ft.Pool{}}},
		{name: "the pools' daemon does not run", disks: []ft.DiskNeed{{Path: "/srv/a"}}, change: func(d *FakeDaemon) {
			d.Set(ProcListPools, func([]byte) Reply { return Reply{Code: 38, Message: "no virtstoraged"} })
		}, want: ft.HostOffer{Versions: versions, CPU: ft.CPUFits, Networks: []string{"default"}}}, // not known: no reason against a copy
		{name: "no answer", change: func(d *FakeDaemon) {
			d.Set(procDomainCaps, func([]byte) Reply { return Reply{Hang: true} })
		}, err: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := NewFake()
				d.Set(procGetVersion, func([]byte) Reply { return Reply{Payload: U64(nil, 7002022)} })
				d.Set(procDomainCaps, func([]byte) Reply { return Reply{Payload: Str(nil, "<domainCapabilities/>")} })
				d.Set(procCompareCPU, func([]byte) Reply { return Reply{Payload: U32(nil, 2)} })
				d.Set(procListNetworks, func([]byte) Reply {
					return Reply{Payload: U32(append(Str(U32(nil, 1), "default"), make([]byte, 16)...), 1)}
				})
				if tt.change != nil {
					tt.change(d)
				}
				c, n := start(t, d), n
				n.Disks = tt.disks
				got, err := c.Offer(t.Context(), n)
				if (err != nil) != tt.err {
					t.Fatalf("error %v, want one: %v", err, tt.err)
				}
				if diff := cmp.Diff(tt.want, got); !tt.err && diff != "" {
					t.Errorf("-want +got:\n%s", diff)
				}
			})
		})
	}
}
