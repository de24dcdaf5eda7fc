package lease

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
)

// The files in which a Boot stores its state. The first line of each file is the ID of the boot during which it was written.
const (
	bootFile      = "boot"           // written once all primaries have been started after that boot
	unclaimedFile = "boot-unclaimed" // lists the UUIDs of Boot.withoutMetadata
	ranFile       = "boot-ran"       // lists the primaries that were running at the orderly shutdown of that boot
)

// Boot tracks which primaries still have to be started since this host booted. It replaces libvirt's autostart, which is
// disabled for protected guests. A guest is due if it has autostart set, or was running when the host was shut down. The state
// is stored in files, so that a restart of the agent starts no guest again. A nil *Boot starts no guest.
type Boot struct {
	store  statefile.Store
	bootID string

	mu   sync.Mutex
	done bool // all guests that were due at the boot have been started
	// ranBeforeBoot has the UUIDs of the primaries that were stopped by the previous shutdown of this host.
	ranBeforeBoot []string
	// runningAtShutdown has the UUIDs of the primaries that the current shutdown is going to stop.
	runningAtShutdown []string
	// started has the UUIDs of the guests that have already been started since the boot. It keeps a guest from being started
	// twice if an operator stops it while other guests are still waiting.
	started map[string]bool
	// withoutMetadata has the UUIDs of the guests that had no metadata at the boot, and have not run since. If virsh define removed
	// the metadata, the leader restores them together with the autostart setting, and the guest is then started late.
	withoutMetadata []string
}

// BootID returns the kernel's ID of this boot.
func BootID() (string, error) {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id)), err
}

// OpenBoot returns the Boot for the boot with this ID, including what earlier agents have done since that boot.
func OpenBoot(store statefile.Store, id string) (b *Boot, err error) {
	b = &Boot{store: store, bootID: id, started: map[string]bool{}}
	if _, b.done, err = b.read(bootFile); err != nil {
		return nil, err
	}
	switch uuids, fromThisBoot, err := b.read(unclaimedFile); {
	case err != nil:
		return nil, err
	case fromThisBoot:
		b.withoutMetadata = uuids
	}
	switch ran, fromThisBoot, err := b.read(ranFile); {
	case err != nil:
		return nil, err
	case fromThisBoot:
		b.runningAtShutdown = ran
	case !b.done:
		b.ranBeforeBoot = ran
	}
	return b, nil
}

// read returns the UUIDs in a file, and whether the file was written during the current boot. A missing file counts as empty.
func (b *Boot) read(file string) (uuids []string, fromThisBoot bool, err error) {
	text, err := b.store.Read(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, err
	}
	lines := strings.Fields(string(text))
	if len(lines) == 0 {
		return nil, false, nil
	}
	return lines[1:], lines[0] == b.bootID, nil
}

func (b *Boot) write(file string, uuids []string) error {
	return b.store.Write(file, []byte(b.bootID+"\n"+strings.Join(uuids, "\n")))
}

// recordRunning stores the primaries that are running, or are still due to start, while the host shuts down. It clears the list
// if the shutdown is cancelled.
func (b *Boot) recordRunning(guests []ft.Guest, shutsDown bool) error {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	var running []string
	if shutsDown {
		running = slices.Clone(b.runningAtShutdown)
		for _, g := range guests {
			shouldRun := hasRole(g, ft.RolePrimary) && (g.State.Active() || b.awaitsStart(g))
			if shouldRun && !slices.Contains(running, g.UUID) {
				running = append(running, g.UUID)
			}
		}
	}
	if slices.Equal(running, b.runningAtShutdown) {
		return nil
	}
	b.runningAtShutdown = running
	return b.write(ranFile, running)
}

// stoppedByShutdown returns the list that recordRunning has stored.
func (b *Boot) stoppedByShutdown() []string {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.runningAtShutdown)
}

// observe updates the stored state from a listing of the guests. withheld has the UUIDs of the guests that libvirt could not
// describe. The boot is done once no guest is due to start or withheld.
func (b *Boot) observe(guests []ft.Guest, withheld []string) (err error) {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	withoutMetadata := slices.DeleteFunc(slices.Clone(b.withoutMetadata), func(uuid string) bool { return !slices.Contains(withheld, uuid) })
	for _, g := range guests {
		if g.State.HasProcess() && !b.done {
			b.started[g.UUID] = true
		}
		noMetadataAtBoot := !b.done && g.Pair == nil
		if !g.State.HasProcess() && (noMetadataAtBoot || slices.Contains(b.withoutMetadata, g.UUID)) {
			withoutMetadata = append(withoutMetadata, g.UUID)
		}
	}
	slices.Sort(withoutMetadata)
	if !slices.Equal(withoutMetadata, b.withoutMetadata) {
		b.withoutMetadata = withoutMetadata
		err = b.write(unclaimedFile, withoutMetadata)
	}
	if b.done || len(withheld) > 0 || slices.ContainsFunc(guests, b.awaitsStart) {
		return err
	}
	b.done, b.ranBeforeBoot = true, nil
	return errors.Join(err, b.write(ranFile, b.runningAtShutdown), b.write(bootFile, nil))
}

// due reports whether a guest is stopped and must be started because the host has booted.
func (b *Boot) due(g ft.Guest) bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return !g.State.Active() && b.awaitsStart(g)
}

// awaitsStart reports whether the boot is still a reason to start a guest. Unlike due, it includes a guest that is just being
// started. The caller holds b.mu.
func (b *Boot) awaitsStart(g ft.Guest) bool {
	if g.State.HasProcess() || b.done && !slices.Contains(b.withoutMetadata, g.UUID) {
		return false
	}
	if !hasRole(g, ft.RolePrimary) || g.Pair.State() == ft.Diskless { // only the replica of a diskless guest has its current data
		return false
	}
	startsWithHost := g.Autostart || g.Pair.Replication.Autostart || slices.Contains(b.ranBeforeBoot, g.UUID)
	return startsWithHost && !b.started[g.UUID]
}

// skip records that the boot is no longer a reason to start a guest, because its start was withdrawn or cancelled.
func (b *Boot) skip(uuid string) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.started[uuid] = true
}
