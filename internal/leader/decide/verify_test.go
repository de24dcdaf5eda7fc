package decide

import (
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/verify"
)

const week = 7 * 24 * time.Hour

// verifies makes the host of web report a verification; nil: it has forgotten all.
func (w *world) verifies(v *ft.Verification) {
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, func(g *ft.Guest) { g.Verification = v })
}

func (w *world) mirrors(name string, at, replica ft.HostID) {
	w.namedInstance(name, at, ft.RolePrimary, 3, withPeer(replica), viaRelay)
	w.namedInstance(name, replica, ft.RoleSecondary, 3, withPeer(at), viaRelay)
}

func TestVerificationsAreScheduled(t *testing.T) {
	w := requiredWorld(t)
	w.with.Verify.Every = week
	w.want("verify web at host-e")
	began := w.now
	w.want()

	w.mirrors("db", "host-b", "host-c")
	w.mirrors("mail", "host-a", "host-d")
	w.verifies(&ft.Verification{Began: began})
	w.after(time.Minute)
	w.want("verify mail at host-a") // host-b is reading the replica of web
	w.verifies(&ft.Verification{Began: began, Ended: w.now, Replica: "host-b"})
	w.want("verify db at host-b")

	w.verifies(nil)
	w.after(verifyRetryDelay)
	w.want("verify db at host-b", "verify mail at host-a") // these have not succeeded
	for _, h := range w.hosts {
		h.drop(uuidOf("db"))
		h.drop(uuidOf("mail"))
	}
	w.after(week - 2*verifyRetryDelay)
	w.want()
	w.after(verifyRetryDelay)
	w.want("verify web at host-e")
}

// Otherwise the guests on its two hosts could take turns for ever, so that one of these hosts is always busy.
func TestTheOldestVerificationKeepsItsIdleHost(t *testing.T) {
	w := requiredWorld(t)
	w.with.Verify.Every = week
	w.want("verify web at host-e")
	began := w.now
	w.verifies(&ft.Verification{Began: began})
	w.mirrors("db", "host-b", "host-c")
	w.mirrors("mail", "host-c", "host-d")
	w.after(time.Minute)
	w.want()
	w.verifies(&ft.Verification{Began: began, Ended: w.now, Replica: "host-b"})
	w.want("verify db at host-b")
}

func TestAGuestThatIsOffIsVerifiedOnSchedule(t *testing.T) {
	w := requiredWorld(t)
	off := func(v *ft.Verification) {
		w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, stoppedAs(ft.StopShutOff), func(g *ft.Guest) {
			g.Off, g.Verification = &ft.OffGuest{Updated: true}, v
		})
	}
	off(nil)
	w.want()
	w.with.Verify.Every = week
	w.want("verify web at host-e")
	off(&ft.Verification{Began: w.now, Replica: "host-b"})
	w.mirrors("db", "host-b", "host-c")
	w.after(time.Minute)
	w.want()
	if v := w.view(); !v.ProtectedPair("web").Protection.Verifying.Running() {
		t.Error("the status does not show the verification")
	}
	w.hosts["host-b"].drop(uuidOf("web"))
	w.after(time.Minute)
	v := w.view()
	if _, refusal := verify.Now(w.now, &v, wire.VerifyRequest{Pair: "web"}, func(string) bool { return false }); refusal == nil || refusal.Code != ft.RefusedNotSecondary {
		t.Errorf("without a replica: got %v", refusal)
	}
}

func TestAReplicaOnAnotherHostIsDueAtOnce(t *testing.T) {
	w := requiredWorld(t)
	w.with.Verify.Every = week
	w.verifies(&ft.Verification{Began: w.now, Ended: w.now, Replica: "host-d"})
	w.want("verify web at host-e")
}

func TestTheScheduleLeavesADifferenceToTheOperator(t *testing.T) {
	w := requiredWorld(t)
	w.with.Verify.Every = week
	w.verifies(&ft.Verification{Began: w.now, Ended: w.now, Replica: "host-d", DifferentBytes: 512, Error: "it gave way"})
	w.want()
	w.after(verifyRetryDelay)
	w.want()
	w.after(week)
	w.want("verify web at host-e")
}

func TestNoVerificationIsScheduled(t *testing.T) {
	for name, prevent := range map[string]func(*world){
		"without a schedule": func(w *world) { w.with.Verify.Every = 0 },
		"outside its window": func(w *world) {
			never, _ := ft.ParseWindow("* * 31 2 *")
			w.with.Verify.Windows = []ft.Window{never}
		},
		"during a pause": func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryPause}) },
		"without the relay": func(w *world) {
			w.verifies(nil)
			w.hosts["host-e"].guests[len(w.hosts["host-e"].guests)-1].Pair.Replication.ReplicaRequired = false
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := requiredWorld(t)
			w.with.Verify.Every = week
			prevent(w)
			w.want()
		})
	}
}

func TestADifferenceIsAnAlarmUntilAVerificationFindsNone(t *testing.T) {
	w := requiredWorld(t)
	at := func(minutes time.Duration) time.Time { return w.now.Add(minutes * time.Minute) }
	for _, step := range []struct {
		name     string
		reported *ft.Verification
		want     bool
	}{
		{"it runs", &ft.Verification{Began: at(1)}, false},
		{"it has found one", &ft.Verification{Began: at(1), DifferentBytes: 512}, true},
		{"the agent was restarted", nil, true},
		{"an older one is reported", &ft.Verification{Began: at(0), Ended: at(1)}, true},
		{"the next one ends early", &ft.Verification{Began: at(2), Ended: at(3), Error: "no luck"}, true},
		{"the next one is complete", &ft.Verification{Began: at(4), Ended: at(5)}, false},
		{"the agent was restarted again", nil, false},
	} {
		w.verifies(step.reported)
		w.want()
		if got := slices.ContainsFunc(w.view().Alarms, func(a ft.Alarm) bool { return a.Code == ft.AlarmDiffered }); got != step.want {
			t.Errorf("%s: got an alarm: %v, want %v", step.name, got, step.want)
		}
	}
	if got := w.state.Ledger.FailoverRecord("web").LastKnown.Differed; !got.Equal(at(1)) {
		t.Errorf("archives are told of a difference at %v, want %v", got, at(1))
	}
	v := w.view()
	if a, no := verify.Now(w.now, &v, wire.VerifyRequest{Pair: "web"}, func(string) bool { return false }); no != nil || !a.Order.Began.After(at(4)) {
		t.Errorf("got %+v, %v; want it to begin after the last, whose leader's clock was ahead", a, no)
	}
}

func TestAReplicaInNewImagesIsNotVerified(t *testing.T) {
	for name, tt := range map[string]struct {
		made      int
		different uint64
		want      []string
	}{
		"resynced":                     {made: 2},
		"made by a released agent":     {},
		"made anew":                    {made: 3, want: []string{"verify web at host-e"}},
		"made anew after a difference": {made: 3, different: 512},
	} {
		t.Run(name, func(t *testing.T) {
			w := requiredWorld(t)
			w.with.Verify.Every = week
			w.verifies(&ft.Verification{Began: w.now, Ended: w.now, Replica: "host-b", Generation: 2, DifferentBytes: tt.different})
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, func(g *ft.Guest) { g.Pair.Replication.ImagesCreatedFor = tt.made })
			w.want(tt.want...)
			status := overview.PairStatus{Protection: &w.view().Protected[0].Protection}
			if got, want := status.Verified() != nil, tt.want == nil; got != want {
				t.Errorf("the old result is shown: got %v, want %v", got, want)
			}
		})
	}
}
