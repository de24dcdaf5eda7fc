package copystate

import "ftagent/internal/ft"

// After a failover, the old host keeps a "retired" copy of the guest. This file tracks whether that copy may contain writes
// that its replica never got. A guest can write "alone", without its replica and without the ledger's knowledge, in two ways:
// in a new process, or after ftctl standalone. Only the guest's own host can rule out both.

// NeverAlone reports whether a retired copy is known to contain no write that its last replica did not get. The result is
// reliable only if libvirt has the hook, without which a start may go unnoticed.
func (state LocalCopyState) NeverAlone() bool {
	return state.Mirrored && state.Overridden < state.Generation // no override since the copy got its last replica
}

// RanAlone reports whether an operator has let the guest run from the copy, or has changed its images, without its last replica.
func (state LocalCopyState) RanAlone() bool {
	return state.Overridden > 0 && state.Overridden >= state.Generation
}

// Override stores that an operator lets a guest continue without its replicas, with ftctl standalone, or has changed its images
// while it had no process. generation is from the guest's metadata, because the stored one may be missing or out of date when the
// agent has just started. It blocks while it writes the file.
func (s *Store) Override(uuid string, generation int) {
	s.mu.Lock()
	e := s.entry(uuid)
	if newest := max(generation, e.state.Generation); e.state.Overridden != newest {
		e.state.Overridden = newest
		e.unsaved = true
	}
	s.mu.Unlock()
	s.save(uuid)
}

// hasRequiredReplica reports whether the copy is a primary whose writes wait for a replica.
func (c Copy) hasRequiredReplica() bool {
	m := c.Metadata
	if !isInstance(m) || m.Role != ft.RolePrimary {
		return false
	}
	return m.Replication.ReplicaRequired && m.State().HasReplica()
}

// recordStarts clears Copy.Mirrored if the guest has the marker of a start (see StartMarker), or if that cannot be read. It blocks
// while it reads the marker.
func (s *Store) recordStarts(uuid string, e *entry) {
	if !s.Of(uuid).Mirrored {
		return
	}
	ownWrites := s.OwnWrites(uuid)
	if ownWrites == ft.OwnWritesNone {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if ownWrites == ft.OwnWritesPossible { // An operator has started the guest, for example after ftagent allow-start.
		e.state.Overridden = e.state.Generation
	}
	e.state.Mirrored = false
	e.unsaved = true
}
