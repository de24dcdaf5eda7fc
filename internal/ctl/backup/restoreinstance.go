package backup

import (
	"context"
	"fmt"
	"time"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/restore"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/phrase"
)

// A recovery instance is a guest that was booted from a restore point on the archive, the backup server, for example after the
// loss of a site. The data that it writes exists only there, until "ftctl restore --home" returns that data to the cluster.

// removeRecoveryInstance implements "ftctl restore --remove". name is the name of the recovery instance, or of its original
// guest. If the instance has writes that have not been returned to the cluster, and it had a network, the user must accept
// their loss.
func (r *restoreRun) removeRecoveryInstance(ctx context.Context, name string) error {
	recoveryInstance, original, err := r.findRecoveryInstance(name)
	if err != nil {
		return err
	}
	isRunning, err := recoveryInstance.IsRunning(ctx)
	if err != nil {
		return err
	}
	if isRunning || !recoveryInstance.IsReturned() {
		r.Warn("to keep the data of %s, run %s in the cluster, which replaces the current data of %s",
			recoveryInstance.Name, text.Command("ftctl restore {} --home", original), original)
		loss := fmt.Sprintf("the data that %s wrote until %s exists only here, and would be lost",
			recoveryInstance.Name, recoveryInstance.LastWrite().Format(time.DateTime))
		if !recoveryInstance.IsConnected() { // Without a network, the instance has served no clients, so a warning is enough.
			r.Warn("%s", loss)
		} else if err := r.acceptLoss(ctx, r.Yes, loss); err != nil {
			return err
		}
	} else if recoveryInstance.AwaitsPoint() {
		r.Warn("%s has had no restore point since it returned to the cluster, so only the cluster would have the data that it wrote here", original)
	}
	answer := restoreAnswer{Version: 1, Guests: []restoredGuest{}, Removed: recoveryInstance.Name}
	if r.IsDryRun() {
		return r.PrintDryRun(answer, "%s would be removed", recoveryInstance.Name)
	}
	if err := r.AskToConfirm(ctx, nothingChanged, "Remove %s?", recoveryInstance.Name); err != nil {
		return err
	}
	if err := recoveryInstance.Remove(ctx); err != nil {
		return err
	}
	r.NoteChange()
	return r.Result(answer, recoveryInstance.Name+" was removed")
}

// findRecoveryInstance returns the recovery instance that name refers to, and the name of its original guest. name is the
// instance's name, or the original's name or UUID. It fails unless exactly one instance matches.
func (r *restoreRun) findRecoveryInstance(name string) (found restore.RecoveryInstance, original string, err error) {
	histories, err := restore.Histories(r.site.Store())
	if err != nil {
		return found, "", err
	}
	var names []string
	for _, h := range histories {
		for _, recoveryInstance := range restore.RecoveryInstancesOf(h.Guest) {
			isOfGuest := h.Name == name || h.Guest.UUID == name
			matchesAs := r.copyName == "" || recoveryInstance.Name == definition.RestoredName(r.copyName)
			matches := isOfGuest && matchesAs || recoveryInstance.Name == name
			if matches && !ft.IsRehearsed(recoveryInstance.Name) {
				found = recoveryInstance
				original = h.Name
				names = append(names, recoveryInstance.Name)
			}
		}
	}
	switch len(names) {
	case 0:
		err = exit.New(exit.Usage, fmt.Sprintf("this machine has no recovery instance named %q, and none for a guest with that name", name), "virsh list --all lists them; to remove a rehearsal, run "+phrase.RemoveRehearsal)
	case 1:
	default:
		err = exit.New(exit.Usage, fmt.Sprintf("%s was restored as %s", original, text.List(names)), "give one of these names")
	}
	return found, original, err
}
