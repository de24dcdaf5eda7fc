package agent

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
)

// This file accompanies a shutdown of this host from its announcement (shutdown.go) until systemd stops the agent.

const (
	// shutdownDurationMin is how long an announced shutdown lasts even if systemd is not shutting the host down. An administrator
	// can therefore run ftagent prepare-shutdown some minutes in advance.
	shutdownDurationMin = 15 * time.Minute
	// shutdownCheckInterval is how often the agent checks the progress of a shutdown.
	shutdownCheckInterval = 2 * time.Second
)

// Systemd tells the agent how far a shutdown of its host has progressed.
type Systemd interface {
	// IsStopping reports whether systemd is shutting the host down. It returns an error if systemd does not answer.
	IsStopping(ctx context.Context) (bool, error)
	// GuestsToShutDown returns the UUIDs of the guests that libvirt-guests.service is going to shut down. It returns none unless
	// that service has begun to stop since the given time.
	GuestsToShutDown(since time.Time) []string
}

// followShutdown runs until ctx ends. While this host is shutting down, it asks the guests to shut down when their time has come,
// and ends the state of the shutdown if that was cancelled.
func (a *Agent) followShutdown(ctx context.Context) error {
	asked := map[string]bool{}
	for shutdown := a.AwaitShutdown(ctx); shutdown != nil; shutdown = a.AwaitShutdown(ctx) {
		a.askGuestsToShutDown(ctx, shutdown, asked)
		if a.isCancelled(ctx, shutdown) && a.CancelShutdown(shutdown) {
			a.log.Warn().Msg("the shutdown of this host was cancelled")
			a.reportSoon.kick()
			clear(asked)
		}
		_ = clock.Sleep(ctx, shutdownCheckInterval) // AwaitShutdown notices the end of ctx.
	}
	return nil
}

// isCancelled reports whether the host is known not to be shutting down. If systemd does not answer, the shutdown continues.
// Ending it too early would make the guests that it has stopped count as stopped on purpose.
func (a *Agent) isCancelled(ctx context.Context, shutdown *membership.Shutdown) bool {
	if time.Since(shutdown.AnnouncedAt) < shutdownDurationMin {
		return false
	}
	if a.o.Systemd == nil {
		return true
	}
	isStopping, err := a.o.Systemd.IsStopping(ctx)
	if err != nil {
		a.log.Debug().Err(err).Msg("systemd did not say whether this host is still shutting down")
		return false
	}
	return !isStopping
}

// askGuestsToShutDown asks all guests that libvirt-guests is going to shut down to do so now, and adds their UUIDs to asked. That
// service asks one guest at a time, and waits five minutes for each that ignores the request. systemd kills all remaining guests
// after half an hour, and the battery of a UPS may be empty sooner.
func (a *Agent) askGuestsToShutDown(ctx context.Context, shutdown *membership.Shutdown, asked map[string]bool) {
	if a.o.Systemd == nil || !a.guests.protection.Protects() {
		return
	}
	due := slices.DeleteFunc(a.o.Systemd.GuestsToShutDown(shutdown.BeganAt), func(uuid string) bool { return asked[uuid] })
	if len(due) == 0 {
		return
	}
	guests, err := a.o.Hypervisor.Guests(ctx)
	if err != nil {
		a.log.Warn().Err(err).Msg("the guests have not been asked to shut down yet")
		return
	}
	for _, uuid := range due {
		asked[uuid] = true
	}
	guests = slices.DeleteFunc(guests, func(g ft.Guest) bool {
		return !slices.Contains(due, g.UUID) || g.State != ft.GuestRunning || g.IsReplica()
	})
	membership.AskEach(guests, func(g *ft.Guest) {
		if err := a.guests.protection.AskToShutDown(ctx, g.UUID); err != nil {
			a.log.Warn().Err(err).Str("guest", g.Name).Msg("the guest was not asked to shut down; libvirt-guests will ask it later")
		}
	})
}
