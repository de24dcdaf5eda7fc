package scenarios

import (
	"slices"
	"time"

	"ftagent/internal/ft"
)

// oneInstant is the check of rollbacks of several guests.
const oneInstant Check = "no guest runs beside others from another time"

// twoGuestsWithAnInstant is a prefix for choices.
const twoGuestsWithAnInstant = "guest g2 ANY; ftctl protect g1; ftctl protect g2; ftctl points g1 g2 --now; "

// duringJointRollback is a prefix for choices. It starts a rollback of two guests in the background, and waits for a random stage.
const duringJointRollback = twoGuestsWithAnInstant +
	"& restore g1 g2 --in-place --shutdown-wait 2s --no-undo|--no-undo|-; " +
	"restoring g1|g2 fetching|stopping|saving|completing|committing|writing|starting; "

// repeatJointRollback is a suffix for choices. It leaves no guest waiting for the other.
const repeatJointRollback = "; wait 20; join; ftctl restore g1 g2 --in-place --shutdown-wait 2s --no-undo --at=1|-; ftctl restore g1 --cancel --force"

var jointRollbacks = []choice{
	{3, duringJointRollback + "off|cut|kill-agent @g1|@g2|@leader; wait 1|25|70; mend @away.1; virsh g1|g2 start" + repeatJointRollback},
	{1, duringJointRollback + "off @g1|@g2; wait 70; advice g1; advice g2; mend @away.1" + repeatJointRollback},
	{1, duringJointRollback + "restart-agent|restart-libvirt|kill-relay @g1|@g2" + repeatJointRollback},
	{1, duringJointRollback + "ftctl cancel @operation" + repeatJointRollback},
	{2, duringJointRollback + "restoring g1|g2 starting; off|cut|kill-agent @g1|@g2|@g1.1|@leader; wait 25|70; mend @away.1" + repeatJointRollback},
	{3, twoGuestsWithAnInstant + "ctrl-c|kill-ftctl 5|7|9|11 restore g1 g2 --in-place --shutdown-wait 2s --no-undo" + repeatJointRollback},
	{1, duringJointRollback + "ftctl start|switch|unprotect g1|g2; virsh g1|g2 start" + repeatJointRollback},
}

// jointModel follows the last rollback of several guests.
type jointModel struct {
	members  []*guest // nil if there is none, or if the operator has accepted guests from different times
	restored map[*guest]bool
	// written has the hosts on which the members were rolled back, until a command has completed or ended that rollback.
	written map[*guest]ft.HostID
}

func (m *jointModel) isMixed() bool {
	return slices.ContainsFunc(m.members, func(g *guest) bool { return m.restored[g] != m.restored[m.members[0]] })
}

// begins updates the model when a command starts. subjects are the guests that the command may change.
func (m *jointModel) begins(args Step, subjects []*guest) {
	isRestore := args[0] == "restore" && !args.has("--cancel")
	isJoint := isRestore && len(subjects) > 1 && !args.has("--all")
	m.forgetWritten(args, subjects, isJoint)
	switch {
	case len(subjects) == 0, isJoint && len(m.written) > 0:
	case isJoint && m.restored == nil, isJoint && m.members != nil && !m.isMixed():
		*m = jointModel{members: subjects, restored: map[*guest]bool{}, written: map[*guest]ft.HostID{}}
	case isJoint:
	case isRestore, args.has("--outdated"), args.has("--cancel") && args.has("--force"):
		m.members = nil
	}
}

// forgetWritten allows the guests to be rolled back again for which a command justifies that. Once all members have left the hosts of
// their rollback, nothing shows that it is unfinished.
func (m *jointModel) forgetWritten(args Step, subjects []*guest, isJoint bool) {
	isRecorded := slices.ContainsFunc(subjects, func(g *guest) bool { return m.written[g] == g.primaryHost })
	switch {
	case len(subjects) == 0:
	case args.has("--outdated"):
		delete(m.written, subjects[0])
	case args[0] == "restore" && !(isJoint && isRecorded):
		clear(m.written)
	}
}

// ended resumes the checks once a rollback has brought all its guests to one instant again.
func (m *jointModel) ended(c *command, subjects []*guest) {
	isJoint := c.args[0] == "restore" && len(subjects) > 1 && !c.args.has("--all")
	if isJoint && c.Code == 0 {
		clear(m.written)
	}
	if isJoint && c.Code == 0 && !c.overlapped {
		*m = jointModel{}
	}
}

// suspend ends the checks until a rollback has brought its guests to one instant. The world does not report the restore of a guest that
// is recreated, as after its deletion or a disaster.
func (m *jointModel) suspend() { *m = jointModel{restored: map[*guest]bool{}} }

// noteRollback records that a guest's disks on a host were rolled back. It returns an error if that discards what the guest has
// written since an earlier attempt at the same rollback.
func (m *jointModel) noteRollback(g *guest, host ft.HostID) error {
	if host != g.primaryHost {
		return nil
	}
	if m.written[g] != "" && !g.isRolledBack {
		return found(Once, "%s is rolled back again on %s, although the command only had to complete its rollback", g.name, host)
	}
	if m.members != nil {
		m.restored[g] = true
		m.written[g] = host
	}
	return nil
}

// checkOneInstant checks that no member runs while some members are rolled back and others are not.
func (p *player) checkOneInstant() error {
	if slices.ContainsFunc(p.joint.members, func(g *guest) bool { return g.deleted }) {
		p.joint.suspend()
	}
	if !p.joint.isMixed() {
		return nil
	}
	for _, g := range p.joint.members {
		for _, c := range p.world.Copies(g.uuid) {
			if c.Active && !c.Replica {
				return found(oneInstant, "%s runs on %s, although only some guests of its rollback are restored", g.name, c.Host)
			}
		}
	}
	return nil
}

// awaitRestoreStage waits until the status shows that the restore of a guest has reached a stage.
func (p *player) awaitRestoreStage(g *guest, stage ft.RestoreStage) {
	hasReached := func(r ft.RestoreProgress) bool { return r.UUID == g.uuid && !r.Stage.Before(stage) }
	for began := time.Now(); p.failure == nil; p.sleep(100 * time.Millisecond) {
		if slices.ContainsFunc(p.status().Restores, hasReached) {
			return
		}
		if len(p.running) == 0 || time.Since(began) > endsWithin {
			p.skip("restoring", "the restore has ended before that stage")
			return
		}
	}
}
