package voters

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

// voterWorld carries out what Next returns, as raft and the hosts would.
type voterWorld struct {
	Set
	t     *testing.T
	story []string
}

func withVoters(t *testing.T, voters ...ft.HostID) *voterWorld {
	w := &voterWorld{t: t, Set: Set{Self: voters[0], Index: 1000, Hosts: map[ft.HostID]ft.LedgerOf{}, Want: voters}}
	for _, v := range voters {
		w.Servers = append(w.Servers, ft.RaftServer{ID: string(v), Host: v, Votes: true})
		w.Hosts[v] = ft.LedgerOf{Applies: ft.LedgerNewest, ServerID: string(v), Index: 1000}
	}
	return w
}

func (w *voterWorld) alive(hosts ...ft.HostID) {
	for _, h := range hosts {
		w.Hosts[h] = ft.LedgerOf{Applies: ft.LedgerNewest}
	}
}

// run continues until there is nothing left to do, and checks after each step that a majority is
// there.
func (w *voterWorld) run() string {
	w.t.Helper()
	for range 30 {
		step := w.Next()
		at := func(id string) int {
			return slices.IndexFunc(w.Servers, func(s ft.RaftServer) bool { return s.ID == id })
		}
		switch {
		case step.Invite != "":
			id := fmt.Sprintf("%s/%d", step.Invite, len(w.story))
			w.Hosts[step.Invite] = ft.LedgerOf{Applies: ft.LedgerNewest, ServerID: id, Index: 1000}
			w.Servers = append(w.Servers, ft.RaftServer{ID: id, Host: step.Invite})
			w.story = append(w.story, "+"+string(step.Invite))
		case step.Vote != "":
			w.Servers[at(step.Vote)].Votes = true
			w.story = append(w.story, "votes "+string(w.Servers[at(step.Vote)].Host))
		case step.Demote != "":
			w.Servers[at(step.Demote)].Votes = false
			w.story = append(w.story, "rests "+step.Demote)
		case step.Remove != "":
			w.story = append(w.story, "-"+step.Remove)
			w.Servers = slices.Delete(w.Servers, at(step.Remove), at(step.Remove)+1)
		case step.HandOver:
			w.story = append(w.story, "hands over")
			for _, s := range w.Servers {
				if s.Votes && s.Host != w.Self && slices.Contains(w.Want, s.Host) && w.isAvailable(s) {
					w.Self = s.Host
					break
				}
			}
		default:
			if !step.Wait.IsZero() {
				w.story = append(w.story, "waits: "+step.Wait.String())
			}
			return strings.Join(w.story, ", ")
		}
		voters, there := 0, 0
		for _, s := range w.Servers {
			if s.Votes {
				voters++
				if w.isAvailable(s) {
					there++
				}
			}
		}
		if there < ft.Majority(voters) {
			w.t.Fatalf("after %v: %d of %d voters are there", w.story, there, voters)
		}
	}
	w.t.Fatalf("it does not end: %v", w.story)
	return ""
}

func TestVoterSet(t *testing.T) {
	for _, tt := range []struct {
		name string
		do   func(*voterWorld)
		want string
	}{
		{"nothing to do", func(*voterWorld) {}, ""},
		{"one is added", func(w *voterWorld) { w.Want = []ft.HostID{"a", "b", "c", "d"}; w.alive("d") }, "+d, votes d"},
		{"one is replaced while it lives", func(w *voterWorld) { w.Want = []ft.HostID{"a", "b", "d"}; w.alive("d") }, "+d, votes d, -c"},
		{"a dead one is replaced", func(w *voterWorld) { w.Want = []ft.HostID{"a", "b", "d"}; w.alive("d"); delete(w.Hosts, "c") }, "+d, votes d, -c"},
		{"the leader goes", func(w *voterWorld) { w.Want = []ft.HostID{"b", "c", "d"}; w.alive("d") }, "+d, votes d, hands over, -a"},
		{"a voter was installed anew", func(w *voterWorld) { w.alive("c") }, "+c, votes c, -c"},
		{"one alone becomes three", func(w *voterWorld) {
			w.Servers, w.Want = w.Servers[:1], []ft.HostID{"a", "b", "c"}
			w.alive("b", "c")
		}, "+b, votes b, +c, votes c"},
		{"one that is dead is to go", func(w *voterWorld) { w.Want = []ft.HostID{"a", "b"}; delete(w.Hosts, "c") }, "-c"},
		{"one that is needed is not taken", func(w *voterWorld) { w.Want = []ft.HostID{"a", "b"}; delete(w.Hosts, "b") }, "waits: without c, too few of the voters would be alive"},
		{"one that is not there is waited for", func(w *voterWorld) { w.Want = []ft.HostID{"a", "b", "c", "d"} }, "waits: d is not responding"},
		{"a full disk delays nobody else", func(w *voterWorld) {
			w.Want = []ft.HostID{"a", "d", "e"}
			w.alive("d", "e")
			w.Cannot = map[ft.HostID]ft.Reason{"d": ft.Verbatim("its disk is full")}
		}, "+e, votes e, -b, waits: d cannot vote yet: its disk is full"},
		{"an older agent is not a voter", func(w *voterWorld) {
			w.Want = []ft.HostID{"a", "b", "c", "d"}
			w.Hosts["d"] = ft.LedgerOf{}
		}, "waits: ftagent on d is older than 0.8, and cannot work with this version"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := withVoters(t, "a", "b", "c")
			tt.do(w)
			if got := w.run(); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestAVoterShutsDown(t *testing.T) {
	for _, tt := range []struct {
		name            string
		voters, leaving []ft.HostID
		want, back      string
	}{
		{"one of two", []ft.HostID{"a", "b"}, []ft.HostID{"b"}, "rests b", "votes b"},
		{"the leader", []ft.HostID{"a", "b"}, []ft.HostID{"a"}, "hands over, rests a", "votes a"},
		{"both", []ft.HostID{"a", "b"}, []ft.HostID{"a", "b"}, "", ""},
		{"one of three", []ft.HostID{"a", "b", "c"}, []ft.HostID{"b"}, "", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := withVoters(t, tt.voters...)
			for _, step := range []struct {
				leaving bool
				want    string
			}{{true, tt.want}, {false, tt.back}} {
				for _, h := range tt.leaving {
					of := w.Hosts[h]
					of.Leaving = step.leaving
					w.Hosts[h] = of
				}
				if w.story = nil; w.run() != step.want {
					t.Errorf("leaving %v: got %q, want %q", step.leaving, w.story, step.want)
				}
			}
		})
	}
}
