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

// pingEvery is how often the guest agents are asked.
const pingEvery = 5 * time.Second

// silentGuests resets the mirrored guests whose guest agents have stopped answering (protect.reset_after). A guest that hangs leaves
// its agent's channel open. One that has no agent, has stopped it, or has not booted that far does not, and is left alone.
type silentGuests struct {
	guestAgents
	after   time.Duration
	workers *worker.Pool
	host    interface {
		WithHealth(ft.Guest) ft.Guest
		mayReset(context.Context, ft.Guest) bool
	}
	log zerolog.Logger
}

// guestAgents is a libvirt whose guests can have agents.
type guestAgents interface {
	PingGuestAgent(ctx context.Context, uuid string) (answers bool, err error)
	Reset(ctx context.Context, uuid string) error
}

// silence is a series of pings without an answer.
type silence struct{ first, last time.Time }

// silentGuests returns that routine, if the setting asks for it.
func (h *Host) silentGuests() []worker.Routine {
	libvirt, can := h.o.Libvirt.(guestAgents)
	if !can || h.o.Settings.ResetAfter == 0 {
		return nil
	}
	s := silentGuests{guestAgents: libvirt, after: h.o.Settings.ResetAfter, workers: h.workers, host: h, log: h.log("protect")}
	return []worker.Routine{{Name: "guest agent", Wanted: lease.Needed, Do: s.look}}
}

func (h *Host) mayReset(ctx context.Context, g ft.Guest) bool {
	is, err := h.askAbout(ctx, ft.LeaseHolder{Pair: g.Pair.Name, UUID: g.UUID, Host: h.o.Name, Generation: g.Pair.Replication.Generation})
	return err == nil && is.Automatic
}

func (s silentGuests) look(ctx context.Context, g ft.Guest) time.Duration {
	is, began := worker.Recall[silence](s.workers, g.UUID), clock.Now(ctx)
	switch {
	case !s.silent(ctx, g):
		is.first = time.Time{}
	case is.first.IsZero() || began.Sub(is.last) > 2*pingEvery: // while libvirt was away, nobody has asked
		is.first = began
	case began.Sub(is.first) >= s.after && s.host.mayReset(ctx, g):
		what := "its guest agent does not answer: the guest is reset"
		err := s.Reset(ctx, g.UUID)
		if err != nil {
			what = "its guest agent does not answer, and the guest could not be reset"
		}
		s.log.Error().Err(err).Str("guest", g.Name).Dur("silent_ms", began.Sub(is.first)).Msg(what)
		is.first = time.Time{}
	}
	worker.Remember(s.workers, g.UUID, silence{first: is.first, last: clock.Now(ctx)})
	return pingEvery
}

func (s silentGuests) silent(ctx context.Context, g ft.Guest) bool {
	if !mustAnswer(s.host.WithHealth(g)) {
		return false
	}
	answers, err := s.PingGuestAgent(ctx, g.UUID)
	return !answers && err == nil
}

// mustAnswer reports whether nothing that ftagent knows of keeps a mirrored guest's agent from answering, such as writes that wait for
// the replica.
func mustAnswer(g ft.Guest) bool {
	if !lease.Needed(g) || !g.Pair.Mechanism.Has(ft.DiskReplica) || !g.AgentConnected {
		return false
	}
	return g.State == ft.GuestRunning && g.Health != nil && g.Health.Protection != ft.ProtectionDegraded && !g.Health.RelayDown
}
