package summary

import (
	"fmt"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// suggestedCommand returns the command that fixes a guest's state or protection, or the zero Command if there is none. unique is true if no
// other guest has the same name. p may be nil.
func suggestedCommand(s *overview.Status, g *overview.GuestStatus, p *overview.PairStatus, unique bool) overview.Command {
	name := g.Name
	switch {
	case p == nil:
	case unique && p.Mechanism.IsMirroredOrCOLO(): // The pair may be called after an old copy, which no command finds.
	case unique:
		name = p.Called()
	case p.Name == g.Name && g.UUID != "": // The pair's name is ambiguous too.
		name = g.UUID
	default:
		name = p.Name
	}
	if flags, can := failoverFlags(g.Recovery); can {
		return overview.Command{Line: Command("ftctl failover", name, flags)}
	}
	state := DisplayStateOf(g)
	noOtherAdvice := g.Recovery == "" && g.Detail == ""
	switch {
	case state == Unprotected && unique: // A guest with an ambiguous name must be renamed first.
		return overview.Command{Line: Command("ftctl protect", name, MirrorFlag(s))}
	case state == Degraded && lacksReplica(p) && noOtherAdvice:
		return overview.Command{Line: Command("ftctl protect", name, "")}
	}
	return overview.Command{}
}

// MirrorFlag returns the flag that ftctl protect needs to mirror a guest in this cluster, which is empty unless the default
// kind is COLO. Advice never suggests COLO, because many guests and hosts do not support it.
func MirrorFlag(s *overview.Status) string {
	if s.DefaultKind.Has(ft.LockStep) {
		return " --kind mirror"
	}
	return ""
}

// lacksReplica reports whether p is a mirrored or COLO guest without a secondary. p may be nil.
func lacksReplica(p *overview.PairStatus) bool {
	return p != nil && p.Status == ft.PairUnprotected && p.Mechanism.IsMirroredOrCOLO()
}

// failoverFlags returns the flags that ftctl failover needs for a kind of recovery. can is false if ftctl failover does not
// apply.
func failoverFlags(r overview.Recovery) (flags string, can bool) {
	switch r {
	case overview.RecoveryWaits, overview.RecoveryConfirm, overview.RecoveryCheck:
		return "", true
	case overview.RecoveryForce:
		return " --force", true
	case overview.RecoveryOutdated:
		return " --outdated", true
	default:
		return "", false
	}
}

// Command returns a shell command line with a name as its argument. The name is quoted if necessary, and follows "--" if it
// looks like a flag.
func Command(program, name, flags string) string {
	return text.Command(program+" {}"+flags, name)
}

// FormatCommand formats a command for use in a sentence, with the host on which to run it if there is one.
func FormatCommand(c overview.Command) string {
	if c.On == "" {
		return c.Line
	}
	return fmt.Sprintf("on %s: %s", c.On, c.Line)
}

// Protection returns the protection of a guest, with the progress of a running resync, such as "syncing 41 %".
func Protection(g *overview.GuestStatus) string {
	if g.Protection != overview.ProtectionLevelSyncing || g.Sync == nil {
		return string(g.Protection)
	}
	return fmt.Sprintf("%s %d %%", g.Protection, g.Sync.Percent)
}

// Why returns the reason for a guest's state. For a protected guest it adds the detail, such as a running switchover, and for a
// syncing guest the remaining time.
func Why(g *overview.GuestStatus) string {
	if DisplayStateOf(g) == Protected && g.Detail != "" {
		return joined(g.Reason, "; ", g.Detail)
	}
	if g.Protection != overview.ProtectionLevelSyncing || g.Sync == nil || g.Sync.LeftS == 0 {
		return g.Reason
	}
	return fmt.Sprintf("%s; about %s left", g.Reason, Seconds(g.Sync.LeftS))
}

// Clock formats the time of day in the local time zone.
func Clock(t time.Time) string { return ft.ZonedTime(t.Local()) }

// joined puts a separator between two texts, unless one is empty.
func joined(a, separator, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + separator + b
}

// Verdict says in a few words whether a guest is safe.
func Verdict(g *overview.GuestStatus) string {
	switch state := DisplayStateOf(g); state {
	case Down, Paused, Off:
		if LacksCopy(g) {
			return "is off, and is missing a copy of its data"
		}
		return "is " + string(state)
	case Unknown:
		return "may be down"
	case Protected:
		waits := ""
		if g.IfLost.Confirm {
			waits = "its failover waits for an operator"
		}
		if Short(g) {
			return joined("runs, and is protected by "+SetOfGuest(g).String(), ", but ", waits)
		}
		return joined("runs, and is protected", ", but ", joined(waits, "; ", g.Reason))
	case StandbyOnly:
		return "runs and has a secondary, but ftagent would not promote it"
	case Degraded:
		return "runs, but its protection is degraded"
	case Syncing:
		return "runs, but is not protected yet"
	case Suspended:
		return "runs, but its protection is suspended"
	default:
		return "runs without protection"
	}
}

// Replica describes how far the replica of a running guest is behind. It returns an empty string if the guest has no replica or
// the lag is unknown.
func Replica(g *overview.GuestStatus) string {
	switch {
	case g.Replica == "" || g.State != overview.ServiceRunning:
		return ""
	case g.Protection == overview.ProtectionLevelSyncing:
		return "not in sync yet"
	case g.IfLost.Impact == overview.ImpactContinues && g.LagS > 0:
		return "in lock-step, the last checkpoint was " + Seconds(g.LagS) + " ago"
	case g.LagS > 0:
		return "it has not responded for " + Seconds(g.LagS)
	case g.IfLost.Impact == overview.ImpactRestarts && g.IsReplicated():
		return "in sync, no lag; it has every acknowledged write"
	}
	return ""
}

// FailoversWait is what every view says if the operator has chosen to confirm each failover. It returns an empty string
// otherwise, and for a cluster without protected guests.
func FailoversWait(s *overview.Status) string {
	if !s.Failover.WaitsForOperator() || len(s.Pairs) == 0 {
		return ""
	}
	return "failovers wait for an operator, because failover.mode is confirm"
}

// SeePromotion says where to learn how a pair gets a promotion program.
const SeePromotion = `for a program that does so, see "Provide a promotion program" in man 7 ftagent`

// UnlessPromoted completes the statement that a replicated pair without a promotion program stays down when it loses its
// primary.
const UnlessPromoted = "unless you or the application promote the secondary"
