package host

import (
	"context"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/lease"
	"ftagent/internal/host/worker"
)

// pingEvery is the interval at which each guest agent is pinged.
const pingEvery = 5 * time.Second

// silentGuests resets mirrored guests whose guest agents have stopped responding (the setting protect.reset_after). It acts
// only while the agent's channel is open, as it stays when a guest hangs. A guest that has no agent, has stopped its agent or
// is still booting has a closed channel, and is never reset.
type silentGuests struct {
	guestAgents
	resetAfter time.Duration // how long a guest agent may fail to respond
	workers    *worker.Pool
	host       interface {
		WithHealth(ft.Guest) ft.Guest
		mayReset(context.Context, ft.Guest) bool
		isFreezing(uuid string) bool
	}
	log zerolog.Logger
}

// guestAgents is implemented by a libvirt client that can ping guest agents and reset guests.
type guestAgents interface {
	PingGuestAgent(ctx context.Context, uuid string) (answers bool, err error)
	Reset(ctx context.Context, uuid string) error
}

// silence holds the times of the first and the latest ping in a series of unanswered pings. firstAt is zero if there is no such
// series.
type silence struct{ firstAt, lastAt time.Time }

// silentGuests returns the worker routine that resets unresponsive guests. It returns nil if protect.reset_after is not set, or
// if the libvirt client cannot reach guest agents.
func (h *Host) silentGuests() []worker.Routine {
	libvirt, ok := h.o.Libvirt.(guestAgents)
	if !ok || h.o.Settings.ResetAfter == 0 {
		return nil
	}
	s := silentGuests{guestAgents: libvirt, resetAfter: h.o.Settings.ResetAfter, workers: h.workers, host: h, log: h.log("protect")}
	return []worker.Routine{{Name: "guest agent", Wanted: lease.Needed, Do: s.check}}
}

// mayReset reports whether the leader confirms that automatic recovery is on: failover.mode is auto, and the cluster is not paused.
func (h *Host) mayReset(ctx context.Context, g ft.Guest) bool {
	answer, err := h.askAbout(ctx, ft.LeaseHolder{Pair: g.Pair.Name, UUID: g.UUID, Host: h.o.Name, Generation: g.Pair.Replication.Generation})
	return err == nil && answer.Automatic
}

// isFreezing reports whether ftagent is freezing or thawing a guest, whose agent answers nothing while it runs the guest's hooks. It
// returns false for a guest that stays frozen, which only a reset helps.
func (h *Host) isFreezing(uuid string) bool {
	return h.freezer.MayBeFrozen(uuid) && !h.freezer.StaysFrozen(uuid)
}

// check pings the agent of one guest, and resets the guest if its agent has not responded for s.resetAfter. It returns the
// delay until the next ping.
func (s silentGuests) check(ctx context.Context, g ft.Guest) time.Duration {
	unanswered, began := worker.Recall[silence](s.workers, g.UUID), clock.Now(ctx)
	switch {
	case !s.failsPing(ctx, g):
		unanswered.firstAt = time.Time{}
	// Start again after a gap, such as a libvirt outage, in which no ping was sent.
	case unanswered.firstAt.IsZero() || began.Sub(unanswered.lastAt) > 2*pingEvery:
		unanswered.firstAt = began
	case began.Sub(unanswered.firstAt) >= s.resetAfter && s.host.mayReset(ctx, g):
		message := "its guest agent does not answer: resetting the guest"
		err := s.Reset(ctx, g.UUID)
		if err != nil {
			message = "its guest agent does not answer, and the guest could not be reset"
		}
		s.log.Error().Err(err).Str("guest", g.Name).Dur("silent_ms", began.Sub(unanswered.firstAt)).Msg(message)
		unanswered.firstAt = time.Time{}
	}
	worker.Remember(s.workers, g.UUID, silence{firstAt: unanswered.firstAt, lastAt: clock.Now(ctx)})
	return pingEvery
}

// failsPing reports whether the guest's agent should respond to a ping and does not. An error from libvirt does not count.
func (s silentGuests) failsPing(ctx context.Context, g ft.Guest) bool {
	if !mustAnswer(s.host.WithHealth(g)) || s.host.isFreezing(g.UUID) {
		return false
	}
	answers, err := s.PingGuestAgent(ctx, g.UUID)
	return !answers && err == nil && !s.host.isFreezing(g.UUID) // A freeze may have begun in the meantime.
}

// mustAnswer reports whether g is a running mirrored guest whose agent should be able to respond. It returns false if ftagent
// knows a reason why the guest may be stalled, such as writes that are waiting for a replica.
func mustAnswer(g ft.Guest) bool {
	if !lease.Needed(g) || !g.Pair.Mechanism.Has(ft.DiskReplica) || !g.AgentConnected {
		return false
	}
	if g.State != ft.GuestRunning || g.Health == nil {
		return false
	}
	return g.Health.Protection != ft.ProtectionDegraded && !g.Health.RelayDown
}
