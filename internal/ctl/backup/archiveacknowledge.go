package backup

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func (a *Ftctl) archiveAcknowledgeCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "acknowledge NAME", Short: "Confirm reduced or suspicious backups, or your copy of the passphrase", Args: a.OneArg("NAME"),
		Long: `Clears the warnings about stopped or reduced backups for one archive. The cluster raises such a
warning when an archive is removed, and when a guest's restore points lose a disk or get a shorter
retention, for example after the guest is renamed.

It also clears the warning about a backup that looks like the work of ransomware. The restore point
before that backup stays held for another week.

The command also confirms that you have a copy of the archive's passphrase outside the archive. The
cluster asks for that once the archive encrypts TPM states or all restore points.`,
		Example: "  ftctl archive acknowledge far",
	}
	return a.setClusterAction(a.ChangeFlags(c), func(ctx context.Context, cl Cluster, args []string) error {
		name := args[0]
		answer := archiveChangeAnswer{Archive: name}
		s, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		warnings := slices.DeleteFunc(slices.Clone(s.Alarms), func(alarm ft.Alarm) bool {
			return alarm.Archive != name || !slices.Contains([]string{ft.AlarmBackupReduced, ft.AlarmSuspiciousBackup, ft.AlarmPassphrase}, alarm.Code)
		})
		if len(warnings) == 0 {
			return a.Result(answer, "There is no warning to acknowledge for the archive "+text.Line(name)+".")
		}
		for _, warning := range warnings {
			a.Say("%s", text.Line(cmp.Or(warning.Change, warning.Text)))
		}
		if !a.IsDryRun() {
			if err := a.AskToConfirm(ctx, nothingChanged, "%s", acknowledgeQuestion(warnings)); err != nil {
				return err
			}
		}
		request := changeArchive(cl, wire.ArchiveChange{Name: name, Acknowledge: true, By: a.By})
		return a.SendChange(ctx, request, answer, "the warnings about the archive "+name+" are acknowledged", "the warnings about the archive "+name+" would be acknowledged")
	})
}

// acknowledgeQuestion returns the question with which the operator confirms an archive's warnings.
func acknowledgeQuestion(warnings []ft.Alarm) string {
	switch {
	case !slices.ContainsFunc(warnings, func(alarm ft.Alarm) bool { return alarm.Code == ft.AlarmPassphrase }):
		return "Acknowledge this as intended?"
	case len(warnings) == 1:
		return "Do you have a copy of the passphrase outside the archive?"
	}
	return "Do you have a copy of the passphrase outside the archive, and is the rest intended?"
}
