package decide

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"ftagent/internal/ft"
	"ftagent/internal/leader/view"
)

// scene is what a leader has received from a few hosts at one moment.
type scene struct {
	in view.Inputs
}

// newScene has the hosts host-a to host-d, each in a rack of its own, alive and just heard.
func newScene() *scene {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	s := &scene{in: view.Inputs{
		Now: now, Leadership: ft.Leadership{Leader: "host-a", Term: 3}, Policy: ft.DefaultPolicy(),
		MembersSince: now.Add(-time.Minute), Settle: 2 * time.Second, MaxAge: 15 * time.Second, Majority: true,
	}}
	for i, h := range []ft.HostID{"host-a", "host-b", "host-c", "host-d"} {
		s.in.Members = append(s.in.Members, ft.Member{Host: h, Labels: ft.Labels{Rack: fmt.Sprintf("r%d", i+1)}})
		a := ft.Availability{Host: h, ReportVersion: ft.ReportVersion{Epoch: 1, Seq: 5}, Capacity: ft.Resources{CPU: 8, MemoryMiB: 8192}, Free: ft.Resources{CPU: 4, MemoryMiB: 4096}}
		s.in.Reports = append(s.in.Reports, view.Received{At: now, Report: ft.Report{Availability: a, GuestsKnown: true}})
		s.in.Availabilities = append(s.in.Availabilities, a)
	}
	return s
}

func (s *scene) member(h ft.HostID) *ft.Member {
	return &s.in.Members[slices.IndexFunc(s.in.Members, func(m ft.Member) bool { return m.Host == h })]
}

func (s *scene) report(h ft.HostID) *view.Received {
	return &s.in.Reports[slices.IndexFunc(s.in.Reports, func(r view.Received) bool { return r.Report.Availability.Host == h })]
}

// unheard removes everything that a host has reported to this leader.
func (s *scene) unheard(h ft.HostID) {
	s.in.Reports = slices.DeleteFunc(s.in.Reports, func(r view.Received) bool { return r.Report.Availability.Host == h })
}

func (s *scene) age(h ft.HostID, d time.Duration) { s.report(h).At = s.in.Now.Add(-d) }

func (s *scene) guest(h ft.HostID, name string, meta *ft.PairMetadata) *ft.Guest {
	r := &s.report(h).Report
	r.Guests = append(r.Guests, ft.Guest{UUID: uuidOf(name), Name: name, State: ft.GuestRunning, Demand: size, Pair: meta})
	return &r.Guests[len(r.Guests)-1]
}

// pair starts vm-1p on one host and vm-1s on another.
func (s *scene) pair(primary, secondary ft.HostID) {
	s.guest(primary, "vm-1p", mark(ft.RolePrimary))
	s.guest(secondary, "vm-1s", mark(ft.RoleSecondary))
}

func mark(role ft.Role) *ft.PairMetadata { return &ft.PairMetadata{Name: "vm-1", Role: role} }

// ordered opens an intent that moves vm-1s from host-b to host-c. st is what host-b reports about the
// order, if anything.
func (s *scene) ordered(st *ft.OrderStatus) {
	run := &ft.Run{
		Plan:  ft.Plan{ID: "p-1", Moves: []ft.Move{move(1, "vm-1", "host-b", "host-c")}},
		Moves: []ft.MoveRun{{Move: 1, Phase: ft.MoveIntent, Attempt: 1}},
	}
	s.in.Run = run
	if st != nil {
		st.ID = ft.OrderID(run, 1, 1)
		s.report("host-b").Report.Orders = []ft.OrderStatus{*st}
	}
}

// told returns the view as lines: first the alarms, then the pairs with their hosts.
func told(v ft.View) []string {
	var out []string
	if !v.Unsettled.IsZero() {
		out = append(out, "unsettled: "+v.Unsettled.String())
	}
	for _, a := range v.Alarms {
		out = append(out, fmt.Sprintf("%s %s%s: %s", a.Code, a.Host, a.Pair, a.Text))
	}
	where := func(h *ft.Instance) string {
		if h == nil {
			return "-"
		}
		return string(h.Host)
	}
	for _, p := range v.Snapshot.Pairs {
		line := fmt.Sprintf("%s %s %s", p.Name, where(p.Primary), where(p.FirstSecondary()))
		if p.Conflict != "" {
			line += " frozen"
		}
		out = append(out, line)
	}
	return out
}

func TestBuildView(t *testing.T) {
	tests := []struct {
		name string
		set  func(*scene)
		want []string // the beginnings of the lines from told
	}{
		{"all is well", func(s *scene) { s.pair("host-a", "host-b") }, []string{"vm-1 host-a host-b"}},
		{"a mirrored guest's own disk is full", func(s *scene) {
			s.pair("host-a", "host-b")
			s.report("host-a").Report.Guests[0].Health = &ft.ReplicationHealth{LocalDiskError: "No space left on device"}
		}, []string{"disk host-avm-1: the disk of vm-1p on host-a is not accepting writes (No space left on device). Free up space there and run virsh resume vm-1p, or move the guest: ftctl switch vm-1", "vm-1 host-a host-b"}},

		{"malformed metadata", func(s *scene) {
			s.guest("host-b", "odd", nil).PairError = "role \"third\" is not a valid role"
		}, []string{`metadata host-b: guest odd on host-b: role "third" is not a valid role`}},
		{"without a label beside the ladder", func(s *scene) {
			s.in.Policy.Keys = []string{"power"}
			for i := range s.in.Members {
				if m := &s.in.Members[i]; m.Host != "host-c" {
					m.Labels.More = "power=f1"
				}
			}
		}, []string{"unlabelled host-c: host-c has no power label, so it is never a destination"}},
		{"unlabelled", func(s *scene) { s.member("host-c").Labels = ft.Labels{} }, []string{"unlabelled host-c: host-c has no label of level rack or above"}},
		{"a pod's label that the others lack", func(s *scene) { s.member("host-c").Labels = ft.Labels{Pod: "p1", Rack: "r3"} }, []string{
			"unlabelled host-a: host-a has no pod label, so it may be in the same rack as other hosts. Set host.labels.pod",
			"unlabelled host-b: ", "unlabelled host-d: ",
		}},
		{"no rack label in a datacenter of racks", func(s *scene) {
			for i := range s.in.Members {
				s.in.Members[i].Labels.Datacenter = "dc1"
			}
			s.member("host-c").Labels.Rack = ""
		}, []string{"unlabelled host-c: host-c has no rack label, "}},
		{"hypervisor does not answer", func(s *scene) {
			s.pair("host-a", "host-b")
			s.report("host-b").Report.Availability.Hypervisor = "guests: no answer"
		}, []string{"hypervisor host-b: on host-b, guests: no answer", "vm-1 host-a host-b"}},
		{"an alarm of membership", func(s *scene) {
			s.in.Alarms = []ft.Alarm{{Code: ft.AlarmSameName, Host: "host-b", Text: "two hosts are called host-b"}}
		}, []string{"same-name host-b: two hosts"}},

		{
			"silent for long", func(s *scene) { s.pair("host-a", "host-b"); s.age("host-b", 16*time.Second) },
			[]string{"unsettled: no fresh report from host-b", "silent host-b: host-b is alive but its last report is 16s old", "vm-1 host-a host-b"},
		},
		{"as old as may be", func(s *scene) { s.age("host-b", 15*time.Second) }, nil},
		{
			"never heard", func(s *scene) { s.unheard("host-b") },
			[]string{"unsettled: no fresh report from host-b", "silent host-b: host-b is alive but has not reported"},
		},
		{
			"heard, but its guests are not known", func(s *scene) { s.report("host-b").Report.GuestsKnown = false },
			[]string{"unsettled: no fresh report from host-b", "silent host-b: host-b is alive but has not reported"},
		},
		{"its libvirt has never answered", func(s *scene) {
			s.pair("host-a", "host-c")
			s.report("host-b").Report.GuestsKnown, s.report("host-b").Report.Availability.Hypervisor = false, "libvirt: no such socket"
			s.age("host-b", 2*time.Second)
		}, []string{"hypervisor host-b: on host-b, libvirt: no such socket; its guests are unknown", "vm-1 host-a host-c"}},
		{"its libvirt has never answered, and now it is silent", func(s *scene) {
			s.report("host-b").Report.GuestsKnown, s.report("host-b").Report.Availability.Hypervisor = false, "libvirt: no such socket"
			s.age("host-b", 16*time.Second)
		}, []string{"unsettled: no fresh report from host-b", "hypervisor host-b: on host-b, libvirt: no such socket", "silent host-b: host-b is alive but has not reported"}},
		{
			"two are silent", func(s *scene) { s.unheard("host-d"); s.unheard("host-b") },
			[]string{"unsettled: no fresh report from host-b, host-d", "silent host-b", "silent host-d"},
		},
		{"a dead host need not report", func(s *scene) {
			s.pair("host-a", "host-b")
			s.member("host-b").State = ft.StateDead
			s.age("host-b", time.Hour)
		}, []string{"vm-1 host-a host-b"}},
		{"a dead host that this leader has never heard", func(s *scene) {
			s.guest("host-a", "vm-1p", mark(ft.RolePrimary))
			s.member("host-b").State = ft.StateDead
			s.unheard("host-b")
		}, []string{"silent host-b: host-b is dead and has never reported its guests to this leader", "vm-1 host-a -"}},
		{"a host whose agent said goodbye", func(s *scene) {
			s.pair("host-a", "host-b")
			s.member("host-b").State, s.member("host-b").Left = ft.StateDead, true
		}, []string{"vm-1 host-a host-b"}},
		{"no majority", func(s *scene) { s.in.Majority = false }, []string{"unsettled: the leader has no majority"}},
		{"a host has just come", func(s *scene) { s.in.MembersSince = s.in.Now.Add(-time.Second) }, []string{"unsettled: hosts joined or left less than 2s ago"}},

		{"two primaries", func(s *scene) {
			s.pair("host-a", "host-b")
			s.guest("host-c", "vm-9", mark(ft.RolePrimary))
		}, []string{"roles vm-1: vm-1 is in conflict, because two guests claim to be its primary: vm-1p on host-a and vm-9 on host-c", "vm-1 host-a host-b frozen"}},
		{"two secondaries", func(s *scene) {
			s.pair("host-a", "host-b")
			s.guest("host-c", "vm-9", mark(ft.RoleSecondary))
		}, []string{"roles vm-1: vm-1 is in conflict, because two guests claim to be its secondary: vm-1s on host-b and vm-9 on host-c", "vm-1 host-a host-b frozen"}},
		{"a second one that is shut off", func(s *scene) {
			s.pair("host-a", "host-b")
			s.guest("host-c", "vm-9", mark(ft.RoleSecondary)).State = ft.GuestShutOff
		}, []string{"vm-1 host-a host-b"}},
		{"seen twice", func(s *scene) {
			s.pair("host-a", "host-b")
			s.guest("host-c", "vm-1s", mark(ft.RoleSecondary))
		}, []string{"seen-twice vm-1: vm-1 is in conflict, because vm-1s is running on both host-b and host-c", "vm-1 host-a host-b frozen"}},
		{"one guest as primary and as secondary", func(s *scene) {
			s.guest("host-a", "vm-1p", mark(ft.RolePrimary))
			s.guest("host-b", "vm-1p", mark(ft.RoleSecondary))
		}, []string{"seen-twice vm-1: vm-1 is in conflict, because vm-1p is running on both host-a and host-b, as primary and as secondary", "vm-1 host-a host-b frozen"}},
		{"mechanisms differ", func(s *scene) {
			s.pair("host-a", "host-b")
			s.report("host-b").Report.Guests[0].Pair.Mechanism = ft.MechanismCOLO
		}, []string{"roles vm-1: vm-1 is in conflict, because its primary and secondary specify different mechanisms: replicated on host-a, colo on host-b", "vm-1 host-a host-b frozen"}},
		{"a secondary alone", func(s *scene) { s.guest("host-b", "vm-1s", mark(ft.RoleSecondary)) }, []string{"vm-1 - host-b"}},
		{"a shut-off secondary is none", func(s *scene) {
			s.pair("host-a", "host-b")
			s.report("host-b").Report.Guests[0].State = ft.GuestShutOff
		}, []string{"vm-1 host-a -"}},

		{"last known on a dead host", func(s *scene) {
			s.pair("host-a", "host-b")
			s.member("host-b").State = ft.StateDead
		}, []string{"vm-1 host-a host-b"}},
		{"an alive host has it since", func(s *scene) {
			s.pair("host-a", "host-b")
			s.member("host-b").State = ft.StateDead
			s.guest("host-c", "vm-1s", mark(ft.RoleSecondary))
		}, []string{"vm-1 host-a host-c"}},
		{"on two dead hosts", func(s *scene) {
			s.pair("host-a", "host-b")
			s.guest("host-c", "vm-1s", mark(ft.RoleSecondary))
			s.member("host-b").State, s.member("host-c").State = ft.StateDead, ft.StateDead
		}, []string{"seen-twice vm-1: ", "vm-1 host-a host-b frozen"}},

		{"arriving: the paused copy is none", func(s *scene) {
			s.pair("host-a", "host-b")
			s.guest("host-c", "vm-1s", mark(ft.RoleSecondary)).State = ft.GuestIncoming
		}, []string{"vm-1 host-a host-b"}},
		{"in transit: the source is at work", func(s *scene) {
			s.pair("host-a", "host-b")
			s.guest("host-c", "vm-1s", mark(ft.RoleSecondary))
			s.ordered(&ft.OrderStatus{Phase: ft.OrderMigrating})
		}, []string{"vm-1 host-a host-b"}},
		{"in transit: the source has not reported since", func(s *scene) {
			s.pair("host-a", "host-b")
			s.guest("host-c", "vm-1s", mark(ft.RoleSecondary))
			s.age("host-b", time.Second)
			s.ordered(nil)
		}, []string{"vm-1 host-a host-b"}},
		{"not in transit: the source has reported since", func(s *scene) {
			s.pair("host-a", "host-b")
			s.guest("host-c", "vm-1s", mark(ft.RoleSecondary))
			s.age("host-c", time.Second)
			s.ordered(nil)
		}, []string{"seen-twice vm-1: ", "vm-1 host-a host-b frozen"}},
		{"not in transit: the source says that it is done", func(s *scene) {
			s.pair("host-a", "host-b")
			s.guest("host-c", "vm-1s", mark(ft.RoleSecondary))
			s.ordered(&ft.OrderStatus{Phase: ft.OrderDone})
		}, []string{"seen-twice vm-1: ", "vm-1 host-a host-b frozen"}},
		{"not in transit: the source has ended and does not know", func(s *scene) {
			s.pair("host-a", "host-b")
			s.guest("host-c", "vm-1s", mark(ft.RoleSecondary))
			s.ordered(&ft.OrderStatus{Phase: ft.OrderUnknown})
		}, []string{"seen-twice vm-1: ", "vm-1 host-a host-b frozen"}},
		{"in transit to elsewhere", func(s *scene) {
			s.pair("host-a", "host-b")
			s.guest("host-d", "vm-1s", mark(ft.RoleSecondary))
			s.ordered(&ft.OrderStatus{Phase: ft.OrderMigrating})
		}, []string{"seen-twice vm-1: ", "vm-1 host-a host-b frozen"}},
		{"a run that has ended explains nothing", func(s *scene) {
			s.pair("host-a", "host-b")
			s.guest("host-c", "vm-1s", mark(ft.RoleSecondary))
			s.ordered(&ft.OrderStatus{Phase: ft.OrderMigrating})
			s.in.Run.Outcome = ft.RunDone
		}, []string{"seen-twice vm-1: ", "vm-1 host-a host-b frozen"}},
		{"arrived", func(s *scene) {
			s.pair("host-a", "host-c")
			s.ordered(&ft.OrderStatus{Phase: ft.OrderDone})
		}, []string{"vm-1 host-a host-c"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newScene()
			tt.set(s)
			got := told(view.Build(s.in))
			if len(got) != len(tt.want) {
				t.Fatalf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(tt.want, "\n"))
			}
			for i := range got {
				if !strings.HasPrefix(got[i], tt.want[i]) {
					t.Errorf("line %d: %s\nwant: %s…", i+1, got[i], tt.want[i])
				}
			}
		})
	}
}

// A pair's requirements may come from either instance. Its size is that of the secondary, because the secondary is what moves.
func TestPairIsBuiltFromItsInstances(t *testing.T) {
	s := newScene()
	s.pair("host-a", "host-b")
	p, q := &s.report("host-a").Report.Guests[0], &s.report("host-b").Report.Guests[0]
	p.Pair.Pinned, p.Demand = true, ft.Resources{CPU: 9}
	q.Pair.Separation, q.CopyGiB = ft.LevelPod, 7
	v := view.Build(s.in)
	want := []ft.Pair{{
		Name: "vm-1", Pinned: true, Separation: ft.LevelPod, Demand: size, CopyGiB: 7,
		Primary:     &ft.Instance{Domain: "vm-1p", Host: "host-a", UUID: uuidOf("vm-1p")},
		Secondaries: []ft.Instance{{Domain: "vm-1s", Host: "host-b", UUID: uuidOf("vm-1s")}},
	}}
	if diff := cmp.Diff(v.Snapshot.Pairs, want); diff != "" {
		t.Errorf("pairs (-got +want):\n%s", diff)
	}
}

// The newer availability counts, whether from gossip or from a report. The guests are always from the
// report.
func TestNewerAvailabilityCounts(t *testing.T) {
	for _, tt := range []struct {
		name          string
		reportVersion ft.ReportVersion
		want          int64 // free vCPUs
	}{
		{"gossip is newer", ft.ReportVersion{Epoch: 1, Seq: 6}, 1},
		{"the agent was restarted", ft.ReportVersion{Epoch: 2, Seq: 1}, 1},
		{"the report is newer", ft.ReportVersion{Epoch: 1, Seq: 4}, 4},
		{"of an earlier start", ft.ReportVersion{Epoch: 0, Seq: 99}, 4},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newScene()
			s.pair("host-a", "host-b")
			s.in.Availabilities[1].ReportVersion, s.in.Availabilities[1].Free.CPU = tt.reportVersion, 1
			s.report("host-b").Report.Availability.Free.CPU = 4
			v := view.Build(s.in)
			if got := v.Snapshot.Hosts[1].Free.CPU; got != tt.want {
				t.Errorf("free CPU %d, want %d", got, tt.want)
			}
			if len(v.Snapshot.Pairs) != 1 || len(v.Snapshot.Pairs[0].Secondaries) == 0 {
				t.Errorf("pairs %+v, want those of the report", v.Snapshot.Pairs)
			}
		})
	}
}

func TestHugePagesCountApart(t *testing.T) {
	s := newScene()
	s.pair("host-a", "host-b")
	for i := range s.in.Reports {
		r := &s.in.Reports[i].Report
		r.Availability.Capacity.HugeMiB, r.Availability.Free.HugeMiB = 4096, 1024
		for g := range r.Guests {
			r.Guests[g].Demand.HugeMiB = 512
		}
	}
	v := view.Build(s.in)
	got := [3]int64{v.Snapshot.Hosts[1].Capacity.HugeMiB, v.Snapshot.Hosts[1].Free.HugeMiB, v.Snapshot.Pairs[0].Demand.HugeMiB}
	if want := [3]int64{4096, 1024, 512}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

// The age of a view is the age of the oldest report from an alive host.
func TestViewAge(t *testing.T) {
	s := newScene()
	s.age("host-b", 3*time.Second)
	s.age("host-c", time.Second)
	s.age("host-d", time.Hour)
	s.member("host-d").State = ft.StateDead
	if got := view.Build(s.in).Age; got != 3*time.Second {
		t.Errorf("age %v, want 3s", got)
	}
}

// A host that is suspect, or whose agent has left the cluster, is never a destination. A host above
// its capacity is never shown with negative free resources.
func TestHostsOfAView(t *testing.T) {
	s := newScene()
	s.member("host-b").Left = true // still alive for the membership
	s.report("host-c").Report.Cordoned = true
	s.in.Availabilities[3].ReportVersion.Seq, s.in.Availabilities[3].Free.CPU = 9, 99
	v := view.Build(s.in)
	open := map[ft.HostID]bool{}
	for _, h := range v.Snapshot.Hosts {
		open[h.Name] = h.Open()
	}
	if diff := cmp.Diff(open, map[ft.HostID]bool{"host-a": true, "host-b": false, "host-c": false, "host-d": true}); diff != "" {
		t.Errorf("open (-got +want):\n%s", diff)
	}
	if got := v.Snapshot.Hosts[3].Free.CPU; got != 8 {
		t.Errorf("host-d has %d CPUs free of 8", got)
	}
}

func TestOrderOfInputsDoesNotMatter(t *testing.T) {
	s := newScene()
	s.pair("host-a", "host-b")
	for i, h := range []ft.HostID{"host-d", "host-c", "host-b", "host-a"} {
		m := &ft.PairMetadata{Name: fmt.Sprintf("db-%d", i), Role: ft.RolePrimary}
		s.guest(h, fmt.Sprintf("db-%dp", i), m)
		s.guest(h, "odd-"+string(h), nil).PairError = "no role"
	}
	s.guest("host-c", "vm-1s", mark(ft.RoleSecondary)) // seen twice
	s.guest("host-d", "vm-1s", mark(ft.RoleSecondary))
	s.member("host-d").Labels = ft.Labels{}
	s.age("host-a", time.Minute)
	s.age("host-c", time.Minute)
	want := view.Build(s.in)
	if len(want.Alarms) != 8 || len(want.Snapshot.Pairs) != 5 {
		t.Fatalf("the test's own scene: %d alarms, %d pairs", len(want.Alarms), len(want.Snapshot.Pairs))
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		in := s.in
		in.Members, in.Reports, in.Availabilities = slices.Clone(in.Members), slices.Clone(in.Reports), slices.Clone(in.Availabilities)
		rng.Shuffle(len(in.Members), func(i, j int) { in.Members[i], in.Members[j] = in.Members[j], in.Members[i] })
		rng.Shuffle(len(in.Reports), func(i, j int) { in.Reports[i], in.Reports[j] = in.Reports[j], in.Reports[i] })
		rng.Shuffle(len(in.Availabilities), func(i, j int) {
			in.Availabilities[i], in.Availabilities[j] = in.Availabilities[j], in.Availabilities[i]
		})
		if diff := cmp.Diff(view.Build(in), want, cmpopts.IgnoreFields(ft.View{}, "Index")); diff != "" {
			t.Fatalf("another order, another view (-got +want):\n%s", diff)
		}
	}
}
