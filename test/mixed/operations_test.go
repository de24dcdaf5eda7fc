//go:build lab

package mixed

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// slowCopy is long enough for two changes of the leader.
const slowCopy = 12 * time.Second

// An operation passes to a leader of the other version during a copy, and then returns. Its ftctl watches it throughout.
func TestRunningOperationsAreHandedOver(t *testing.T) {
	for version, leaders := range map[string][]string{older: {"c", "a", "c"}, today: {"a", "c", "a"}} {
		t.Run(version, func(t *testing.T) {
			s := newSite(t, version)
			s.use(route{version, "e", leaders[0]})
			s.must(version, "unprotect", "db", "--yes")
			handOver := func(args ...string) overview.GuestStatus {
				t.Helper()
				s.handOver(version, leaders[1:], args...)
				return s.guest("web")
			}

			home := spareHost(s.guest("web"))
			if web := handOver("switch", "web", "--to", string(home)); web.Host != home {
				t.Fatalf("after the switch to %s, web is on %s", home, web.Host)
			}
			if web := handOver("drain", string(home), "--primaries"); web.Host == home || web.Replica == home {
				t.Fatalf("after the drain of %s, web is on %s and %s", home, web.Host, web.Replica)
			}
			s.must(version, "drain", "--abort", string(home))
			if web := handOver("failback", "web"); web.Host != home {
				t.Fatalf("after the failback to %s, web is on %s", home, web.Host)
			}
			handOver("protect", "db", "--kind", "mirror")
			s.awaitProtected()
		})
	}
}

// spareHost returns the host of the site that has no copy of a guest.
func spareHost(g overview.GuestStatus) ft.HostID {
	for _, h := range siteHosts {
		if host := ft.HostID("host-" + h); host != g.Host && host != g.Replica {
			return host
		}
	}
	return ""
}

// handOver runs a command, and lets each of the leaders take its operation over during the first copy. The operation must succeed.
func (s site) handOver(version string, leaders []string, args ...string) {
	s.t.Helper()
	s.log(strings.Join(args, " "))
	ended := s.beginCopy(version, args...)
	id := s.lastOperation().ID
	for _, h := range leaders {
		s.lead(h)
		if got := s.lastOperation(); got.ID != id || !got.Ended.IsZero() {
			s.t.Fatalf("host-%s has %+v, want the running operation %s", h, got, id)
		}
		s.log("host-" + h + " has the operation")
	}
	s.tell("slow 0s")
	s.awaitSuccess(ended)
	if got := s.lastOperation(); got.ID != id || got.State != wire.OperationDone {
		s.t.Fatalf("got %+v, want operation %s to be done", got, id)
	}
}

// beginCopy makes copies slow, and runs a command until its plan has begun one.
func (s site) beginCopy(version string, args ...string) <-chan ending {
	s.t.Helper()
	s.tell(fmt.Sprint("slow ", slowCopy))
	ended := s.begin(program(s.t, version, "ftctl"), append(args, "--yes", "--socket", s.socket(s.contact))...)
	s.until("a copy begins", func() bool {
		if len(ended) > 0 {
			s.t.Fatalf("%s has ended before a copy: %+v", args, <-ended)
		}
		run := s.status().Run
		return run != nil && run.Running > 0
	})
	return ended
}

// ending is the result of a program.
type ending struct {
	out string
	err error
}

// begin starts a program. The channel gets one value.
func (s site) begin(name string, args ...string) <-chan ending {
	ended := make(chan ending, 1)
	go func() {
		out, err := command(s.t, s.dir, name, args...)
		ended <- ending{out, err}
	}()
	return ended
}

// awaitSuccess waits until a program has ended without an error.
func (s site) awaitSuccess(ended <-chan ending) {
	s.t.Helper()
	s.until("the command ends", func() bool { return len(ended) > 0 })
	end := <-ended
	s.log(end.out)
	if end.err != nil {
		s.t.Fatalf("%v\n%s", end.err, s.ends())
	}
}

// lastOperation returns the operation that the leader has accepted last.
func (s site) lastOperation() wire.OperationStatus {
	s.t.Helper()
	var list wire.OperationList
	if err := json.Unmarshal([]byte(s.must(today, "operations", "-o", "json")), &list); err != nil {
		s.t.Fatal(err)
	}
	return slices.MaxFunc(list.Operations, func(a, b wire.OperationStatus) int { return a.Started.Compare(b.Started) })
}

// The previous release does not know the operations of a rebalance and of a shutdown. If it inherits one, the client takes the
// remaining steps.
func TestAnOlderLeaderInheritsAnUnknownOperation(t *testing.T) {
	s := newSite(t, today)
	s.use(route{today, "a", "a"})
	emptied := s.awaitProtected().Replica
	ended := s.beginCopy(today, "rebalance", "--drain", string(emptied))
	s.lead("c")
	s.tell("slow 0s")
	s.awaitSuccess(ended)
	s.wantUnknownAction()
	web := s.awaitProtected()
	if web.Replica == emptied {
		t.Errorf("the replica of web is still on %s", emptied)
	}

	s.lead("a")
	s.tell("slow 1m") // The copy of a guest's memory then takes three seconds.
	file := s.configFile(strings.TrimPrefix(string(web.Host), "host-"))
	ended = s.begin(program(t, today, "ftagent"), "prepare-shutdown", "--config", file)
	s.until("the shutdown is an operation", func() bool { return s.lastOperation().Ended.IsZero() })
	s.lead("c")
	s.awaitSuccess(ended)
	s.wantUnknownAction()
	for _, name := range []string{"web", "db"} {
		s.until(name+" has left "+string(web.Host), func() bool {
			g := s.guest(name)
			return g.State == overview.ServiceRunning && g.Host != web.Host
		})
	}
}

// wantUnknownAction checks that the last operation has ended because the leader did not know its action.
func (s site) wantUnknownAction() {
	s.t.Helper()
	if got := s.lastOperation(); got.Error == nil || !wire.IsUnknownAction(got.Error) {
		s.t.Errorf("got %+v, want an operation that the leader did not know", got)
	}
}

// ftctl of each version has a leader of the other version reach the goals that TestCommandsDuringAnUpgrade leaves out.
func TestGoalsWithALeaderOfTheOtherVersion(t *testing.T) {
	for _, r := range []route{{today, "a", "c"}, {older, "e", "a"}} {
		t.Run(r.ftctl, func(t *testing.T) {
			s := newSite(t, r.ftctl)
			s.use(r)
			run := func(args ...string) overview.GuestStatus {
				t.Helper()
				s.tryAndRun(r.ftctl, args...)
				return s.awaitProtected()
			}

			emptied := s.awaitProtected().Replica
			if web := run("rebalance", "--drain", string(emptied)); web.Replica == emptied {
				t.Errorf("after the rebalance, the replica of web is still on %s", emptied)
			}
			if web := run("switch", "web", "--to", string(emptied)); web.Host != emptied {
				t.Errorf("after the switch to %s, web is on %s", emptied, web.Host)
			}
			run("verify", "web")
			run("resize", "web", "vda", "+1GiB")
			s.write("cluster.yaml", s.must(r.ftctl, "export"))
			s.tryAndRun(r.ftctl, "unprotect", "db")
			s.until("db is unprotected", func() bool { return s.guest("db").Pair == "" })
			run("apply", "-f", "cluster.yaml")
			s.tryAndRun(r.ftctl, "unprotect", "--all")
			run("protect", "web", "db", "--kind", "mirror")
		})
	}
}

// tryAndRun runs a command after its dry run, which must not store an operation.
func (s site) tryAndRun(version string, args ...string) {
	s.t.Helper()
	s.log(strings.Join(args, " "))
	before := s.lastOperation().ID
	s.must(version, append(args, "--dry-run")...)
	if got := s.lastOperation(); got.ID != before {
		s.t.Errorf("the dry run of %s has stored %+v", args, got)
	}
	s.must(version, append(args, "--yes")...)
}
