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
}

// DownReason is the reason in a Down.
type DownReason string

// The reasons why a guest has no process.
const (
	StartWithdrawn DownReason = "start-withdrawn" // the guest should run, but libvirt has refused to start it
	KeptOff        DownReason = "kept-off"        // an operator has stopped the guest after a crash, which libvirt still reports
	ArrivedOff     DownReason = "arrived-off"     // the guest moved here while shut off, and libvirt reports the end of its replica
)

// SetDown stores why a guest has no process. If the reason has changed, it blocks while it writes the file.
func (s *Store) SetDown(now time.Time, uuid string, down Down) {
	if s.Of(uuid).Down == down {
		return
	}
	s.mu.Lock()
	e := s.entry(uuid)
	e.state.Down = down
	e.asOf = now
	e.unsaved = true
	s.mu.Unlock()
	s.save(uuid)
}

// dropOvertakenFailures forgets the start failures of the guests that were started successfully while no agent was running.
func (s *Store) dropOvertakenFailures() {
	for uuid, e := range s.entries {
		failure := e.state.Down.Failure
		if failure != nil && failure.OwnWrites == ft.OwnWritesNone && s.OwnWrites(uuid) == ft.OwnWritesPossible {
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
