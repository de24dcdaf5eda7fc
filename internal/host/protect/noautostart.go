package protect

import (
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/host/worker"
)

const (
	// BootListFile is the state file that holds the boot list, with the announcement and then one UUID per line.
	// packaging/libvirt/ftagent-hook reads it.
	BootListFile = "protected-guests"
	// relistDelay is how long a guest stays off the list after Unlist. If the guest still has pair metadata after that time, it
	// is listed again.
	relistDelay = 30 * time.Second
)

// NoAutostartList is the stored list of this host's protected guests and their replicas. libvirt must NOT autostart them when the host
// boots: a guest may have been failed over while the host was down, and would then run twice. The agent starts them instead,
// once it knows that this is safe.
//
// ftagent's libvirt hook enforces this. It cannot rely on the metadata in the definitions alone, because a tool such as Ansible
// may replace a definition and enable autostart in the same moment.
//
// The hook also asks for the agent's consent to any other start of these guests, but only if the list has the announcement that the
// agent answers. An agent that does not know the announcement removes it, so the hook never waits for such an agent.
//
// Unlist does nothing on a nil *NoAutostartList.
type NoAutostartList struct {
	files        statefile.Store
	announcement string

	mu         sync.Mutex
	unlistedAt map[string]time.Time // when Unlist was called, by guest UUID
}

// NewNoAutostartList returns the boot list that is stored in files, which is the agent's data directory. announcement is
// the list's first line.
func NewNoAutostartList(files statefile.Store, announcement string) *NoAutostartList {
	return &NoAutostartList{files: files, announcement: announcement, unlistedAt: map[string]time.Time{}}
}

// Follow updates the list from a guest listing, so that it contains every primary and secondary. A guest that has lost its
// metadata stays listed until it is started or undefined. A listed guest that libvirt could not describe also stays listed.
func (b *NoAutostartList) Follow(all worker.Listing) error {
	if all.At.IsZero() { // Libvirt has not listed the guests yet.
		return nil
	}
	return b.change(func(listed []string) []string {
		maps.DeleteFunc(b.unlistedAt, func(_ string, at time.Time) bool { return all.At.Sub(at) > relistDelay })
		// Start with the guests that libvirt could not describe (Withheld), and keep only those that are already listed.
		isNotListed := func(uuid string) bool { return !slices.Contains(listed, uuid) }
		uuids := slices.DeleteFunc(slices.Clone(all.UndescribedUUIDs), isNotListed)
		for _, g := range all.Guests {
			isPrimaryOrSecondary := g.Pair != nil && g.Pair.Replication != nil
			protected := isPrimaryOrSecondary && b.unlistedAt[g.UUID].IsZero()
			listedAndOff := !g.State.Active() && slices.Contains(listed, g.UUID)
			if protected || listedAndOff {
				uuids = append(uuids, g.UUID)
			}
		}
		return uuids
	})
}

// Unlist removes a guest from the list just before its protection ends. The agent does not start unprotected guests at boot, so
// libvirt must be allowed to autostart the guest again.
func (b *NoAutostartList) Unlist(now time.Time, uuid string) error {
	if b == nil {
		return nil
	}
	return b.change(func(listed []string) []string {
		b.unlistedAt[uuid] = now
		return slices.DeleteFunc(listed, func(other string) bool { return other == uuid })
	})
}

// change replaces the stored list with the result of next, which runs with b.mu held. The file is written only if it changes.
func (b *NoAutostartList) change(next func(listed []string) []string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	stored, err := b.files.Read(BootListFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	header := b.announcement + "\n"
	uuids := strings.TrimPrefix(string(stored), header)
	text := header + strings.Join(slices.Sorted(slices.Values(next(strings.Fields(uuids)))), "\n")
	if text == string(stored) {
		return nil
	}
	if err = b.files.Write(BootListFile, []byte(text)); err == nil || len(stored) == 0 {
		return err
	}
	// The disk may be full. An old list could keep an unprotected guest from starting, and without the announcement the hook would start a
	// stale copy without asking. The block that the file already has takes about a hundred guests, and otherwise the announcement alone.
	if b.files.Overwrite(BootListFile, []byte(text)) == nil {
		return nil
	}
	return b.files.Overwrite(BootListFile, []byte(header))
}
