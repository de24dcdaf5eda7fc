package restores

import (
	"cmp"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
)

// A joint restore brings several guests, its members, back to one instant. Their hosts keep them from starting until all are
// written. This file refuses the requests that would start one of them alone, and says how to complete an interrupted one.

// checkKeepsMembers refuses a request that would separate a guest from the other members of its unfinished joint restore.
func checkKeepsMembers(host *ft.HostView, r wire.RestoreRequest) error {
	i := slices.IndexFunc(host.Restores, func(open ft.RestoreProgress) bool { return open.UUID == r.UUID })
	if i < 0 || !host.Restores[i].AwaitsMembers() {
		return nil
	}
	open := host.Restores[i]
	isLeftOut := func(member string) bool { return !slices.Contains(r.Joint.Members, member) }
	isHarmless := !slices.ContainsFunc(open.Members, isLeftOut)
	if r.Do == wire.RestoreClose {
		isHarmless = r.Force || !open.IsBarred()
	}
	if isHarmless {
		return nil
	}
	return refuse(reasons.RestoreSplitsMembers.With(r.Guest))
}

// PublishInterruptedRestores raises an alarm for each joint restore that keeps guests off although no operation is working on it,
// and advises the command that completes it.
func PublishInterruptedRestores(s *overview.Status, l *ledger.Ledger) {
	var commands []string
	for _, r := range s.Restores {
		claimsGuest := func(t ledger.Task) bool { return t.Running() && slices.Contains(t.Claims.Guests, r.UUID) }
		isWorking := r.IsFinishing() && !r.Waiting
		if !r.AwaitsMembers() || isWorking || slices.ContainsFunc(l.Tasks, claimsGuest) {
			continue
		}
		i := slices.IndexFunc(s.Guests, func(g overview.GuestStatus) bool { return g.UUID == r.UUID })
		command := repeatCommand(s, l, r)
		if i >= 0 && !r.New && s.Guests[i].Host != r.Host { // The guest has left this copy behind.
			continue
		}
		if i >= 0 {
			s.Guests[i].SetReason(reasons.AwaitsRestoredMembers.With())
			s.Guests[i].Help = overview.Command{Line: command}
		}
		if i >= 0 && s.Guests[i].State == overview.ServiceDown {
			s.Guests[i].SetRecovery(overview.RecoveryStatus{Recovery: overview.RecoveryRepair}, reasons.RestoreInterrupted.With())
		}
		if !slices.Contains(commands, command) {
			commands = append(commands, command)
			message := reasons.JointRestoreInterrupted.With(r.Guest, command)
			s.Alarms = append(s.Alarms, ft.Alarm{Code: ft.AlarmRestore, Pair: r.Guest, Host: r.Host, Text: message.String()})
		}
	}
}

// repeatCommand returns the command that completes a joint restore. It names a member by its UUID if the cluster knows no name.
func repeatCommand(s *overview.Status, l *ledger.Ledger, r ft.RestoreProgress) string {
	names := map[string]string{}
	for _, open := range s.Restores {
		names[open.UUID] = open.Guest
	}
	for _, g := range s.Guests {
		names[g.UUID] = g.Name
	}
	var members []string
	for _, uuid := range r.Members {
		members = append(members, cmp.Or(names[uuid], uuid))
	}
	slices.SortFunc(members, text.CompareNatural)
	flags := " --in-place"
	if len(l.ArchiveReports.Archives) > 1 {
		flags += " --archive " + r.Source.Archive
	}
	return text.Command("ftctl restore {}"+flags, members...)
}
