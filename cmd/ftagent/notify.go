package main

import (
	"context"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/rs/zerolog"
)

// serving is the state that the service manager receives.
type serving interface {
	Ready() <-chan struct{}
	Alive() bool
	Summary() string
}

// statusEvery is how often the line in `systemctl status` is updated.
const statusEvery = 10 * time.Second

// notify tells systemd (sd_notify(3)) that the service is ready, its status and, as long as it makes progress, that it is
// alive. If that depended only on a timer, systemd's watchdog would never fire. Without systemd it does nothing. It
// returns when ctx ends, and says what happens afterwards.
func notify(ctx context.Context, a serving, afterwards string, log zerolog.Logger) {
	tell := func(state string) {
		if _, err := daemon.SdNotify(false, state); err != nil {
			log.Debug().Err(err).Msg("systemd not notified")
		}
	}
	select {
	case <-ctx.Done():
		return
	case <-a.Ready():
	}
	tell(daemon.SdNotifyReady + "\nSTATUS=" + a.Summary())
	every := statusEvery
	watchdog, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		log.Warn().Err(err).Msg("systemd's watchdog is not fed")
	}
	if watchdog > 0 {
		every = min(every, watchdog/3)
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			tell(daemon.SdNotifyStopping + "\nSTATUS=stopping; " + afterwards)
			return
		case <-tick.C:
		}
		state := "STATUS=" + a.Summary()
		if watchdog > 0 && a.Alive() {
			state += "\n" + daemon.SdNotifyWatchdog
		}
		tell(state)
	}
}
