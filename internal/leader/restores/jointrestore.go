package restores

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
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
	return &ft.Fault{
		Code: ft.FaultRefused, NotApplied: true, Hint: jointRestoreHint(r.Guest),
		Text: r.Guest + " is being restored together with other guests, and could end up with data from another time",
	}
}

func jointRestoreHint(guest string) string {
	return "ftctl status " + text.Shell(guest) + " shows how to complete the restore; --cancel with --force abandons it, and accepts guests from different times"
}

// PublishInterruptedRestores raises an alarm for each joint restore that keeps guests off although no operation is working on it,
// and advises the command that completes it.
func PublishInterruptedRestores(s *ft.Status, l *ledger.Ledger) {
	var commands []string
	for _, r := range s.Restores {
		claimsGuest := func(t ledger.Task) bool { return t.Running() && slices.Contains(t.Claims.Guests, r.UUID) }
		isWorking := r.IsFinishing() && !r.Waiting
		if !r.AwaitsMembers() || isWorking || slices.ContainsFunc(l.Tasks, claimsGuest) {
			continue
		}
		i := slices.IndexFunc(s.Guests, func(g ft.GuestStatus) bool { return g.UUID == r.UUID })
		command := repeatCommand(s, r)
		if len(l.ArchiveReports.Archives) > 1 {
			command += " --archive " + r.Source.Archive
		}
		if i >= 0 && !r.New && s.Guests[i].Host != r.Host { // The guest has left this copy behind.
			continue
		}
		if i >= 0 {
			s.Guests[i].Reason = "it stays off until the guests that are restored with it are from the same time"
			s.Guests[i].Help = ft.Command{Line: command}
		}
		if i >= 0 && s.Guests[i].State == ft.ServiceDown {
			s.Guests[i].RecoveryStatus = ft.RecoveryStatus{Recovery: ft.RecoveryRepair, Detail: "its restore was interrupted"}
		}
		if !slices.Contains(commands, command) {
			commands = append(commands, command)
			message := fmt.Sprintf("%s stays off, because a restore of several guests was interrupted; to complete it, run %s", r.Guest, command)
			s.Alarms = append(s.Alarms, ft.Alarm{Code: ft.AlarmRestore, Pair: r.Guest, Host: r.Host, Text: message})
		}
	}
}

// repeatCommand returns the command that completes a joint restore. It names a member by its UUID if the cluster knows no name.
func repeatCommand(s *ft.Status, r ft.RestoreProgress) string {
	names := map[string]string{}
	for _, open := range s.Restores {
		names[open.UUID] = open.Guest
	}
	for _, g := range s.Guests {
		names[g.UUID] = g.Name
	}
	var members []string
	for _, uuid := range r.Members {
		members = append(members, text.Shell(cmp.Or(names[uuid], uuid)))
	}
	slices.SortFunc(members, text.CompareNatural)
	return "ftctl restore " + strings.Join(members, " ") + " --in-place"
}
