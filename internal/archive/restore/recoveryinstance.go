package restore

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/store"
	"ftagent/internal/base/atomicfile"
	"ftagent/internal/ft"
)

// returnedFile stores the time of the recovery instance's last write that the cluster has fetched.
const returnedFile = "home"

// RecoveryInstance is a guest that Boot has started on the archive (the backup server) from a restore point, usually because
// the cluster's site is down. Its writes go to overlay images on the archive. They are "returned" when a restore has copied
// them back into the cluster, and until then the archive warns about the instance.
type RecoveryInstance struct {
	Restored
	original          store.Guest         // the original guest's restore points
	initialDefinition definition.Original // the definition with which the instance was created
}

// OpenRecoveryInstance returns the guest's recovery instance with the given name, or fs.ErrNotExist.
func OpenRecoveryInstance(g store.Guest, name string) (r RecoveryInstance, err error) {
	if !slices.Contains(g.Booted(), name) {
		return r, fmt.Errorf("the restored guest %.200q: %w", name, fs.ErrNotExist)
	}
	r = RecoveryInstance{Restored: Restored{Name: name, Dir: g.RestoredDir(name)}, original: g}
	doc, err := os.ReadFile(r.file(DefinitionFile))
	if err != nil {
		return r, err
	}
	if r.initialDefinition, err = definition.Read(string(doc)); err != nil {
		return r, err
	}
	r.UUID = r.initialDefinition.UUID()
	if len(r.UUID) != len(g.UUID) {
		return r, fmt.Errorf("%s has no UUID", r.file(DefinitionFile))
	}
	return r, nil
}

// RecoveryInstancesOf returns a guest's recovery instances, without the one for a test boot.
func RecoveryInstancesOf(g store.Guest) (all []RecoveryInstance) {
	for _, name := range g.Booted() {
		if r, err := OpenRecoveryInstance(g, name); err == nil && name != testGuestName(g) { // An instance that cannot be opened is being created or removed.
			all = append(all, r)
		}
	}
	return all
}

// Unreturned returns the status of the guests' recovery instances that are running, or whose writes have not been returned to the
// cluster.
func Unreturned(ctx context.Context, guests ...store.Guest) (all []ft.RecoveryInstance, err error) {
	var recoveryInstances []RecoveryInstance
	for _, g := range guests {
		recoveryInstances = append(recoveryInstances, RecoveryInstancesOf(g)...)
	}
	recoveryInstances = slices.DeleteFunc(recoveryInstances, func(r RecoveryInstance) bool { return ft.IsRehearsed(r.Name) }) // Their writes are of no use.
	if len(recoveryInstances) == 0 {                                                                                          // Do not call virsh, because this machine may have no libvirt.
		return nil, nil
	}
	running, err := virsh(ctx, "list", "--uuid")
	if err != nil {
		return nil, err
	}
	for _, r := range recoveryInstances {
		status := ft.RecoveryInstance{Of: r.original.UUID, Name: r.Name, Running: strings.Contains(running, r.UUID), Connected: r.IsConnected()}
		if status.Running && !status.Connected { // The operator may have added an interface.
			interfaces, _ := virsh(ctx, "domiflist", r.UUID) // the instance may have stopped
			status.Connected = len(slices.Collect(strings.Lines(interfaces))) > len(r.initialDefinition.Networks())
		}
		if status.Running || !r.IsReturned() {
			all = append(all, status)
		}
	}
	return all, nil
}

// IsConnected reports whether the recovery instance was created with network interfaces through which it may serve clients.
func (r RecoveryInstance) IsConnected() bool {
	return len(r.initialDefinition.Networks()) > 0 && !r.isBesideOriginal()
}

// isListed reports whether "virsh list" with the given options shows the instance.
func (r RecoveryInstance) isListed(ctx context.Context, options ...string) (bool, error) {
	uuids, err := virsh(ctx, append([]string{"list", "--uuid"}, options...)...)
	return strings.Contains(uuids, r.UUID), err
}

// IsRunning reports whether the recovery instance has a QEMU process.
func (r RecoveryInstance) IsRunning(ctx context.Context) (bool, error) { return r.isListed(ctx) }

// ShutDown asks the recovery instance to shut down if it is running, and reports whether it was already shut off.
func (r RecoveryInstance) ShutDown(ctx context.Context) (isOff bool, err error) {
	running, err := r.IsRunning(ctx)
	if running {
		// This fails while a shutdown is in progress. The caller retries until its deadline.
		_, _ = virsh(ctx, "shutdown", r.UUID)
	}
	return !running, err
}

// LastWrite returns when one of the recovery instance's images was last modified.
func (r RecoveryInstance) LastWrite() (last time.Time) {
	files, _ := os.ReadDir(r.Dir) // OpenRecoveryInstance has just read from the directory
	for _, file := range files {
		if info, err := file.Info(); err == nil && filepath.Ext(file.Name()) != "" && info.ModTime().After(last) {
			last = info.ModTime()
		}
	}
	return last
}

// fingerprint returns a string that changes whenever the recovery instance writes.
func (r RecoveryInstance) fingerprint() string { return r.LastWrite().UTC().Format(time.RFC3339Nano) }

// MarkReturned records that the cluster has all of the recovery instance's writes, and disables the instance's autostart.
// fetchedFingerprint identifies the state that the cluster has fetched. MarkReturned fails if the instance has written since.
func (r RecoveryInstance) MarkReturned(ctx context.Context, fetchedFingerprint string) error {
	if fetchedFingerprint != r.fingerprint() {
		return fmt.Errorf("%s has run again since its writes were fetched", r.Name)
	}
	_, _ = virsh(ctx, "autostart", "--disable", r.UUID)                           // the operator may have undefined it
	_ = atomicfile.Write(r.file(returnedFile), []byte(fetchedFingerprint), 0o600) // on a full disk, the warnings merely remain
	return nil
}

// IsReturned reports whether MarkReturned was called, and the recovery instance has written nothing since.
func (r RecoveryInstance) IsReturned() bool {
	recorded, err := os.ReadFile(r.file(returnedFile))
	return err == nil && string(recorded) == r.fingerprint()
}

// AwaitsPoint reports whether the recovery instance's writes were returned to the cluster, but the original guest has had no
// restore point since.
func (r RecoveryInstance) AwaitsPoint() bool {
	returned, err := os.Stat(r.file(returnedFile))
	points, _ := r.original.Points() // unreadable restore points do not count
	newest, _ := At(points, time.Time{})
	return err == nil && newest.Taken.Before(returned.ModTime())
}

// Remove powers off the recovery instance, and deletes it with everything that it has written.
func (r RecoveryInstance) Remove(ctx context.Context) error {
	running, err := r.IsRunning(ctx)
	if running {
		_, err = virsh(ctx, "destroy", r.UUID)
	}
	if err != nil {
		return err
	}
	isDefined, err := r.isListed(ctx, "--all", "--persistent")
	if isDefined {
		_, err = virsh(ctx, "undefine", r.UUID, "--nvram", "--managed-save", "--snapshots-metadata", "--checkpoints-metadata")
	}
	if err != nil {
		return err
	}
	return r.uninstall(ctx)
}

// checkImages returns an error if the recovery instance writes to an image that it was not created with. Those writes would not
// be returned to the cluster.
func (r RecoveryInstance) checkImages(ctx context.Context) error {
	if isDefined, err := r.isListed(ctx, "--all"); !isDefined {
		return err
	}
	doc, err := virsh(ctx, "dumpxml", r.UUID)
	if err != nil {
		return err
	}
	current, err := definition.Read(doc)
	if err != nil {
		return err
	}
	for _, disk := range current.WritableDisks() {
		if file := current.DiskFile(disk); file == "" || file != r.initialDefinition.DiskFile(disk) {
			return fmt.Errorf("the disk %s of %s was added, or has an external snapshot; detach the disk, or merge the snapshot with virsh blockcommit", disk, r.Name)
		}
	}
	return nil
}
