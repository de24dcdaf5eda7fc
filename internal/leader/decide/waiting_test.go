package decide

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// If a host was lost, the status says what the leader is waiting for, and until when.
func TestWhatIsWaitedFor(t *testing.T) {
	for _, tt := range []struct {
		name string
		set  func(*world)
		then func(*world) // applied 12 s after the loss, at midnight
		want string       // 12 s after the loss; empty: nothing
	}{
		{
			name: "clocks alone", want: "host-e is lost, and its guests are waiting: its agent will have paused them by 00:00:20 UTC, if it is still running; then other hosts will start web",
		},
		{
			name: "an operator", set: func(w *world) { w.with.Failover.Mode = leader.FailoverConfirm },
			want: "host-e is lost, and its guests are waiting: its agent will have paused them by 00:00:20 UTC, if it is still running; then ftctl failover can start web elsewhere",
		},
		{name: "nobody decides", set: func(w *world) { w.with.Failover.Mode = leader.FailoverOff }},
		{name: "a bound pair waits for nothing", set: func(w *world) { w.bind(3) }},
		{
			name: "a watchdog, and a fence device", set: func(w *world) {
				w.hosts["host-e"].reset = 25 * time.Second
				w.with.Failover.HasFence = func(ft.HostID) bool { return true }
			},
			want: "host-e is lost, and its guests are waiting: fencing has been in progress since 00:00:12 UTC; its watchdog will have reset it by 00:00:30 UTC; then other hosts will start web",
		},
		{
			name: "a device that does not answer", set: func(w *world) {
				w.hosts["host-e"].reset = 25 * time.Second
				w.with.Failover.HasFence = func(ft.HostID) bool { return true }
			},
			then: func(w *world) { w.failsOff(1); w.step() },
			want: "host-e is lost, and its guests are waiting: no fence device has been able to switch it off since 00:00:12 UTC (no answer); its watchdog will have reset it by 00:00:30 UTC; then other hosts will start web",
		},
		{
			name: "a whole rack", set: func(w *world) {
				w.with.Failover.HasFence = func(ft.HostID) bool { return true }
				w.lose("host-f")
			},
			want: "host-e is lost, and its guests are waiting: it is not switched off, because many hosts were lost at once: 2 of 6 hosts lost in 1s (rack fd3); its agent will have paused them by 00:00:20 UTC, if it is still running; then other hosts will start web",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := webWorld(t, leader.FailoverAuto)
			if tt.set != nil {
				tt.set(w)
			}
			w.step()
			w.dies("host-e")
			w.step()
			w.after(12 * time.Second)
			w.step()
			if tt.then != nil {
				tt.then(w)
			}
			w.step()
			got := ""
			for _, x := range w.state.Waiting {
				got += x.Text.String()
			}
			if got != tt.want {
				t.Errorf("%s\nwant %s", got, tt.want)
			}
			w.after(time.Hour)
			if w.step(); len(w.state.Waiting) > 0 && tt.then == nil {
				t.Errorf("an hour later: %+v", w.state.Waiting)
			}
		})
	}
}

// Before an operator confirms a failover, the status says what to check first, unless the primary is
// certainly off.
func TestWhatToLookAt(t *testing.T) {
	for name, tt := range map[string]struct {
		set  func(*world)
		look bool
	}{
		"an agent that may be dead": {func(*world) {}, true},
		"the host was switched off": {func(w *world) { w.off(reportedVersion) }, false},
		"its watchdog is armed":     {func(w *world) { w.hosts["host-e"].reset = time.Second }, false},
		"it is bound":               {func(w *world) { w.bind(3) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := webWorld(t, leader.FailoverConfirm)
			tt.set(w)
			w.step()
			w.dies("host-e")
			w.after(time.Minute)
			w.step()
			if p := w.state.Offers; len(p) != 1 || strings.HasPrefix(p[0].CheckAdvice.String(), "web may still be running on host-e. First check whether host-e has power") != tt.look {
				t.Errorf("%+v", p)
			}
		})
	}
}
