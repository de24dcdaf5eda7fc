package restore

import (
	"context"
	"errors"
	"os"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/store"
	"ftagent/internal/base/atomicfile"
	"ftagent/internal/ft"
	"ftagent/internal/hostinfo"
)

// A rehearsal on the archive consists of booted guests whose names have ft.RehearsalPrefix, and of the switch that connects them.
// It has no other record, so whatever an interrupted command has left can be found and removed.

// switchFile is the definition of the switch, in the directory of the guest that has started it.
const switchFile = "switch.xml"

// rehearsalKeepsFree is the memory that a rehearsal leaves to its switch and to the archive's backups.
const rehearsalKeepsFree ft.MiB = 512

// MemoryForRehearsal returns how much memory this machine can give to the guests of a rehearsal.
func MemoryForRehearsal() (ft.MiB, error) {
	available, err := hostinfo.AvailableMiB(os.DirFS("/"))
	return max(ft.MiB(available), rehearsalKeepsFree) - rehearsalKeepsFree, err
}

// Rehearsal is what exists of the rehearsal on this machine.
type Rehearsal struct {
	// Names has the names of its guests, followed by that of the switch if it is running. It is empty if there is no rehearsal.
	Names []string

	originals map[string]store.Guest // by the name in the rehearsal
}

// FindRehearsal returns the rehearsal that was booted from an archive's restore points.
func FindRehearsal(ctx context.Context, s store.Store) (Rehearsal, error) {
	r := Rehearsal{originals: map[string]store.Guest{}}
	guests, err := s.Guests()
	if err != nil {
		return r, err
	}
	for _, g := range guests {
		for _, name := range g.Booted() {
			if ft.IsRehearsed(name) {
				r.Names = append(r.Names, name)
				r.originals[name] = g
			}
		}
	}
	hasSwitch, err := hasGuest(ctx, ft.RehearsalSwitchName)
	if hasSwitch {
		r.Names = append(r.Names, ft.RehearsalSwitchName)
	}
	return r, err
}

// Remove powers off the rehearsal's guests and its switch, and deletes everything that they have written.
func (r Rehearsal) Remove(ctx context.Context) error {
	var errs []error
	for _, name := range r.Names {
		if original, isGuest := r.originals[name]; isGuest {
			errs = append(errs, sweep(ctx, original, name))
			continue
		}
		_, err := virsh(ctx, "destroy", ft.RehearsalSwitchUUID)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// startSwitch starts the switch for a guest of a rehearsal, unless an earlier guest has done so.
func (g Restored) startSwitch(ctx context.Context, ports int) error {
	if isRunning, err := hasGuest(ctx, ft.RehearsalSwitchName); isRunning || err != nil {
		return err
	}
	doc, err := os.ReadFile(g.file(DefinitionFile))
	if err != nil {
		return err
	}
	guest, err := definition.Read(string(doc))
	if err != nil {
		return err
	}
	switchDoc, err := guest.Switch(ports)
	if err != nil {
		return err
	}
	if err := atomicfile.Write(g.file(switchFile), []byte(switchDoc), 0o600); err != nil {
		return err
	}
	_, err = virsh(ctx, "create", g.file(switchFile))
	return err
}

// HasGuestAgent reports whether the guest has a channel for the QEMU guest agent.
func (g Restored) HasGuestAgent() bool { return g.hasGuestAgent }
