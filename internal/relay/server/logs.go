package server

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ftagent/internal/relay"
	"ftagent/internal/relay/activity"
)

// logs holds the relay's activity logs. A guest's log lists the extents in which its images may differ from its replicas after
// a crash. An activity.Journal maintains each log, and filter nodes in QEMU report the guest's writes to it (see filter.go).
//
// The lock of logs and the journals' locks are acquired after all other locks.
type logs struct {
	filters  atomic.Int32 // number of QEMU filter nodes that are connected
	stopping atomic.Bool  // the relay is stopping, so no log may be opened

	mu       sync.Mutex
	journals map[string]*activity.Journal // by the guest's UUID
}

// loadLogs finds the activity logs that earlier relays stored. It must run before the guests are loaded.
func (s *Server) loadLogs() {
	found, err := s.o.Logs.Scan()
	if err != nil {
		s.o.Log.Warn().Err(err).Msg("the activity logs could not be read: disks will be compared after a crash")
	}
	for _, uuid := range found {
		s.journal(uuid, activity.Retained)
	}
}

// journal returns a guest's journal. If there is none yet, it creates one in the state initial.
func (s *Server) journal(uuid string, initial activity.State) *activity.Journal {
	s.logs.mu.Lock()
	defer s.logs.mu.Unlock()
	if s.logs.journals[uuid] == nil {
		s.logs.journals[uuid] = activity.NewJournal(s.o.Logs, uuid, initial)
	}
	return s.logs.journals[uuid]
}

// forgetJournals removes the idle journals of guests that are not attached. The caller holds Server.mu.
func (s *Server) forgetJournals() {
	s.logs.mu.Lock()
	defer s.logs.mu.Unlock()
	maps.DeleteFunc(s.logs.journals, func(uuid string, j *activity.Journal) bool { return s.guests[uuid] == nil && j.IsIdle() })
}

// Logs implements relay.Logger.
func (s *Server) Logs(context.Context) (all []activity.Status, _ error) {
	s.logs.mu.Lock()
	defer s.logs.mu.Unlock()
	for _, uuid := range slices.Sorted(maps.Keys(s.logs.journals)) {
		if status := s.logs.journals[uuid].Status(); status.State != activity.Off {
			all = append(all, status)
		}
	}
	return all, nil
}

// RequestLog implements relay.Logger.
func (s *Server) RequestLog(ctx context.Context, uuid string, r activity.Request) (activity.Answer, error) {
	if !isName(uuid) {
		return activity.Answer{}, relay.ErrNoGuest
	}
	g := s.guest(uuid)
	if r.Verb != activity.VerbOpen {
		if g != nil && r.Verb == activity.VerbRead {
			g.checkProcess()
		}
		return s.journal(uuid, activity.Off).Do(ctx, r)
	}
	if g == nil {
		return activity.Answer{}, relay.ErrNoGuest
	}
	return g.openLog(ctx, r)
}

// openLog begins or renews the guest's activity log. It holds the guest's lock throughout, so that no replica can be dropped
// between CheckLoggable and the start of the log. Dropping a required replica later ends the log.
func (g *guest) openLog(ctx context.Context, r activity.Request) (activity.Answer, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.server.logs.stopping.Load() {
		return activity.Answer{}, errors.New("the relay is stopping")
	}
	if err := g.describe().CheckLoggable(r.Header); err != nil {
		return activity.Answer{}, err
	}
	a, err := g.journal.Do(ctx, r)
	if err != nil {
		return a, err
	}
	next := g.storedGuest
	next.Log = &r.Header
	return a, g.commit(next)
}

// tickLog runs on every tick. It advances the journal, and removes the log from the guest's record once the log is Off.
func (g *guest) tickLog() {
	g.journal.Tick()
	if g.Log != nil && g.journal.Status().State == activity.Off {
		next := g.storedGuest
		next.Log = nil
		_ = g.commit(next) // the next tick tries again
	}
}

const (
	// filterRemovalTimeout is how long an orderly stop waits for the agent to remove the activity logs' filter nodes from QEMU.
	filterRemovalTimeout = 5 * time.Second
	filterPollInterval   = 10 * time.Millisecond
)

// delayUntilLogsEnd returns a context that is cancelled after ctx, once the activity logs have been given up and their filters have
// disconnected or filterRemovalTimeout has passed. A filter that stays connected would block the guest's writes until a relay
// answers it. With ErrAbort, the context is cancelled immediately.
func (s *Server) delayUntilLogsEnd(ctx context.Context) context.Context {
	delayed, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s.work.Go(func() {
		defer cancel()
		<-ctx.Done()
		if errors.Is(context.Cause(ctx), ErrAbort) {
			return
		}
		s.logs.stopping.Store(true)
		for _, g := range s.allGuests() {
			g.journal.GiveUp("the relay was restarted")
		}
		for began := time.Now(); s.logs.filters.Load() > 0 && time.Since(began) < filterRemovalTimeout; {
			<-time.After(filterPollInterval)
		}
	})
	return delayed
}
