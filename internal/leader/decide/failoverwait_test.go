package decide

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
)

// If a host's agent is dead, its guests run until the watchdog resets the host. Nobody takes over
// before that, according to the host's last report.
func TestFailoverWaitsForTheWatchdog(t *testing.T) {
	for name, tt := range map[string]struct {
		become func(*world)
		after  time.Duration
	}{
		"none is armed":        {func(*world) {}, 20 * time.Second},
		"one is":               {func(w *world) { w.hosts["host-e"].reset = 25 * time.Second }, 30 * time.Second},
		"it resets very soon":  {func(w *world) { w.hosts["host-e"].reset = 8 * time.Second }, 20 * time.Second},
		"it was disarmed":      {func(w *world) { w.hosts["host-e"].reset = time.Hour; w.want(); w.hosts["host-e"].reset = 0 }, 20 * time.Second},
		"that of other hosts":  {func(w *world) { w.hosts["host-d"].reset, w.with.Failover.ResetAfter = time.Hour, time.Hour }, 20 * time.Second},
		"the host never spoke": {func(w *world) { w.with.Failover.ResetAfter, w.hosts["host-e"].mute = 25*time.Second, true }, 30 * time.Second},
		"only others heard it": {func(w *world) { w.hosts["host-e"].reset, w.hosts["host-e"].mute = 35*time.Second, true }, 40 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			w := webWorld(t, leader.FailoverAuto)
			tt.become(w)
			w.want()
			w.dies("host-e")
			w.after(tt.after - time.Second)
			w.want()
			w.after(time.Second)
			w.want(begins)
		})
	}
	w := webWorld(t, leader.FailoverConfirm)
	w.hosts["host-e"].reset = 25 * time.Second
	w.want()
	w.dies("host-e")
	w.after(29 * time.Second)
	w.want()
	if v := w.view(); !strings.Contains(assess.Judge(w.now, w.state, &v, "web").WhyUnsafe().String(), "the guest may still be running there; try again in 1s") {
		t.Errorf("%+v: want it refused even with --force", assess.Judge(w.now, w.state, &v, "web"))
	}
	w = webWorld(t, leader.FailoverAuto)
	w.bind(3)
	w.hosts["host-e"].reset = time.Hour
	w.want()
	w.dies("host-e")
	w.want(begins) // a bound primary serves nobody without its secondary
}
