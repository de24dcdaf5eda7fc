package copystate

import (
	"time"

	"ftagent/internal/ft"
)

// This file records whether a guest was started on this host, and why it is not running. After a failed start, the leader needs
// both to decide whether a failover would lose writes.
//
// libvirt's hook keeps a log of starts for each guest that has a local copy state. The hook creates the log before libvirt
// attempts a start, and adds a line when the start has succeeded. After a failed start, an empty log therefore proves that the
// hook works, and that the guest has had no process since the agent last removed the log.

// StartLog returns the name of a guest's log of starts.
func StartLog(uuid string) string { return "starts-" + uuid }

// ForgetStarts schedules the removal of a guest's log of starts. The caller must know that no current replica is missing any of
// the guest's writes. It does not block.
func (s *Store) ForgetStarts(uuid string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entry(uuid).removeStartLog = true
	s.changed.Raise()
}

// OwnWrites reads the log of starts, and returns whether the guest may have written to its images since the log was last
// removed. It blocks while it reads the file.
func (s *Store) OwnWrites(uuid string) ft.OwnWrites {
	switch starts, err := s.files.Read(StartLog(uuid)); {
	case err != nil:
		return ft.OwnWritesUnknown
	case len(starts) > 0:
		return ft.OwnWritesPossible
	}
	return ft.OwnWritesNone
}

// Down is why a guest has no process. The zero value means that libvirt's reason applies.
type Down struct {
	Why DownReason `json:"why"`
	// Failure is set if, and only if, Why is StartWithdrawn.
	Failure *ft.StartFailure `json:"failure,omitempty"`
	// Breakdown is set if, and only if, Why is Terminated.
	Breakdown ft.Breakdown `json:"breakdown,omitempty"`
	// ExitsBy is until when a process of the guest may be the one that is being terminated. It is zero once that one has exited.
	ExitsBy time.Time `json:"exits_by,omitzero"`
}

// DownReason is the reason in a Down.
type DownReason string

// The reasons why a guest has no process.
const (
	StartWithdrawn DownReason = "start-withdrawn" // the guest should run, but libvirt has refused to start it
	KeptOff        DownReason = "kept-off"        // an operator has stopped the guest after a crash, which libvirt still reports
	ArrivedOff     DownReason = "arrived-off"     // the guest moved here while shut off, and libvirt reports the end of its replica
	Terminated     DownReason = "terminated"      // the agent has killed the guest after a breakdown, and libvirt reports it as destroyed
)

// SetDown stores why a guest has no process. If the reason has changed, it blocks while it writes the file.
func (s *Store) SetDown(now time.Time, uuid string, down Down) {
	if s.Of(uuid).Down != down {
		s.setDown(now, uuid, down)
		s.save(uuid)
	}
}

// terminationTakes is longer than libvirt needs to destroy a process that ignores SIGTERM.
const terminationTakes = time.Minute

// BeginTermination records that the agent is about to kill a guest's process. It does not block, because the disk that has made the
// guest hang may also hold the file.
func (s *Store) BeginTermination(now time.Time, uuid string, cause ft.Breakdown) {
	s.setDown(now, uuid, Down{Why: Terminated, Breakdown: cause, ExitsBy: now.Add(terminationTakes)})
	s.changed.Raise()
}

// Terminations returns the breakdowns for which an agent has killed guests that have not run since, by UUID.
func (s *Store) Terminations() map[string]ft.Breakdown {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]ft.Breakdown{}
	for uuid, e := range s.entries {
		if e.state.Down.Why == Terminated {
			all[uuid] = e.state.Down.Breakdown
		}
	}
	return all
}

// followDown updates why a guest has no process from libvirt's description g. The caller holds s.mu.
func (s *Store) followDown(e *entry, listedAt time.Time, g ft.Guest) {
	down := &e.state.Down
	switch {
	case g.State.HasProcess() && listedAt.Before(down.ExitsBy):
	case e.hasRun(g):
		s.dropDown(e)
	case !down.ExitsBy.IsZero():
		down.ExitsBy = time.Time{}
		e.unsaved = true
		s.changed.Raise()
	}
}

// setDown changes in memory why a guest has no process.
func (s *Store) setDown(now time.Time, uuid string, down Down) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entry(uuid)
	e.state.Down = down
	e.asOf = now
	e.unsaved = true
}

// dropOvertakenFailures forgets the start failures and terminations of the guests that were started successfully while no agent was running.
func (s *Store) dropOvertakenFailures() {
	for uuid, e := range s.entries {
		failure := e.state.Down.Failure
		hadNoStarts := e.state.Down.Why == Terminated || failure != nil && failure.OwnWrites == ft.OwnWritesNone
		if hadNoStarts && s.OwnWrites(uuid) == ft.OwnWritesPossible {
			s.dropDown(e)
		}
	}
}

// dropDown clears in memory why a guest has no process. The caller holds s.mu.
func (s *Store) dropDown(e *entry) {
	if e.state.Down != (Down{}) {
		e.state.Down = Down{}
		e.unsaved = true
		s.changed.Raise()
	}
}

// hasRun reports whether libvirt's description g shows that the guest has had a process since its state was written. In the
// first listing, a different generation also counts, because the guest may have run and got new replicas without a record of that
// here.
func (e *entry) hasRun(g ft.Guest) bool {
	if g.State.HasProcess() {
		return true
	}
	return e.asOf.IsZero() && isInstance(g.Pair) && g.Pair.Replication.Generation != e.state.Generation // asOf is zero until the first listing
}
