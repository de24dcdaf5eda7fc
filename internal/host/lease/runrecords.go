package lease

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
)

// A "run record" is a file that says that a primary should be running. The agent writes it when the guest runs, and removes it
// when someone stops or pauses the guest. libvirt's hook empties it whenever the guest's process ends, so that a stop is recorded
// even while the agent is dead. A record from an earlier boot therefore means that the guest has lost its power.

const (
	runRecordPrefix = "running-"
	// storeRunRecordsEvery is how often the files are compared with the records if nothing has happened, as after a failed write.
	storeRunRecordsEvery = 30 * time.Second
	// listingAgeMax is how old the last listing may be for a file to be written. The hook may have recorded a stop since an older one.
	listingAgeMax = 5 * time.Second
)

// RunRecord returns the name of a guest's run record. An empty file counts as no record.
func RunRecord(uuid string) string { return runRecordPrefix + uuid }

// runState is what a run record says. The file has the ID of the boot, followed by this word.
type runState string

const (
	notToRun    runState = ""
	toRun       runState = "running"     // the guest runs, or has crashed
	interrupted runState = "interrupted" // the guest was running when the host lost power, and has had no process since
)

// RunRecords knows which primaries of a host should be running. A nil *RunRecords knows of none.
type RunRecords struct {
	store   statefile.Store
	bootID  string
	log     zerolog.Logger
	changed clock.Signal // wakes Run

	mu     sync.Mutex
	states map[string]runState // by UUID; an entry with notToRun stays until its file is removed
	asOf   time.Time           // listings that libvirt was asked for before this time are stale
}

// OpenRunRecords reads the run records of a host. A record from an earlier boot counts only for the first agent after a boot.
// If another agent has ignored it, as after a rollback, the guest may have been stopped since.
func OpenRunRecords(b *Boot, log zerolog.Logger) (*RunRecords, error) {
	names, err := b.store.Names()
	if err != nil {
		return nil, err
	}
	r := &RunRecords{store: b.store, bootID: b.bootID, log: log, states: map[string]runState{}}
	for _, name := range names {
		uuid, isRecord := strings.CutPrefix(name, runRecordPrefix)
		if !isRecord {
			continue
		}
		text, _ := b.store.Read(name) // Without its record, a guest is reported as down instead of being started.
		switch bootID, state, isSet := strings.Cut(strings.TrimSpace(string(text)), " "); {
		case isSet && bootID == b.bootID:
			r.states[uuid] = runState(state)
		case isSet && !b.done:
			r.states[uuid] = interrupted
		default:
			r.states[uuid] = notToRun
		}
	}
	r.storeAll()
	return r, nil
}

// after returns the state of a guest that is reported as g.
func (s runState) after(g ft.Guest) runState {
	switch {
	case !hasRole(g, ft.RolePrimary):
		return notToRun
	case g.State == ft.GuestIncoming: // libvirt is starting the guest, which may still fail
		return s
	case g.State.Active() && g.Stopped == ft.StopNone:
		return toRun
	case g.State.Active(), g.Stopped == ft.StopDestroyed:
		return notToRun
	case s == interrupted, g.Stopped == ft.StopCrashed:
		return s
	}
	return notToRun
}

// follow updates the records from all guests of the host, as they are reported. listedAt is when libvirt was asked for them, and
// withheld has the UUIDs of the guests that it could not describe. follow does not block.
func (r *RunRecords) follow(listedAt time.Time, guests []ft.Guest, withheld []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if listedAt.Before(r.asOf) {
		return
	}
	r.asOf = listedAt
	missing := maps.Clone(r.states)
	for _, g := range guests {
		delete(missing, g.UUID)
		r.set(g.UUID, r.states[g.UUID].after(g))
	}
	for uuid := range missing {
		if !slices.Contains(withheld, uuid) {
			r.set(uuid, notToRun)
		}
	}
}

// Starting records that libvirt is about to start a guest with the agent's consent. The host may lose power before a listing shows
// the process. Starting does not block.
func (r *RunRecords) Starting(now time.Time, uuid string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asOf = now
	if r.states[uuid] == notToRun {
		r.set(uuid, toRun)
	}
}

// isInterrupted reports whether a guest was running when this host lost power, and has had no process since.
func (r *RunRecords) isInterrupted(uuid string) bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.states[uuid] == interrupted
}

// skip records that a loss of power is no longer a reason to start a guest, because its start was withdrawn or cancelled.
func (r *RunRecords) skip(uuid string) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.states[uuid] == interrupted {
		r.set(uuid, notToRun)
	}
}

// set changes the state of a guest in memory. The caller holds r.mu.
func (r *RunRecords) set(uuid string, state runState) {
	if r.states[uuid] != state {
		r.states[uuid] = state
		r.changed.Raise()
	}
}

// Run writes the records until ctx ends. It is separate from the checks of the leases, which must not wait for a disk.
func (r *RunRecords) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		r.mu.Lock()
		age := clock.Now(ctx).Sub(r.asOf)
		r.mu.Unlock()
		if age < listingAgeMax {
			r.storeAll()
		}
		r.changed.Wait(ctx, storeRunRecordsEvery)
	}
	return nil
}

// storeAll makes the files agree with the records in memory.
func (r *RunRecords) storeAll() {
	r.mu.Lock()
	uuids := slices.Sorted(maps.Keys(r.states))
	r.mu.Unlock()
	for _, uuid := range uuids {
		r.mu.Lock()
		state := r.states[uuid]
		r.mu.Unlock()
		err := r.storeOne(uuid, state)
		if err != nil {
			r.log.Warn().Err(err).Str("uuid", uuid).Msg("could not record whether the guest should be running: trying again")
		}
		r.mu.Lock()
		if err == nil && state == notToRun && r.states[uuid] == notToRun {
			delete(r.states, uuid)
		}
		r.mu.Unlock()
	}
}

// storeOne writes or removes the file of a guest. It reads the file first, because the hook may have emptied it.
func (r *RunRecords) storeOne(uuid string, state runState) error {
	file := RunRecord(uuid)
	stored, _ := r.store.Read(file) // A file that cannot be read is replaced.
	wanted := r.bootID + " " + string(state) + "\n"
	switch {
	case state == notToRun && len(stored) > 0: // A power failure can undo a removal, but not a write.
		return errors.Join(r.store.Write(file, nil), r.store.Remove(file))
	case state == notToRun:
		return r.store.Remove(file)
	case string(stored) != wanted:
		return r.store.Write(file, []byte(wanted))
	}
	return nil
}
