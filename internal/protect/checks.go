package protect

import (
	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// The functions here are pure: they take what libvirt and QEMU report, and return nil or a *ft.Refusal.

// Finding says what already exists where a secondary is to be built.
type Finding uint8

// The findings.
const (
	FindNothing Finding = iota
	FindSame            // the same secondary, from an earlier request
	FindOld             // an old one that may be removed
	FindWhole           // an old one that may be removed only if the ledger has ruled it out; comes with an error
)

// JudgeBuild decides what to do with an existing guest that has the UUID of the secondary to build. st is the state of
// its QEMU, if it runs.
//
// Only a secondary that is certainly obsolete is removed: one that is fenced, or one of an earlier generation that is
// not in COLO. A secondary in COLO may be all that is left of its guest, unless the ledger says otherwise.
func JudgeBuild(host ft.HostID, want ft.PairMark, g ft.Guest, st State) (Finding, error) {
	have, err := secondaryMark(host, want.Name, g)
	if err != nil {
		return FindNothing, err
	}
	switch {
	case have.Outdated && !g.State.Active():
		return FindOld, nil // even of an earlier pair of this guest, with higher generations
	case st.Run == "inmigrate" && st.Mode != "secondary" && have.Peer.Host != want.Replication.Peer.Host:
		return FindOld, nil // it waits for a primary that was failed over in the middle of its move
	case have.Generation > want.Replication.Generation && neverWhole(g, st):
		return FindOld, nil // left behind when this host was cut off
	case have.Generation > want.Replication.Generation:
		return FindNothing, refuse(ft.RefusedClash, "%s has a newer secondary of %s: generation %d, not %d", host, want.Name, have.Generation, want.Replication.Generation)
	case have.Generation == want.Replication.Generation && have.Outdated:
		return FindNothing, refuse(ft.RefusedFenced, "generation %d of %s on %s is fenced", have.Generation, want.Name, host)
	case have.Generation == want.Replication.Generation:
		return FindSame, nil
	case !have.Outdated && st.Mode == "secondary":
		return FindWhole, refuse(ft.RefusedClash, "%s has a secondary of %s that may protect (generation %d): fence it first", host, want.Name, have.Generation)
	}
	return FindOld, nil
}

// neverWhole reports whether a secondary never had all of its guest: it still waits for its primary, or its disks were
// never copied completely.
func neverWhole(g ft.Guest, st State) bool {
	if g.State.Active() {
		return st.Run == "inmigrate" && st.Mode != "secondary"
	}
	return g.Pair.Mechanism == ft.MechanismMirror && g.Pair.Replication.State == ft.ProtectionSeeding
}

// secondaryMark returns the mark of a guest after checking that it is the secondary of this COLO or mirrored pair.
// Nothing else is ever ended or promoted.
func secondaryMark(host ft.HostID, pair string, g ft.Guest) (*ft.Replication, error) {
	switch {
	case g.Pair == nil || g.Pair.Replication == nil || !g.Pair.Mechanism.OneGuest():
		return nil, refuse(ft.RefusedClash, "%s on %s (%s, %v) is not a half of a COLO pair: it is not touched", g.Name, host, g.UUID, g.State)
	case g.Pair.Name != pair:
		return nil, refuse(ft.RefusedClash, "%s on %s is the %v of %s, not of %s: it is not touched", g.Name, host, g.Pair.Role, g.Pair.Name, pair)
	case g.Pair.Role != ft.RoleSecondary:
		return nil, refuse(ft.RefusedNotSecondary, "%s on %s is the %v of %s: it is not touched", g.Name, host, g.Pair.Role, pair)
	}
	return g.Pair.Replication, nil
}

// JudgeDrop checks that a secondary may be removed: it must be of the requested generation or an earlier one.
func JudgeDrop(host ft.HostID, r wire.SecondaryRef, g ft.Guest) error {
	have, err := secondaryMark(host, r.Pair, g)
	if err == nil && have.Generation > r.Generation {
		return refuse(ft.RefusedClash, "%s on %s is of generation %d, not %d: it is not touched", g.Name, host, have.Generation, r.Generation)
	}
	return err
}

// JudgePromote checks that a guest may be promoted. done means that it already was.
func JudgePromote(host ft.HostID, r wire.SecondaryRef, g ft.Guest, st State) (done bool, err error) {
	if g.Pair != nil && g.Pair.Mechanism == ft.MechanismMirror {
		return judgeTakeOver(host, r, g, st)
	}
	if !g.State.Active() {
		return false, refuse(ft.RefusedNotHere, "%s does not run on %s: it has no guest to continue", g.Name, host)
	}
	if p := g.Pair; p != nil && p.Role == ft.RolePrimary && p.Name == r.Pair && p.Replication != nil && p.Replication.Generation == r.Generation && st.Mode == "none" {
		return true, nil // even if it is paused because its agent lost the leader: that is no reason to refuse
	}
	have, err := secondaryMark(host, r.Pair, g)
	switch {
	case err != nil:
		return false, err
	case have.Outdated:
		return false, refuse(ft.RefusedFenced, "%s on %s is fenced: another secondary protects", g.Name, host)
	case have.Generation != r.Generation:
		return false, refuse(ft.RefusedFenced, "%s on %s is of generation %d, not %d", g.Name, host, have.Generation, r.Generation)
	case st.Mode == "secondary", st.Mode == "none" && st.Running: // or an agent promoted it, then restarted
		return false, nil
	}
	return false, refuse(ft.RefusedNotSecondary, "%s on %s is %s and was never in COLO: it has no guest to continue", g.Name, host, st.Run)
}

// judgeTakeOver is JudgePromote for the copy of a mirrored guest. It needs no running process: only the disks count.
func judgeTakeOver(host ft.HostID, r wire.SecondaryRef, g ft.Guest, st State) (done bool, err error) {
	if p := g.Pair; p.Role == ft.RolePrimary && p.Name == r.Pair && p.Replication != nil && p.Replication.Generation <= r.Generation && st.Run != "inmigrate" {
		if r.Outdated > 0 && p.Replication.Generation < r.Generation {
			return false, judgeOutdated(host, r, g, st)
		}
		return g.State.Active(), nil // if shut off: the agent was stopped before it started the guest
	}
	have, err := secondaryMark(host, r.Pair, g)
	switch {
	case err != nil:
		return false, err
	case r.Outdated > 0:
		return false, judgeOutdated(host, r, g, st)
	case have.Outdated:
		return false, refuse(ft.RefusedFenced, "the copy of %s on %s is fenced: another one is current", g.Name, host)
	case have.Generation != r.Generation:
		return false, refuse(ft.RefusedFenced, "the copy of %s on %s is of generation %d, not %d", g.Name, host, have.Generation, r.Generation)
	case have.State != ft.ProtectionProtected:
		return false, refuse(ft.RefusedNotSecondary, "the copy of %s on %s was never complete", g.Name, host)
	}
	return false, nil
}

// judgeOutdated checks that a guest may be started from disks that lack writes, because an operator has asked for these.
func judgeOutdated(host ft.HostID, r wire.SecondaryRef, g ft.Guest, st State) error {
	switch have := g.Pair.Replication.Generation; {
	case have != r.Outdated:
		return refuse(ft.RefusedFenced, "the replica of %s on %s is of generation %d, not %d", g.Name, host, have, r.Outdated)
	case !g.Pair.WasComplete():
		return refuse(ft.RefusedNotSecondary, "the replica of %s on %s was never complete", g.Name, host)
	case st.Running || g.Pair.WasPrimary() && g.State.Active():
		return refuse(ft.RefusedNotSecondary, "%s was started from its old disks on %s: stop it there with virsh destroy", g.Name, host)
	}
	return nil
}
