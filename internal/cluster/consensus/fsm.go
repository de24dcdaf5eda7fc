package consensus

import (
	"encoding/json"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// snapshotVersion is the version of the snapshots that this agent writes and reads.
const snapshotVersion = 1

// snapshot is the stored form of a Raft snapshot.
type snapshot struct {
	Version int           `json:"version"`
	Ledger  ledger.Ledger `json:"ledger"`
	// Complete confirms that the ledger was written by an agent that supports its version. See ledger.Ledger.NeedsConfirmation.
	Complete bool `json:"custody,omitempty"`
}

// fsm is the Raft state machine, which holds the ledger (the cluster state). It applies each committed entry with the term in
// which Raft stored it.
type fsm struct {
	log     zerolog.Logger
	changed func()

	mu     sync.Mutex
	ledger ledger.Ledger
}

var _ raft.FSM = (*fsm)(nil)

// Apply applies an entry, and returns nil or the ledger's error, which Propose passes to its caller. The ledger is
// deterministic, so if one voter rejects an entry, all do.
func (f *fsm) Apply(l *raft.Log) any {
	var e ledger.Entry
	if err := json.Unmarshal(l.Data, &e); err != nil {
		// Only an agent of another version writes entries that this one cannot read.
		f.log.Error().Err(err).Uint64("index", l.Index).Msg("cluster state entry cannot be read: run the same agent version on all voters")
		return fmt.Errorf("ledger entry %d: %w", l.Index, err)
	}
	f.mu.Lock()
	err := f.ledger.Apply(ft.Term(l.Term), e)
	f.mu.Unlock()
	if err != nil {
		return err
	}
	f.changed()
	return nil
}

// reset empties the in-memory ledger.
func (f *fsm) reset() {
	f.mu.Lock()
	f.ledger = ledger.Ledger{}
	f.mu.Unlock()
}

func (f *fsm) clone() ledger.Ledger {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.ledger.Clone()
}

// Snapshot returns a copy of the ledger, which can be written to disk while later entries are applied.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) { return ledgerSnapshot{f.clone()}, nil }

// Restore replaces the ledger with the one in a snapshot. After an error, the ledger is unchanged.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer func() { _ = r.Close() }() // read-only
	var s snapshot
	if err := json.NewDecoder(r).Decode(&s); err != nil {
		return fmt.Errorf("ledger snapshot: %w", err)
	}
	if s.Version != snapshotVersion {
		return fmt.Errorf("the cluster state snapshot has version %d, but this agent reads %d; run the same agent version on all voters", s.Version, snapshotVersion)
	}
	if s.Ledger.NeedsConfirmation() && !s.Complete {
		s.Ledger.MarkIncomplete()
	}
	f.mu.Lock()
	f.ledger = s.Ledger
	f.mu.Unlock()
	f.changed()
	return nil
}

// ledgerSnapshot is a copy of the ledger that Raft can write as a snapshot.
type ledgerSnapshot struct{ ledger ledger.Ledger }

func (s ledgerSnapshot) Persist(sink raft.SnapshotSink) error {
	stored := snapshot{Version: snapshotVersion, Ledger: s.ledger, Complete: s.ledger.NeedsConfirmation()}
	if err := json.NewEncoder(sink).Encode(stored); err != nil {
		_ = sink.Cancel() // the first error is more useful
		return fmt.Errorf("ledger snapshot: %w", err)
	}
	return sink.Close()
}

func (s ledgerSnapshot) Release() {}
