package power_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/operationtest"
	"ftagent/internal/operation/power"
)

func (h *hosts) goal(do wire.PowerAction, names ...string) *power.Power {
	return &power.Power{Scope: h.scope(names...), Do: do, Several: len(names) > 1, Wait: power.StartTimeout}
}

func wantResult(t *testing.T, result wire.OperationStatus, guest, want string) {
	t.Helper()
	if got := operationtest.ResultFor(result, guest); !strings.Contains(got, want) {
		t.Errorf("the result for %s is %q, want %q", guest, got, want)
	}
}

// Each guest has a true result of its own, whatever happens to the operation.
func TestDisturbedStartsAndStops(t *testing.T) {
	tests := []struct {
		do       wire.PowerAction
		from, to overview.Service
		guests   []string
	}{
		{wire.PowerStart, overview.ServiceOff, overview.ServiceRunning, []string{"web"}},
		{wire.PowerStart, overview.ServiceOff, overview.ServiceRunning, []string{"db", "mail", "web"}},
		{wire.PowerShutdown, overview.ServiceRunning, overview.ServiceOff, []string{"web"}},
		{wire.PowerShutdown, overview.ServiceRunning, overview.ServiceOff, []string{"db", "mail", "web"}},
	}
	for _, test := range tests {
		t.Run(fmt.Sprint(test.do, test.guests), func(t *testing.T) {
			operationtest.Disturb(t, operationtest.Case{
				Setup: func() (*operationtest.Leader, operation.Goal) {
					h := newHosts(test.from, test.guests...)
					h.show(startAfter(map[string]string{"web": "db"}))
					return h.l, h.goal(test.do, test.guests...)
				},
				IsReached: func(l *operationtest.Leader) bool {
					return !slices.ContainsFunc(l.Guests, func(g *operationtest.Guest) bool { return g.State != test.to })
				},
				Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
					for _, g := range l.Guests {
						wantResult(t, result, g.Name, map[overview.Service]string{overview.ServiceOff: " off on host-a", overview.ServiceRunning: " run"}[g.State])
					}
				},
			})
		})
	}
}

func TestADisturbedRebootIsNeverRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosts(overview.ServiceRunning, "web")
		o := operationtest.Submit(t, h.l, h.goal(wire.PowerReboot, "web"))
		time.Sleep(rebootTakes / 2)
		o.ChangeLeader()
		wantResult(t, o.AwaitEnd(), "web", "it is not known whether it was asked to reboot")
		h.refusals["web"] = []error{&ft.Fault{Code: ft.FaultUnavailable, Text: "no answer"}}
		wantResult(t, operationtest.Submit(t, h.l, h.goal(wire.PowerReboot, "web")).AwaitEnd(), "web", "no answer")
		if got := h.count("reboot of web"); got != 1 {
			t.Errorf("web was rebooted %d times", got)
		}
	})
}

func TestANewLeaderSendsARebootThatWasOnlyRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosts(overview.ServiceRunning, "web")
		h.refusals["web"] = []error{&ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseCatchingUp, Text: "not yet"}}
		o := operationtest.Submit(t, h.l, h.goal(wire.PowerReboot, "web"))
		synctest.Wait()
		o.ChangeLeader()
		if result := o.AwaitEnd(); result.State != wire.OperationDone || h.count("reboot of web") != 1 {
			t.Errorf("got %s after %d reboots", operation.JSON(result), h.count("reboot of web"))
		}
	})
}

func TestTheResultOfARequest(t *testing.T) {
	catchingUp := &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseCatchingUp, Text: "not yet"}
	tests := []struct {
		name     string
		do       wire.PowerAction
		from     overview.Service
		refusal  error
		isDeaf   bool
		describe func(*overview.GuestStatus, *overview.PairStatus) // It applies from the request on.
		want     string
		atLeast  time.Duration
	}{
		{name: "a refusal that passes", do: wire.PowerShutdown, from: overview.ServiceRunning, refusal: catchingUp, want: "web is off on host-a"},
		{name: "a refused reboot", do: wire.PowerReboot, from: overview.ServiceRunning, refusal: catchingUp, want: "web was asked to reboot"},
		{name: "an ignored shutdown", do: wire.PowerShutdown, from: overview.ServiceRunning, isDeaf: true, want: "web is still running on host-a after 3m0s"},
		{name: "a start that was undone", do: wire.PowerStart, from: overview.ServiceOff, isDeaf: true, want: "web was stopped again"},
		{
			name: "a replica takes over", do: wire.PowerStart, from: overview.ServiceOff, want: "web runs on host-b",
			refusal: &ft.Fault{Code: ft.FaultFailed, Cause: ft.CauseCannotStart},
			describe: func(g *overview.GuestStatus, _ *overview.PairStatus) {
				g.Host, g.State = "host-b", overview.ServiceRunning
			},
		},
		{
			name: "no host starts it", do: wire.PowerStart, from: overview.ServiceOff, isDeaf: true, want: "web is not running, because its disk is missing",
			describe: func(g *overview.GuestStatus, _ *overview.PairStatus) {
				g.StartError, g.Reason = "no disk", "its disk is missing"
			},
		},
		{
			name: "it waits for its replicas", do: wire.PowerStart, from: overview.ServiceOff, want: "web runs on host-a", atLeast: 2 * time.Minute,
			describe: func(_ *overview.GuestStatus, p *overview.PairStatus) { p.Protection.State = ft.ProtectionUnknown },
		},
		{
			name: "it is unprotected", do: wire.PowerShutdown, from: overview.ServiceRunning, isDeaf: true, want: "web was unprotected or deleted",
			describe: func(g *overview.GuestStatus, p *overview.PairStatus) { g.Pair, p.Name = "", "other" },
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, began := newHosts(test.from, "web"), time.Now()
				h.deaf["web"] = test.isDeaf
				if test.refusal != nil {
					h.refusals["web"] = []error{test.refusal}
				}
				o := operationtest.Submit(t, h.l, h.goal(test.do, "web"))
				synctest.Wait()
				h.show(test.describe)
				wantResult(t, o.AwaitEnd(), "web", test.want)
				if took := time.Since(began); took < test.atLeast {
					t.Errorf("the operation has ended after %v", took)
				}
			})
		})
	}
}

func TestGuestsStopSideBySideAndFailAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, began := newHosts(overview.ServiceRunning, "db", "mail", "web"), time.Now()
		h.refusals["db"] = []error{&ft.Fault{Code: ft.FaultRefused, Text: "db is being rolled back"}}
		h.refusals["mail"] = []error{&ft.Fault{Code: ft.FaultUnavailable, Text: "no leader"}}
		result := operationtest.Submit(t, h.l, h.goal(wire.PowerShutdown, "db", "mail", "web")).AwaitEnd()
		wantResult(t, result, "db", "is being rolled back")
		wantResult(t, result, "mail", "mail is off")
		wantResult(t, result, "web", "web is off")
		if took := time.Since(began); took >= 2*operationtest.WorkTime || result.Error.Text != "not shut down: db" {
			t.Errorf("got %v after %v", result.Error, took)
		}
	})
}

func TestAPowerOffTakesOverFromAnIgnoredShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, began := newHosts(overview.ServiceRunning, "web"), time.Now()
		h.deaf["web"] = true
		shutdown := operationtest.Submit(t, h.l, h.goal(wire.PowerShutdown, "web"))
		synctest.Wait()
		h.deaf["web"] = false
		wantResult(t, operationtest.Submit(t, h.l, h.goal(wire.PowerDestroy, "web")).AwaitEnd(), "web", "web is off")
		if took := time.Since(began); took >= 2*operationtest.WorkTime || shutdown.AwaitEnd().State != wire.OperationCancelled {
			t.Errorf("the shutdown is %s after %v", shutdown.Status().State, took)
		}
	})
}

func TestANewLeaderLeavesAFinishedGuestAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosts(overview.ServiceRunning, "db", "web")
		h.show(startAfter(map[string]string{"web": "db"}))
		h.deaf["db"] = true
		o := operationtest.Submit(t, h.l, h.goal(wire.PowerShutdown, "web", "db"))
		time.Sleep(2 * operationtest.WorkTime)
		operationtest.Submit(t, h.l, h.goal(wire.PowerStart, "web")).AwaitEnd()
		o.ChangeLeader()
		o.AwaitEnd()
		if got := h.count("shutdown of web"); got != 1 {
			t.Errorf("web was shut down %d times", got)
		}
	})
}

func TestAGuestThatANewerRequestHasTakenIsLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosts(overview.ServiceRunning, "db", "web")
		h.show(startAfter(map[string]string{"web": "db"}))
		o := operationtest.Submit(t, h.l, h.goal(wire.PowerShutdown, "web", "db"))
		synctest.Wait()
		operationtest.Submit(t, h.l, h.goal(wire.PowerStart, "db"))
		wantResult(t, o.AwaitEnd(), "db", "left alone")
		if h.count("shutdown of db") > 0 {
			t.Error("db was shut down")
		}
	})
}

// The goal starts mail and web. The test changes the status of one guest, and sees whether web has to wait.
func TestWhatDelaysAStart(t *testing.T) {
	tests := []struct {
		name, guest string
		change      func(*overview.GuestStatus)
	}{
		{"its predecessor is booting", "db", func(g *overview.GuestStatus) { g.Booting = true }},
		{"its predecessor is expected", "db", func(g *overview.GuestStatus) { g.Expected = true }},
		{"it is still shutting down", "web", func(g *overview.GuestStatus) { g.StoppedWithAll, g.State = true, overview.ServiceRunning }},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, order := newHosts(overview.ServiceOff, "db", "mail", "web"), startAfter(map[string]string{"web": "db"})
				h.show(func(g *overview.GuestStatus, p *overview.PairStatus) {
					if order(g, p); g.Name == test.guest {
						test.change(g)
					}
				})
				goal := h.goal(wire.PowerStart, "mail", "web")
				goal.All = true
				o := operationtest.Submit(t, h.l, goal)
				time.Sleep(30 * time.Second)
				if h.count("start of web") != 0 || h.count("start of mail") != 1 {
					t.Errorf("web must wait, and mail must not: %s", operation.JSON(o.Status()))
				}
				h.show(order)
				wantResult(t, o.AwaitEnd(), "web", "web runs on host-a")
			})
		})
	}
}

func TestAStartWaitsOnlyUntilTheAfterTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosts(overview.ServiceOff, "db", "mail", "web")
		h.show(func(g *overview.GuestStatus, p *overview.PairStatus) {
			startAfter(map[string]string{"web": "db"})(g, p)
			g.Expected = g.Name == "db"
		})
		wantResult(t, operationtest.Submit(t, h.l, h.goal(wire.PowerStart, "mail", "web")).AwaitEnd(), "web", "web runs on host-a")
	})
}

func TestAStartOnALostHostIsAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosts(overview.ServiceDown, "web")
		goal := h.goal(wire.PowerStart, "web")
		if _, err := operationtest.TrySubmit(t, h.l, goal); ft.CauseOf(err) != ft.CauseNoPrimaryHost {
			t.Errorf("got %v, want a refusal", err)
		}
		goal.FailsOverFrom = "host-a"
		wantResult(t, operationtest.Submit(t, h.l, goal).AwaitEnd(), "web", "web is running on host-b")
	})
}
