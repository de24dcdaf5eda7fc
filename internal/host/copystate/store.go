package copystate

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
)

const (
	statePrefix = "copy-"
	// retryDelay is how soon a state is written again after a failure, as on a full disk.
	retryDelay = 10 * time.Second
)

// Store holds the local copy states of one host, by guest UUID. It keeps them in memory, so reading a state never waits for the
// disk. Changes come from the agent's own metadata writes (Written) and from libvirt's listings (Follow). Urgent changes are
// written to the guest's file at once, and Run writes the others in the background.
type Store struct {
	files statefile.Store
	host  ft.HostID
	log   zerolog.Logger

	beingRewritten sync.Map // the UUIDs of the guests whose images a rollback is writing

	changed clock.Signal // wakes Run
	// Locks are taken in the order writingSole, entry.writing, mu. The first two are held during writes to the disk, but mu
	// never is.
	writingSole sync.Mutex
	mu          sync.Mutex
	entries     map[string]*entry
	// droppedAsOf is the newest asOf of any deleted entry. New entries begin with it, so that an old listing cannot bring a deleted
	// copy back.
	droppedAsOf time.Time
}

// entry is the state of one guest in memory.
type entry struct {
	writing sync.Mutex
	state   LocalCopyState
	unsaved bool      // the file is older than state
	asOf    time.Time // listings that libvirt was asked for up to this time are stale, and are ignored

	marker markerState
}

// Open reads the local copy states of a host, and imports the promises from their own files. It writes nothing.
func Open(files statefile.Store, host ft.HostID, log zerolog.Logger) (*Store, error) {
	s := &Store{files: files, host: host, log: log, entries: map[string]*entry{}}
	names, err := files.Names()
	if err != nil {
		return nil, fmt.Errorf("local copy states: %w", err)
	}
	for _, name := range names {
		uuid, ok := keyOf(name, statePrefix)
		if !ok {
			continue
		}
		state, err := statefile.Load[LocalCopyState](files, name)
		if err != nil {
			log.Warn().Err(err).Str("uuid", uuid).Msg("the local copy state of a guest cannot be read: it will be recreated")
		}
		s.entries[uuid] = &entry{state: state, unsaved: err != nil}
	}
	s.importPromises(names)
	s.importRewriting(names)
	s.dropOvertakenFailures()
	return s, nil
}

// Of returns the local copy state of a guest, or the zero value if there is none. The caller must not modify its maps, slices
// or metadata.
func (s *Store) Of(uuid string) LocalCopyState {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entries[uuid]; e != nil {
		return e.state
	}
	return LocalCopyState{}
}

// Written updates the state after the agent has written a guest's metadata. m is nil if the agent has removed them.
//
// The guest may be paused during the call. So Written waits for the disk only if the copy is gone, or is or was retired
// (replaced by a failover), because the next agent must know that before it consents to a start. Run writes the other changes.
func (s *Store) Written(now time.Time, uuid string, m *ft.PairMetadata) {
	s.mu.Lock()
	e := s.entry(uuid)
	before := e.state.Copy
	after := before.afterWrite(now, m)
	s.setCopy(e, now, after)
	s.mu.Unlock()
	if before.IsRetired() || after.IsRetired() || after.Metadata == nil {
		s.save(uuid)
	}
}

// Follow updates the states from libvirt's list of all guests, which was requested at the time listedAt. withheld has the UUIDs
// of the guests that exist but could not be described, whose states stay unchanged. Follow does not block.
func (s *Store) Follow(listedAt time.Time, guests []ft.Guest, withheld []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	listed := make(map[string]bool, len(guests))
	for _, g := range guests {
		listed[g.UUID] = true
		if s.entries[g.UUID] == nil && !isInstance(g.Pair) {
			continue
		}
		if e := s.entry(g.UUID); listedAt.After(e.asOf) {
			s.followDown(e, listedAt, g)
			s.setCopy(e, listedAt, e.state.afterListing(listedAt, g, e.asOf.IsZero()))
		}
	}
	for uuid, e := range s.entries {
		gone := !listed[uuid] && !slices.Contains(withheld, uuid)
		if gone && listedAt.After(e.asOf) {
			s.setCopy(e, listedAt, Copy{})
			s.dropIfEmpty(uuid, e)
		}
	}
}

// Run writes the states that have changed, until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		s.mu.Lock()
		uuids := slices.Sorted(maps.Keys(s.entries))
		s.mu.Unlock()
		for _, uuid := range uuids {
			s.save(uuid)
		}
		s.changed.Wait(ctx, retryDelay)
	}
	return nil
}

// entry returns the entry of a guest, and creates it if necessary. The caller holds s.mu.
func (s *Store) entry(uuid string) *entry {
	if s.entries[uuid] == nil {
		s.entries[uuid] = &entry{asOf: s.droppedAsOf}
	}
	return s.entries[uuid]
}

// dropIfEmpty deletes the entry of a guest once its state is empty and its file is removed. The caller holds s.mu.
func (s *Store) dropIfEmpty(uuid string, e *entry) {
	if !e.state.empty() || e.unsaved || !e.writing.TryLock() {
		return
	}
	defer e.writing.Unlock()
	delete(s.entries, uuid)
	if e.asOf.After(s.droppedAsOf) {
		s.droppedAsOf = e.asOf
	}
}

// setCopy replaces the Copy of an entry in memory, and wakes Run if it has changed. The caller holds s.mu.
func (s *Store) setCopy(e *entry, asOf time.Time, c Copy) {
	e.asOf = asOf
	if c.Metadata == nil {
		e.state.ImageRecords = nil
	}
	if c.Metadata == nil && e.state.isGuestItself() { // The guest has not left, but was deleted or is no longer protected.
		e.state.LastImages = nil
	}
	if c.Generation != e.state.Generation { // the note was about an earlier replica
		e.state.PrimaryStart = ft.StartNote{}
	}
	if c.Metadata == nil || c.Metadata.Role != ft.RolePrimary {
		s.dropDown(e)
	}
	if !reflect.DeepEqual(c, e.state.Copy) {
		e.state.Copy = c
		e.unsaved = true
		s.changed.Raise()
	}
}

// save writes the state of a guest if it has changed, and removes its marker of a start if that is due. A failure is logged, and
// Run tries again.
func (s *Store) save(uuid string) {
	s.mu.Lock()
	e := s.entry(uuid)
	s.mu.Unlock()

	e.writing.Lock()
	defer e.writing.Unlock()
	s.recordStarts(uuid, e)
	s.mu.Lock()
	state, unsaved := e.state, e.unsaved
	removesMarker := e.marker == markerDue || unsaved && state.Metadata == nil
	if removesMarker {
		e.marker = markerOnDisk
	}
	e.unsaved = false
	s.mu.Unlock()
	if removesMarker {
		_ = s.files.Remove(StartMarker(uuid)) // a marker that remains only makes a failover ask for --force
	}
	if !unsaved {
		return
	}
	if err := s.write(fileOf(statePrefix, uuid), state); err != nil {
		s.log.Warn().Err(err).Str("uuid", uuid).Msg("the local copy state of a guest cannot be stored: trying again")
		s.mu.Lock()
		e.unsaved = true
		s.mu.Unlock()
	}
}

// write stores a state in its file, or removes the file if the state is empty.
//
// A full disk must not keep a guest from starting, so an old file that cannot be replaced is removed, unless the new state is
// retired. No promise is lost by that, because the promises are also in their own files.
func (s *Store) write(file string, state LocalCopyState) error {
	if state.empty() {
		return s.files.Remove(file)
	}
	err := statefile.Save(s.files, file, state)
	if err != nil && !state.IsRetired() {
		_ = s.files.Remove(file) // the first error is the more useful one
	}
	return err
}

func fileOf(prefix, key string) string { return prefix + url.PathEscape(key) + ".json" }

// keyOf is the inverse of fileOf. ok is false if file is not a name that fileOf returns for the prefix.
func keyOf(file, prefix string) (key string, ok bool) {
	key, err := url.PathUnescape(strings.TrimSuffix(strings.TrimPrefix(file, prefix), ".json"))
	return key, err == nil && fileOf(prefix, key) == file
}
