package gossip

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

var sample = ft.Availability{
	Host:          "host-a",
	ReportVersion: ft.ReportVersion{Epoch: 1_760_000_000_000_000_000, Seq: 123_456},
	Capacity:      ft.Resources{CPU: 40, MemoryMiB: 81920, DiskGiB: 400, NICMbps: 4000},
	Free:          ft.Resources{CPU: 20, MemoryMiB: 40960, DiskGiB: 200, NICMbps: 2000},
}

func encoded(t testing.TB, kind byte, v any) []byte {
	t.Helper()
	b, err := encode(kind, v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestAvailabilityRoundTrip(t *testing.T) {
	b := encoded(t, kindAvailability, toWire(sample, 0))
	if len(b) > 200 {
		t.Errorf("an availability takes %d bytes, want 200 at most: %s", len(b), b)
	}
	m, err := decode(b)
	if err != nil {
		t.Fatal(err)
	}
	want := message{availabilities: []agedAvailability{{Availability: sample}}}
	if d := cmp.Diff(m, want, cmp.AllowUnexported(message{}, agedAvailability{})); d != "" {
		t.Errorf("got, want:\n%s", d)
	}
}

// Memory in huge pages is sent separately from the other four amounts.
func TestHugePagesRoundTrip(t *testing.T) {
	a := sample
	a.Capacity.HugeMiB, a.Free.HugeMiB = a.Capacity.MemoryMiB/2, a.Free.MemoryMiB/4
	m, err := decode(encoded(t, kindAvailability, toWire(a, 0)))
	if err != nil || a.Free.HugeMiB == 0 || m.availabilities[0].Availability != a {
		t.Errorf("got %+v, %v, want %+v", m.availabilities, err, a)
	}
}

// All hosts know whether a host's watchdog is armed, and how many guests it has, so that each new leader does.
func TestWatchdogRoundTrip(t *testing.T) {
	a := sample
	a.ResetAfter, a.Ordinary, a.Held = 25*time.Second, 3, true
	m, err := decode(encoded(t, kindAvailability, toWire(a, 0)))
	if err != nil || m.availabilities[0].Availability != a {
		t.Errorf("got %+v, %v, want %+v", m.availabilities, err, a)
	}
}

func TestLongestMessageFits(t *testing.T) {
	a := sample
	a.Host = ft.HostID(strings.Repeat("h", 128))
	a.Hypervisor = shorten(strings.Repeat("libvirt schläft ", 100), hypervisorMax)
	a.Capacity = ft.Resources{CPU: amountMax, MemoryMiB: amountMax, DiskGiB: amountMax, NICMbps: amountMax}
	a.Free, a.ResetAfter, a.Ordinary, a.Held = a.Capacity, ageMax, ordinaryMax, true
	b := encoded(t, kindAvailability, toWire(a, 0))
	if len(b) > messageMax {
		t.Fatalf("%d bytes: the limit is %d", len(b), messageMax)
	}
	if _, err := decode(b); err != nil {
		t.Error(err)
	}
}

func TestDecodeRefuses(t *testing.T) {
	tests := []struct {
		name, in, want string
		version        bool
	}{
		{name: "empty", in: "", want: "truncated"},
		{name: "newer version", in: "\x02a{}", want: "version 2", version: true},
		{name: "newer kind", in: "\x01z{}", want: `kind 'z'`, version: true},
		{name: "no json", in: "\x01a{", want: "unexpected end"},
		{name: "trailing", in: "\x01l{} {}", want: "after top-level"},
		{name: "no host", in: "\x01a{}", want: "name is empty"},
		{name: "bad host", in: "\x01a" + `{"h":"a/b"}`, want: "not a name"},
		{name: "three resources", in: "\x01a" + `{"h":"a","c":[1,2,3]}`, want: "3 resources: want 4"},
		{name: "negative", in: "\x01a" + `{"h":"a","c":[1,2,3,4],"f":[1,-2,3,4]}`, want: "memory_mib -2 is out of range"},
		{name: "bad leader", in: "\x01l" + `{"l":"?","t":3}`, want: "leader"},
		{name: "bad goodbye", in: "\x01b" + `{"h":"","e":3}`, want: "goodbye"},
		{name: "too long", in: "\x01a" + strings.Repeat(" ", messageMax), want: "limit"},
		{name: "long text", in: "\x01a" + `{"h":"a","x":"` + strings.Repeat("x", 300) + `"}`, want: "300 bytes"},
		{name: "one bad entry", in: "\x01s" + `{"a":[{"h":"a","c":[1,2,3,4],"f":[1,2,3,4]},{"h":"b"}]}`, want: "of b"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := decode([]byte(tt.in))
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Fatalf("got %v, want %q", err, tt.want)
			}
			if got := errors.Is(err, errVersion); got != tt.version {
				t.Errorf("is errVersion: %v, want %v", got, tt.version)
			}
		})
	}
}

// Unknown data from a newer host is ignored; the rule is in docs/formats.md.
func TestNewerHostsAreHeard(t *testing.T) {
	m, err := decode([]byte("\x01a" + `{"h":"a","e":1,"s":2,"c":[1,2,3,4,5],"f":[1,2,3,4,5],"p":[1,1,1],"zz":{"y":[1]}}`))
	want := ft.Resources{CPU: 1, MemoryMiB: 2, DiskGiB: 3, NICMbps: 4, HugeMiB: 1}
	if err != nil || len(m.availabilities) != 1 || m.availabilities[0].Free != want {
		t.Errorf("got %+v, %v; want %+v free", m, err, want)
	}
	if got, err := decodeMeta([]byte(`{"v":1,"a":"10.0.0.1:7947","l":["dc1","","fd1","","row1"],"e":7,"zz":1}`)); err != nil || got.labels.Rack != "fd1" {
		t.Errorf("got %+v, %v", got, err)
	}
	if got := parsePeers([]byte("host-a 10.0.0.1:7946 since-2031\n")); len(got) != 1 || got[0].host != "host-a" {
		t.Errorf("peers %+v", got)
	}
}

func TestMeta(t *testing.T) {
	m := meta{api: "10.0.0.1:7947", labels: ft.Labels{Datacenter: "dc1", Pod: "p1", Rack: "fd1", Chassis: "c1"}, version: "1.0", epoch: 7}
	b, err := m.encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeMeta(b)
	if err != nil || got != m {
		t.Errorf("got %+v (%v), want %+v", got, err, m)
	}
	long := strings.Repeat("r", 128)
	m.labels = ft.Labels{Datacenter: long, Pod: long, Rack: long, Chassis: long}
	if _, err := m.encode(); err == nil || !strings.Contains(err.Error(), "shorten the labels by") {
		t.Errorf("labels that do not fit: %v", err)
	}
	// With labels that just fit, the others still learn that this host has the ledger.
	m = meta{api: "10.0.0.1:7947", labels: ft.Labels{Datacenter: long[:110], Pod: long[:110], Rack: long[:110], Chassis: long[:110]}, version: "1.0.1-g0123456789", epoch: 1_700_000_000, cluster: "1b9c04d5", hasLedger: true}
	if b, err = m.encode(); err != nil {
		t.Fatal(err)
	}
	if got, err = decodeMeta(b); err != nil || !got.hasLedger || got.labels != m.labels {
		t.Errorf("long labels: got %+v (%v)", got, err)
	}
	for _, bad := range []string{"", "{", `{"v":2}`, `{"v":1,"a":"x"}`, `{"v":1,"a":"h:1","l":["a/b"],"e":1}`, `{"v":1,"a":"h:1"}`} {
		if _, err := decodeMeta([]byte(bad)); err == nil {
			t.Errorf("metadata %q is accepted", bad)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(encoded(f, kindAvailability, toWire(sample, time.Second)))
	f.Add(encoded(f, kindLeadership, wireLeadership{"host-a", 3, "c1"}))
	f.Add(encoded(f, kindGoodbye, wireGoodbye{"host-a", 3}))
	f.Add([]byte("\x01s" + `{"a":[{"h":"a","c":[1,2,3,4],"f":[1,2,3,4]}],"l":{"l":"a","t":1},"b":[{"h":"b","e":1}]}`))
	f.Add([]byte("\x01s{}"))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decode(b)
		if err != nil {
			return
		}
		// Whatever is accepted can be passed on, and arrives unchanged.
		for _, h := range m.availabilities {
			again, err := decode(encoded(t, kindAvailability, toWire(h.Availability, h.age)))
			if err != nil {
				t.Fatalf("%+v cannot be passed on: %v", h, err)
			}
			if d := cmp.Diff(again.availabilities, []agedAvailability{h}, cmp.AllowUnexported(agedAvailability{})); d != "" {
				t.Errorf("passed on differently:\n%s", d)
			}
		}
	})
}

func FuzzDecodeMeta(f *testing.F) {
	f.Add([]byte(`{"v":1,"a":"10.0.0.1:7947","l":["dc1","p1","fd1","c1"],"s":"1.0","e":7}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMeta(b)
		if err != nil {
			return
		}
		if again, err := m.encode(); err == nil {
			if got, err := decodeMeta(again); err != nil || got != m {
				t.Errorf("got %+v (%v), want %+v", got, err, m)
			}
		}
	})
}
