package hostinfo

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/rs/zerolog"

	"ftagent/internal/ft"
)

// hypervisor returns the values of its fields.
type hypervisor struct {
	facts     ft.NodeFacts
	guests    []ft.Guest
	factsErr  error
	guestsErr error
}

func (h *hypervisor) Facts(context.Context) (ft.NodeFacts, error) { return h.facts, h.factsErr }
func (h *hypervisor) Guests(context.Context) ([]ft.Guest, error)  { return h.guests, h.guestsErr }

const routes = `Iface	Destination	Gateway 	Flags	RefCnt	Use	Metric	Mask		MTU	Window	IRTT
eth0	00000000	010200C0	0003	0	0	0	00000000	0	0	0
eth0	000200C0	00000000	0001	0	0	0	00FFFFFF	0	0	0
`

// machine returns a host with 16 threads, 64 GiB (60 available), two pools and 10 Gbit/s.
func machine() (*hypervisor, fstest.MapFS) {
	hv := &hypervisor{facts: ft.NodeFacts{Threads: 16, MemoryMiB: 64 << 10, Pools: []ft.Pool{
		{Name: "a", CapacityGiB: 300, FreeGiB: 200},
		{Name: "b", CapacityGiB: 100, FreeGiB: 50, Shared: true},
	}}}
	root := fstest.MapFS{}
	put(root, "proc/meminfo", "MemTotal:       67108864 kB\nMemFree:        1 kB\nMemAvailable:   62914560 kB\n")
	put(root, "proc/net/route", routes)
	put(root, "sys/class/net/eth0/speed", "10000\n")
	put(root, "sys/class/net/eth0/statistics/rx_bytes", "1000\n")
	put(root, "sys/class/net/eth0/statistics/tx_bytes", "2000\n")
	return hv, root
}

func put(root fstest.MapFS, name, text string) { root[name] = &fstest.MapFile{Data: []byte(text)} }

func guest(name string, state ft.GuestState, cpu, mem, disk, nic int64) ft.Guest {
	return ft.Guest{UUID: "u-" + name, Name: name, State: state, Demand: ft.Resources{CPU: cpu, MemoryMiB: mem, DiskGiB: disk, NICMbps: nic}}
}

func options(hv Hypervisor, root fstest.MapFS) Options {
	return Options{Hypervisor: hv, FS: root, CPUOvercommit: 4, MemoryOvercommit: 1, MemoryReserve: 4096, Log: zerolog.Nop()}
}

func num(n int64) *int64 { return &n }

func TestObserve(t *testing.T) {
	two := []ft.Guest{
		guest("b", ft.GuestRunning, 8, 8<<10, 20, 300),
		guest("a", ft.GuestPaused, 2, 2<<10, 0, 0),
		guest("c", ft.GuestIncoming, 1, 1<<10, 0, 0),
		guest("off", ft.GuestShutOff, 40, 40<<10, 90, 9000),
		guest("odd", ft.GuestUnknown, 40, 40<<10, 90, 9000),
	}
	full := ft.Resources{CPU: 64, MemoryMiB: 60 << 10, DiskGiB: 400, NICMbps: 10000}
	huge := func(total, free int64) []ft.HugePages {
		return []ft.HugePages{{SizeKiB: 4, Total: 1 << 24, Free: 1 << 20}, {SizeKiB: 2048, Total: total, Free: free}}
	}
	tests := []struct {
		name     string
		set      func(*hypervisor, fstest.MapFS, *Options)
		capacity ft.Resources
		free     ft.Resources
	}{
		{
			name:     "empty",
			capacity: full,
			free:     ft.Resources{CPU: 64, MemoryMiB: 56 << 10, DiskGiB: 250, NICMbps: 10000}, // 60 GiB available less 4
		},
		{
			name:     "guests: only active ones hold anything",
			set:      func(hv *hypervisor, _ fstest.MapFS, _ *Options) { hv.guests = two },
			capacity: full,
			free:     ft.Resources{CPU: 53, MemoryMiB: 49 << 10, DiskGiB: 250, NICMbps: 9700},
		},
		{
			name: "guests: the secondary of a COLO pair holds its memory twice",
			set: func(hv *hypervisor, _ fstest.MapFS, _ *Options) {
				hv.guests = slices.Clone(two)
				role := map[string]ft.Role{"a": ft.RolePrimary, "b": ft.RoleSecondary, "off": ft.RoleSecondary}
				for i := range hv.guests {
					g := &hv.guests[i]
					g.Pair = &ft.PairMetadata{Name: g.Name, Role: role[g.Name], Mechanism: ft.MechanismCOLO}
				}
			},
			capacity: full,
			free:     ft.Resources{CPU: 53, MemoryMiB: 41 << 10, DiskGiB: 250, NICMbps: 9700},
		},
		{
			name: "less memory is available than the guests leave",
			set: func(hv *hypervisor, root fstest.MapFS, _ *Options) {
				hv.guests = two
				put(root, "proc/meminfo", "MemAvailable:   10485760 kB\n")
			},
			capacity: full,
			free:     ft.Resources{CPU: 53, MemoryMiB: 6 << 10, DiskGiB: 250, NICMbps: 9700},
		},
		{
			name: "ZFS would shrink its cache by 18 GiB",
			set: func(hv *hypervisor, root fstest.MapFS, _ *Options) {
				hv.guests = two
				put(root, "proc/meminfo", "MemAvailable:   10485760 kB\n")
				put(root, "proc/spl/kstat/zfs/arcstats", "9 1 0x01 123 33456 5 7\nname type data\nc_min 4 2147483648\nc_max 4 34359738368\nsize 4 21474836480\n")
			},
			capacity: full,
			free:     ft.Resources{CPU: 53, MemoryMiB: 24 << 10, DiskGiB: 250, NICMbps: 9700},
		},
		{
			name:     "meminfo missing",
			set:      func(hv *hypervisor, root fstest.MapFS, _ *Options) { hv.guests = two; delete(root, "proc/meminfo") },
			capacity: full,
			free:     ft.Resources{CPU: 53, MemoryMiB: 49 << 10, DiskGiB: 250, NICMbps: 9700},
		},
		{
			name: "meminfo cut short",
			set: func(hv *hypervisor, root fstest.MapFS, _ *Options) {
				hv.guests = two
				put(root, "proc/meminfo", "MemAvailable:   104857")
			},
			capacity: full,
			free:     ft.Resources{CPU: 53, MemoryMiB: 49 << 10, DiskGiB: 250, NICMbps: 9700},
		},
		{
			name: "more guests than the host has",
			set: func(hv *hypervisor, _ fstest.MapFS, _ *Options) {
				hv.guests = []ft.Guest{guest("g", ft.GuestRunning, 65, 61<<10, 401, 10001)}
			},
			capacity: full,
		},
		{
			name: "thin disks: promised, not handed out",
			set: func(hv *hypervisor, _ fstest.MapFS, _ *Options) {
				hv.guests = []ft.Guest{guest("g", ft.GuestRunning, 0, 0, 300, 0)}
			},
			capacity: full,
			free:     ft.Resources{CPU: 64, MemoryMiB: 56 << 10, DiskGiB: 100, NICMbps: 10000},
		},
		{
			name: "pools on one file system",
			set: func(hv *hypervisor, _ fstest.MapFS, _ *Options) {
				hv.facts.Pools = []ft.Pool{
					{Name: "default", CapacityGiB: 500, FreeGiB: 200, FileSystem: "a"},
					{Name: "iso", CapacityGiB: 500, FreeGiB: 200, FileSystem: "a"},
					{Name: "quota", CapacityGiB: 50, FreeGiB: 10, FileSystem: "a"},
					{Name: "fast", CapacityGiB: 100, FreeGiB: 90, FileSystem: "b"},
					{Name: "lvm", CapacityGiB: 10, FreeGiB: 5},
					{Name: "rbd", CapacityGiB: 10, FreeGiB: 5},
				}
			},
			capacity: ft.Resources{CPU: 64, MemoryMiB: 60 << 10, DiskGiB: 620, NICMbps: 10000},
			free:     ft.Resources{CPU: 64, MemoryMiB: 56 << 10, DiskGiB: 300, NICMbps: 10000},
		},
		{
			name: "storage pools not known: they do not limit the guests",
			set: func(hv *hypervisor, _ fstest.MapFS, _ *Options) {
				hv.guests, hv.facts.Pools = two, nil
			},
			capacity: ft.Resources{CPU: 64, MemoryMiB: 60 << 10, DiskGiB: ft.DiskUnlimited, NICMbps: 10000},
			free:     ft.Resources{CPU: 53, MemoryMiB: 49 << 10, DiskGiB: ft.DiskUnlimited - 20, NICMbps: 9700},
		},
		{
			name: "no storage pools",
			set: func(hv *hypervisor, _ fstest.MapFS, _ *Options) {
				hv.facts.Pools = []ft.Pool{}
			},
			capacity: ft.Resources{CPU: 64, MemoryMiB: 60 << 10, NICMbps: 10000},
			free:     ft.Resources{CPU: 64, MemoryMiB: 56 << 10, NICMbps: 10000},
		},
		{
			name: "overcommit",
			set: func(hv *hypervisor, _ fstest.MapFS, o *Options) {
				hv.guests, o.CPUOvercommit, o.MemoryOvercommit = two, 1.5, 1.5
			},
			capacity: ft.Resources{CPU: 24, MemoryMiB: 90 << 10, DiskGiB: 400, NICMbps: 10000},
			free:     ft.Resources{CPU: 13, MemoryMiB: 79 << 10, DiskGiB: 250, NICMbps: 9700},
		},
		{
			name:     "the reserve is more than the machine has",
			set:      func(_ *hypervisor, _ fstest.MapFS, o *Options) { o.MemoryReserve = 65 << 10 },
			capacity: ft.Resources{CPU: 64, DiskGiB: 400, NICMbps: 10000},
			free:     ft.Resources{CPU: 64, DiskGiB: 250, NICMbps: 10000},
		},
		{
			name: "overrides are exact",
			set: func(hv *hypervisor, root fstest.MapFS, o *Options) {
				hv.guests = two
				o.Override = Override{CPU: num(40), MemoryMiB: num(80 << 10), DiskGiB: num(1000), NICMbps: num(4000)}
				put(root, "proc/meminfo", "MemAvailable:   1024 kB\n")
			},
			capacity: ft.Resources{CPU: 40, MemoryMiB: 80 << 10, DiskGiB: 1000, NICMbps: 4000},
			free:     ft.Resources{CPU: 29, MemoryMiB: 69 << 10, DiskGiB: 980, NICMbps: 3700},
		},
		{
			name: "an override of nothing",
			set: func(hv *hypervisor, _ fstest.MapFS, o *Options) {
				hv.guests, o.Override = two, Override{CPU: num(0), MemoryMiB: num(0), DiskGiB: num(0), NICMbps: num(0)}
			},
		},
		{
			name: "huge pages: guests in ordinary memory",
			set: func(hv *hypervisor, root fstest.MapFS, _ *Options) {
				hv.guests, hv.facts.HugePages = two, huge(8<<10, 8<<10) // 16 GiB; 44 ordinary, 11 in use
			},
			capacity: ft.Resources{CPU: 64, MemoryMiB: 60 << 10, DiskGiB: 400, NICMbps: 10000, HugeMiB: 16 << 10},
			free:     ft.Resources{CPU: 53, MemoryMiB: (33 + 16) << 10, DiskGiB: 250, NICMbps: 9700, HugeMiB: 16 << 10},
		},
		{
			name: "huge pages: guests of both kinds",
			set: func(hv *hypervisor, root fstest.MapFS, _ *Options) {
				hv.guests, hv.facts.HugePages = two, huge(8<<10, 4<<10) // 16 GiB, 8 in use; 44 ordinary, 3 in use
				hv.facts.InHugePages = map[string]int64{"u-b": 8 << 10}
			},
			capacity: ft.Resources{CPU: 64, MemoryMiB: 60 << 10, DiskGiB: 400, NICMbps: 10000, HugeMiB: 16 << 10},
			free:     ft.Resources{CPU: 53, MemoryMiB: (41 + 8) << 10, DiskGiB: 250, NICMbps: 9700, HugeMiB: 8 << 10},
		},
		{
			name: "huge pages: one guest has them all, and there is room for others",
			set: func(hv *hypervisor, root fstest.MapFS, o *Options) {
				hv.guests = []ft.Guest{guest("vm-1", ft.GuestRunning, 1, 4096, 0, 0), guest("vm-2", ft.GuestRunning, 1, 4096, 0, 0)}
				hv.facts.MemoryMiB, hv.facts.HugePages = 64000, huge(2048, 0)
				hv.facts.InHugePages = map[string]int64{"u-vm-1": 4096}
				put(root, "proc/meminfo", "MemAvailable:   40960000 kB\n")
			},
			capacity: ft.Resources{CPU: 64, MemoryMiB: 59904, DiskGiB: 400, NICMbps: 10000, HugeMiB: 4096},
			free:     ft.Resources{CPU: 62, MemoryMiB: 35904, DiskGiB: 250, NICMbps: 10000},
		},
		{
			name: "huge pages: an override counts ordinary memory first",
			set: func(hv *hypervisor, root fstest.MapFS, o *Options) {
				hv.guests, hv.facts.HugePages = two, huge(28<<10, 22<<10) // 56 GiB; 8 ordinary
				hv.facts.InHugePages = map[string]int64{"u-b": 8 << 10, "u-a": 2 << 10}
				o.Override = Override{MemoryMiB: num(40 << 10)}
			},
			capacity: ft.Resources{CPU: 64, MemoryMiB: 40 << 10, DiskGiB: 400, NICMbps: 10000, HugeMiB: 32 << 10},
			free:     ft.Resources{CPU: 53, MemoryMiB: 29 << 10, DiskGiB: 250, NICMbps: 9700, HugeMiB: 22 << 10},
		},
		{
			name: "speed unknown",
			set: func(hv *hypervisor, root fstest.MapFS, _ *Options) {
				hv.guests = two
				put(root, "sys/class/net/eth0/speed", "-1\n")
			},
			capacity: ft.Resources{CPU: 64, MemoryMiB: 60 << 10, DiskGiB: 400, NICMbps: 1000},
			free:     ft.Resources{CPU: 53, MemoryMiB: 49 << 10, DiskGiB: 250, NICMbps: 700},
		},
		{
			name: "speed unknown, unsigned",
			set: func(_ *hypervisor, root fstest.MapFS, _ *Options) {
				put(root, "sys/class/net/eth0/speed", "4294967295\n")
			},
			capacity: ft.Resources{CPU: 64, MemoryMiB: 60 << 10, DiskGiB: 400, NICMbps: 1000},
			free:     ft.Resources{CPU: 64, MemoryMiB: 56 << 10, DiskGiB: 250, NICMbps: 1000},
		},
		{
			name: "another interface",
			set: func(_ *hypervisor, root fstest.MapFS, o *Options) {
				o.NIC = "bond0"
				put(root, "sys/class/net/bond0/speed", "25000")
			},
			capacity: ft.Resources{CPU: 64, MemoryMiB: 60 << 10, DiskGiB: 400, NICMbps: 25000},
			free:     ft.Resources{CPU: 64, MemoryMiB: 56 << 10, DiskGiB: 250, NICMbps: 25000},
		},
		{
			name:     "no files at all",
			set:      func(hv *hypervisor, root fstest.MapFS, _ *Options) { hv.guests = two; clear(root) },
			capacity: ft.Resources{CPU: 64, MemoryMiB: 60 << 10, DiskGiB: 400, NICMbps: 1000},
			free:     ft.Resources{CPU: 53, MemoryMiB: 49 << 10, DiskGiB: 250, NICMbps: 700},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			hv, root := machine()
			o := options(hv, root)
			if tt.set != nil {
				tt.set(hv, root, &o)
			}
			h, err := New(o)
			if err != nil {
				t.Fatal(err)
			}
			got, err := h.Observe(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if got.Detail != "" || !got.GuestsKnown {
				t.Errorf("detail %q, guests known: %v", got.Detail, got.GuestsKnown)
			}
			if d := cmp.Diff(tt.capacity, got.Capacity); d != "" {
				t.Errorf("capacity: -want +got:\n%s", d)
			}
			if d := cmp.Diff(tt.free, got.Free); d != "" {
				t.Errorf("free: -want +got:\n%s", d)
			}
		})
	}
}

// If the hypervisor does not answer, a full host must not look empty.
func TestHypervisorDoesNotAnswer(t *testing.T) {
	hv, root := machine()
	h, err := New(options(hv, root))
	if err != nil {
		t.Fatal(err)
	}
	observe := func() Observation {
		t.Helper()
		ob, err := h.Observe(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return ob
	}
	hv.guestsErr = errors.New("no socket")
	if got := observe(); got.GuestsKnown || got.Free != (ft.Resources{}) || got.Detail != "no socket" {
		t.Errorf("never answered: %+v", got)
	}

	hv.guestsErr = nil
	hv.guests = []ft.Guest{guest("b", ft.GuestRunning, 1, 1024, 0, 0), guest("a", ft.GuestRunning, 1, 1024, 0, 0)}
	known := observe()
	if !known.GuestsKnown || known.Detail != "" || len(known.Guests) != 2 || known.Guests[0].Name != "a" || known.Free.CPU != 62 {
		t.Errorf("answered: %+v", known)
	}

	hv.guestsErr, hv.guests = errors.New("frozen"), nil
	want := known
	want.Detail = "frozen"
	if d := cmp.Diff(want, observe()); d != "" {
		t.Errorf("silent again: -want +got:\n%s", d)
	}

	// The guests are updated, the machine's data is not.
	hv.guestsErr, hv.factsErr = nil, errors.New("frozen")
	hv.guests, hv.facts = []ft.Guest{guest("c", ft.GuestRunning, 4, 1024, 0, 0)}, ft.NodeFacts{}
	if got := observe(); got.Detail != "frozen" || got.Guests[0].Name != "c" || got.Free.CPU != 60 {
		t.Errorf("half an answer: %+v", got)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := h.Observe(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("ended context: error %v", err)
	}
}

// The caller may change its copy of the guests.
func TestObservationIsACopy(t *testing.T) {
	hv, root := machine()
	hv.guests = []ft.Guest{guest("a", ft.GuestRunning, 1, 1, 0, 0)}
	h, err := New(options(hv, root))
	if err != nil {
		t.Fatal(err)
	}
	first, _ := h.Observe(t.Context())
	first.Guests[0].Name = "changed"
	hv.guestsErr = errors.New("silent")
	second, _ := h.Observe(t.Context())
	if got := second.Guests[0].Name; got != "a" {
		t.Errorf("name %q after the caller changed its copy", got)
	}
}

func TestMeasuredUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hv, root := machine()
		hv.guests = []ft.Guest{guest("g", ft.GuestRunning, 0, 0, 0, 300)}
		h, err := New(options(hv, root))
		if err != nil {
			t.Fatal(err)
		}
		free := func(after time.Duration, rx, tx string) int64 {
			t.Helper()
			time.Sleep(after) // fake time
			put(root, "sys/class/net/eth0/statistics/rx_bytes", rx)
			put(root, "sys/class/net/eth0/statistics/tx_bytes", tx)
			ob, err := h.Observe(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return ob.Free.NICMbps
		}
		steps := []struct {
			what   string
			rx, tx string
			after  time.Duration
			want   int64
		}{
			{"one sample gives no rate", "0", "0", 0, 9700},
			{"less than promised", "1250000", "1250000", 10 * time.Second, 9700},
			{"steady: 10 s at 1 Mbit/s", "2500000", "2500000", 10 * time.Second, 9700},
			{"an hour at 1 Gbit/s out: the wire, not the promise", "2500000", "450002500000", time.Hour, 9000},
			{"10 s full: hardly seen", "2500000", "462502500000", 10 * time.Second, 8704},
			{"counters went back: no rate", "0", "0", 10 * time.Second, 8704},
			{"unreadable: no rate", "x", "0", 10 * time.Second, 8704},
			{"an idle hour: the promise again", "0", "0", time.Hour, 9700},
		}
		for _, s := range steps {
			if got := free(s.after, s.rx, s.tx); got != s.want {
				t.Errorf("%s: free %d Mbit/s, want %d", s.what, got, s.want)
			}
		}
	})
}

// After a restart of the agent, a busy network is noticed with the second sample, not minutes later.
func TestFirstRateCountsInFull(t *testing.T) {
	var m meter
	at := time.Unix(0, 0)
	m.observe(sample{name: "eth0", at: at})
	m.observe(sample{name: "eth0", at: at.Add(10 * time.Second), rx: 1_250_000_000})
	if got := m.averageMbps("eth0"); got != 1000 {
		t.Errorf("use %d Mbit/s after 10 s at 1 Gbit/s, want 1000", got)
	}
	if got := m.averageMbps("eth1"); got != 0 {
		t.Errorf("use %d Mbit/s of an interface that was not seen", got)
	}
	m.observe(sample{name: "eth1", at: at.Add(20 * time.Second), rx: 1 << 40})
	if got := m.averageMbps("eth1"); got != 0 {
		t.Errorf("use %d Mbit/s after one sample of a new interface", got)
	}
}

func TestOptions(t *testing.T) {
	_, err := New(Options{CPUOvercommit: 0, MemoryOvercommit: 0.5, MemoryReserve: -1})
	want := "hostinfo options: hypervisor: missing\nfs: missing\ncpu overcommit: 0: must be greater than 0\nmemory overcommit: 0.5: must be at least 1\nmemory reserve: -1 MiB: must not be negative"
	if err == nil || err.Error() != want {
		t.Errorf("error %v, want %s", err, want)
	}
}

// A note is logged when it changes, not at every observation.
func TestNotesOnce(t *testing.T) {
	hv, root := machine()
	delete(root, "sys/class/net/eth0/speed")
	var log strings.Builder
	o := options(hv, root)
	o.Log = zerolog.New(&log)
	h, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if _, err := h.Observe(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if got := strings.Count(log.String(), "\n"); got != 1 || !strings.Contains(log.String(), `"subject":"nic"`) {
		t.Errorf("logged %d lines:\n%s", got, log.String())
	}
}
