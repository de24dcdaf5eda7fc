package server

import (
	"context"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/relay"
)

// An administrator may repair a guest's images after a crash, while no agent is running. The replicas do not have that repair, and the
// agent can recognize it only if it knows when the guest's process exited. This file keeps that time across a power failure, by storing
// in advance that each running process will have exited shortly. A guest whose relay is down completes no write.

const (
	exitsFile = "relay-exits.json"
	// storeExitsEvery is how often the file is renewed while a guest runs.
	storeExitsEvery = 10 * time.Second
	// exitsLead is how far ahead the exit of a running process is dated. It allows for a slow renewal, and is less than a boot takes.
	exitsLead = 30 * time.Second
)

// storedExit is the entry of one guest in exitsFile.
type storedExit struct {
	Pair             string    `json:"pair"`
	Process          int       `json:"process"`
	ProcessStartTime uint64    `json:"born"`
	StoredAt         time.Time `json:"stored_at"`
	ExitedBy         time.Time `json:"exited_by"`
	Written          []string  `json:"written,omitempty"`
}

// exits is the relay's state for exitsFile.
type exits struct {
	changed clock.Signal // wakes storeExits
	// beforeBoot has the guests that ran before this host's boot, by UUID, until they are attached or detached. Server.mu guards it.
	beforeBoot map[string]storedExit
}

// loadExits reads the file of the previous relay. It must run after the guests are loaded, and before they are served.
func (s *Server) loadExits() {
	stored, err := statefile.Load[map[string]storedExit](s.o.State, exitsFile)
	if err != nil {
		s.o.Log.Warn().Err(err).Msg("it is not known when the guests last ran: a change to their images since then may go unnoticed")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.exits.beforeBoot = map[string]storedExit{}
	now := time.Now()
	for uuid, exit := range stored {
		if g := s.guests[uuid]; g != nil {
			g.recallExit(exit)
			continue
		}
		clockWasSetBack := now.Before(exit.StoredAt)
		if clockWasSetBack || isRunning(exit.Process, exit.ProcessStartTime) {
			continue
		}
		if exit.ExitedBy.After(now) {
			exit.ExitedBy = now
		}
		s.exits.beforeBoot[uuid] = exit
	}
}

// recallExit adopts the time at which the previous relay has seen the guest's process exit, if it has.
func (g *guest) recallExit(exit storedExit) {
	if !exit.ExitedBy.After(exit.StoredAt) && g.runsIn(exit.Process, exit.ProcessStartTime) {
		g.exitedBy, g.written = exit.ExitedBy, exit.Written
	}
}

// describeBeforeBoot returns the guests that ran before this host's boot. The caller holds Server.mu.
func (e *exits) describeBeforeBoot() (all []relay.Guest) {
	for _, uuid := range slices.Sorted(maps.Keys(e.beforeBoot)) {
		exit := e.beforeBoot[uuid]
		attachment := relay.Attachment{UUID: uuid, Pair: exit.Pair}
		all = append(all, relay.Guest{Attachment: attachment, Ended: true, ExitedBy: exit.ExitedBy, Written: exit.Written, BeforeBoot: true})
	}
	return all
}

// forget drops the exit of a guest's previous process. The caller holds Server.mu.
func (e *exits) forget(uuid string) {
	delete(e.beforeBoot, uuid)
	e.changed.Raise()
}

// storeExits keeps the file up to date until ctx ends. It has its own goroutine, so that a disk that hangs delays nothing else. If the
// file cannot be replaced, it is removed, because an old time would make the guest's own writes look like those of another program.
func (s *Server) storeExits(ctx context.Context) {
	for ; ctx.Err() == nil; s.exits.changed.Wait(ctx, storeExitsEvery) {
		all, isStopped := s.currentExits()
		if isStopped {
			return
		}
		if len(all) == 0 || statefile.Save(s.o.State, exitsFile, all) != nil {
			_ = s.o.State.Remove(exitsFile) // The next round tries again.
		}
	}
}

// currentExits returns the content for the file, unless the relay has stopped.
func (s *Server) currentExits() (all map[string]storedExit, isStopped bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all = maps.Clone(s.exits.beforeBoot)
	for uuid, g := range s.guests {
		g.mu.Lock()
		now := time.Now()
		exit := storedExit{Pair: g.Pair, Process: g.Process, ProcessStartTime: g.ProcessStartTime, StoredAt: now, ExitedBy: g.exitedBy, Written: g.written}
		g.mu.Unlock()
		if exit.ExitedBy.IsZero() {
			exit.ExitedBy = now.Add(exitsLead)
		}
		all[uuid] = exit
	}
	return all, s.guests == nil
}
