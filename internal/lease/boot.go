package lease

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// Each of these files begins with the ID of a boot.
const (
	bootFile      = "boot"           // all primaries were started after that boot
	unclaimedFile = "boot-unclaimed" // Boot.unclaimed follows
)

// Boot remembers which primaries have yet to be started since this host booted. A nil *Boot starts none.
type Boot struct {
	store Store
	id    string
	done  bool
	// unclaimed are the UUIDs of guests that had no metadata at the boot, and have not run since. If virsh define has removed
	// the metadata, the leader restores them, and with them the guest's autostart.
	unclaimed []string
}

// BootID returns the kernel's ID of this boot.
func BootID() (string, error) {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id)), err
}

// OpenBoot reads what earlier agents have done since the boot with this ID.
func OpenBoot(store Store, id string) (b *Boot, err error) {
	b = &Boot{store: store, id: id}
	if _, b.done, err = b.read(bootFile); err != nil {
		return nil, err
	}
	b.unclaimed, _, err = b.read(unclaimedFile)
	return b, err
}

// read reports whether a file was written since this boot, and if so returns what follows the boot's ID in it.
func (b *Boot) read(file string) (rest []string, current bool, err error) {
	text, err := b.store.Read(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, err
	}
	if lines := strings.Fields(string(text)); len(lines) > 0 && lines[0] == b.id {
		return lines[1:], true, nil
	}
	return nil, false, nil
}

// observe brings the files up to date. The boot is done when no guest is due.
func (b *Boot) observe(guests []ft.Guest) (err error) {
	var unclaimed []string
	for _, g := range guests {
		if !g.State.Active() && (!b.done && g.Pair == nil || slices.Contains(b.unclaimed, g.UUID)) {
			unclaimed = append(unclaimed, g.UUID)
		}
	}
	if slices.Sort(unclaimed); !slices.Equal(unclaimed, b.unclaimed) {
		b.unclaimed = unclaimed
		err = b.store.Write(unclaimedFile, []byte(b.id+"\n"+strings.Join(unclaimed, "\n")))
	}
	if b.done || slices.ContainsFunc(guests, b.due) {
		return err
	}
	b.done = true
	return errors.Join(err, b.store.Write(bootFile, []byte(b.id+"\n")))
}

// due reports whether a guest is stopped and must be started because the host has booted.
func (b *Boot) due(g ft.Guest) bool {
	if g.State.Active() || b.done && !slices.Contains(b.unclaimed, g.UUID) {
		return false
	}
	return hasRole(g, ft.RolePrimary) && g.Pair.Replication.Autostart
}
