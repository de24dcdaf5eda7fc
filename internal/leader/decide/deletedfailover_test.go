package decide

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/status"
)

// stalledFailover returns a world in which host-b was asked to start web, and has not done so.
func stalledFailover(t *testing.T) *world {
	t.Helper()
	w := webWorld(t, leader.FailoverAuto)
	w.dies("host-e")
	w.after(20 * time.Second)
	w.want(begins)
	w.want("promote web at host-b")
	w.putInstance("host-b", ft.RolePrimary, 3, func(g *ft.Guest) { g.State = ft.GuestShutOff })
	w.after(time.Minute)
	return w
}

// deletesWeb brings host-e back, where the owner deletes web.
func (w *world) deletesWeb() {
	home := w.hosts["host-e"]
	home.state, home.silent, home.gone = ft.StateAlive, false, []string{uuidOf("web")}
	home.drop(uuidOf("web"))
}

func (w *world) buildsAnotherWeb() {
	w.hosts["host-a"].guests = append(w.hosts["host-a"].guests, ft.Guest{UUID: uuidOf("another"), Name: "web", State: ft.GuestRunning})
}

// wantRevivedAlarm checks for an alarm with this text; empty: for none.
func (w *world) wantRevivedAlarm(text string) {
	w.t.Helper()
	v := w.view()
	var s overview.Status
	status.Publish(&s, w.now, leader.State{Ledger: w.ledger}, &v)
	alarms := s.Alarms
	if text == "" && alarms != nil || text != "" && (len(alarms) != 1 || !strings.Contains(alarms[0].Text, text)) {
		w.t.Errorf("got the alarms %+v, want %q", alarms, text)
	}
}

func TestTheFailoverOfADeletedGuestIsGivenUp(t *testing.T) {
	w := stalledFailover(t)
	w.deletesWeb()
	w.want()
	w.after(giveUpDelay)
	w.want("withdraw web at host-b")
	w.state.Replies = w.state.Replies.Refused(w.requestOf("web"), &ft.Refusal{Code: ft.RefusedWithdrawn})
	w.want("failover-result web host-e -> host-b failed")
	w.wantRevivedAlarm("")
}

func TestADeletedGuestThatItsTargetHasStartedRaisesAnAlarm(t *testing.T) {
	w := stalledFailover(t)
	w.deletesWeb()
	w.putInstance("host-b", ft.RolePrimary, 3)
	w.want("failover-result web host-e -> host-b done")
	w.wantRevivedAlarm("run on that host: virsh destroy web; virsh undefine web --keep-nvram")

	w.hosts["host-e"].gone = nil // after an hour
	w.wantRevivedAlarm("")
	w.buildsAnotherWeb()
	w.wantRevivedAlarm("another web is running on host-a")
	w.hosts["host-b"].drop(uuidOf("web"))
	w.wantRevivedAlarm("")
}

// An owner may remove the stale definition after a failover. The leader may also hear of an earlier deletion only then.
func TestADeletionAfterAFailoverRaisesAnAlarmOnlyBesideANamesake(t *testing.T) {
	w := stalledFailover(t)
	w.putInstance("host-b", ft.RolePrimary, 3)
	w.want("failover-result web host-e -> host-b done")
	w.buildsAnotherWeb()
	w.wantRevivedAlarm("")
	w.deletesWeb()
	w.wantRevivedAlarm("another web is running on host-a")
	w.hosts["host-a"].drop(uuidOf("another"))
	w.wantRevivedAlarm("")
}
