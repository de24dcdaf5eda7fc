package leader

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// A group is a set of guests that back each other up, such as the members of a database cluster, and should be spread over
// fault domains. This file has the rules for moving their members: only one member moves at a time, and no move may make the
// group's placement worse. It also finds the groups that the leader's own plans should include.

// groupJudge returns the evaluator for the placement of the view's groups. It is built on first use in each Step.
func (d *decision) groupJudge() *fdmatrix.Groups {
	if d.groups == nil {
		d.groups = fdmatrix.NewGroups(d.placementTable())
	}
	return d.groups
}

// placementHarm returns a score for how badly a group is placed. Higher is worse.
func (d *decision) placementHarm(g *ft.Group) int {
	// A negative host index stands for a member that is not running.
	return d.groupJudge().Harm(g, slices.DeleteFunc(d.groupJudge().MemberHosts(g), func(h int) bool { return h < 0 }))
}

// checkGroup checks a move against the guest's group. busy is true if another member of the group is already moving. Otherwise
// why is the reason, if any, for which the move would make the group's placement worse.
func (d *decision) checkGroup(m ft.Move) (busy bool, why string) {
	s, pair := &d.view.Snapshot, d.pairOfRun(m.Pair)
	if len(s.Groups) == 0 || pair.Mechanism.IsMirroredOrCOLO() || m.To == "" {
		return false, ""
	}
	group := s.GroupOf(uuidOfPair(pair))
	if group == nil {
		return false, ""
	}
	if MemberOnTheWay(s, nil, d.state.Ledger.FailoverRecords, uuidOfPair(pair)) != "" {
		return true, ""
	}
	for _, o := range d.openMoves { // openMoves includes the moves of this Step, which the ledger does not have yet
		if p := d.pairOfRun(o.Pair); p != nil && !p.Mechanism.IsMirroredOrCOLO() && s.GroupOf(uuidOfPair(p)) == group {
			return true, ""
		}
	}
	afterMove := *group
	afterMove.Members = slices.Clone(afterMove.Members)
	for i := range afterMove.Members {
		if afterMove.Members[i].UUID == uuidOfPair(pair) {
			afterMove.Members[i].Host = m.To
		}
	}
	if d.placementHarm(&afterMove) > d.placementHarm(group) {
		return false, fmt.Sprintf("group %s would lose more members if one fault domain failed", group.Name)
	}
	return false, ""
}

// MemberOnTheWay returns the name of another member of the guest's group that is being migrated or switched over, and so may
// pause briefly. It returns an empty string if there is none, or if the guest is in no group. run and records come from the
// ledger, and run may be nil.
func MemberOnTheWay(s *ft.Snapshot, run *ft.Run, records []ft.FailoverRecord, uuid string) string {
	group := s.GroupOf(uuid)
	if group == nil {
		return ""
	}
	for i := range group.Members {
		m := &group.Members[i]
		isFailingOver := slices.ContainsFunc(records, func(w ft.FailoverRecord) bool { return w.Pair == m.Pair && w.FailoverInProgress() })
		migrating := run != nil && isMigratingMember(run, m)
		if m.UUID != uuid && (isFailingOver || migrating) {
			return m.Domain
		}
	}
	return ""
}

// isMigratingMember reports whether a plan is moving a group member now. It also compares the hosts, because the replica of a mirrored
// guest has the guest's name.
func isMigratingMember(run *ft.Run, g *ft.GroupMember) bool {
	for i, m := range run.Plan.Moves {
		involvesHost := m.From == g.Host || m.To == g.Host
		if run.Moves[i].Phase == ft.MoveIntent && m.Domain == g.Domain && involvesHost {
			return true
		}
	}
	return false
}

// unrepairedGroups lists the groups that a run should have repaired and did not, if another plan may
// succeed.
func (d *decision) unrepairedGroups(run *ft.Run) []string {
	out, table := []string{}, d.placementTable()
	for i, m := range run.Plan.Moves {
		if m.Group == "" || slices.Contains(out, m.Group) {
			continue
		}
		if run.Moves[i].Phase == ft.MoveDone || !retryOptionsOf(run.Moves[i].Code).canReplan {
			continue
		}
		for g := range table.Snapshot.Groups {
			if group := &table.Snapshot.Groups[g]; group.Name == m.Group && (d.placementHarm(group) > 0 || hasMemberToDrain(table, group)) {
				out = append(out, m.Group)
			}
		}
	}
	return out
}

// hasMemberToDrain reports whether a movable member is on a host that is being drained.
func hasMemberToDrain(table *fdmatrix.Table, g *ft.Group) bool {
	return slices.ContainsFunc(g.Members, func(m ft.GroupMember) bool {
		movable := !m.Pinned && m.Pair == "" && m.Down == "" // running, and in no pair
		return movable && slices.ContainsFunc(table.Snapshot.Hosts, func(h ft.Host) bool { return h.Name == m.Host && h.Draining })
	})
}

// groupsToDrain lists the groups with members on hosts that are being drained, except those with a
// recent failed move.
func (d *decision) groupsToDrain() []string {
	out := []string{}
	table, last := d.placementTable(), d.state.Ledger.Run
	endedRecently := last != nil && last.Cancel == nil && d.ago(last.Ended) < drainCooldown
	for i := range table.Snapshot.Groups {
		g := &table.Snapshot.Groups[i]
		failed := endedRecently && slices.ContainsFunc(last.Plan.Moves, func(m ft.Move) bool {
			return m.Group == g.Name && last.Moves[m.ID-1].Phase == ft.MoveFailed
		})
		if !failed && hasMemberToDrain(table, g) {
			out = append(out, g.Name)
		}
	}
	return out
}

// groupsDueForRepair lists the groups that the automatic mode should repair: those whose violation has lasted
// long enough, and those with members on hosts that are being drained. Groups with a recent move are
// left out.
func (d *decision) groupsDueForRepair(inCooldown map[string]bool) []string {
	out := d.groupsToDrain()
	for _, x := range d.state.Ledger.Compliance.Groups {
		if x.Status == ft.PairNonCompliant && d.ago(x.Since) >= d.state.Settings.Auto.After && !slices.Contains(out, x.Pair) { // x.Pair is the group's name
			out = append(out, x.Pair)
		}
	}
	for moved := range inCooldown {
		if group, _, member := strings.Cut(moved, "/"); member { // see ft.Group.Key
			out = slices.DeleteFunc(out, func(name string) bool { return name == group })
		}
	}
	return out
}
