// Package notes words the side effects that several families of goals have. It sends no request.
package notes

import (
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// libvirt's snapshots and backup checkpoints are stored in a guest's images, so they stay on a host when the guest moves away.
// The functions in this file tell the operator in advance what will happen to them. The type ft.LibvirtSnapshots describes them,
// and Protection.Left lists them for each host that the guest has left. They have nothing to do with the restore points on an
// archive.

// Leaving tells the operator which snapshots and checkpoints stay on a guest's host after a switchover or failover,
// according to the last report.
func Leaving(log operation.Log, p overview.PairStatus) {
	switch {
	case p.Protection == nil:
	case p.Primary == nil: // The guest is shut off.
		log.Note(p.Called(), p.Protection.LeftOn("its old host")...)
	default:
		log.Note(p.Called(), p.Protection.LeftOn(p.Primary.Host)...)
	}
}

// Removals tells the operator what a plan does to the snapshots and checkpoints in the replicas that it removes, and to
// stale copies that are being kept.
func Removals(log operation.Log, s overview.Status, plan ft.Plan) {
	if len(plan.Moves) == 0 {
		return
	}
	for _, p := range s.Pairs {
		if i := slices.IndexFunc(plan.Moves, func(m ft.Move) bool { return m.Pair == p.Name && !m.Unpaired }); i >= 0 {
			Removal(log, p, plan.Moves[i])
		}
	}
	for _, m := range plan.Moves {
		if m.To != "" {
			KeptCopies(log, s, m.Pair, m.To)
		}
	}
}

// Removal is like Removals, for a single move. A move without a source host removes the outdated replica. The zero Move
// stands for the removal of the pair.
func Removal(log operation.Log, p overview.PairStatus, m ft.Move) {
	if p.Protection == nil {
		return
	}
	for _, h := range phrase.InOrder(slices.Collect(maps.Keys(p.Protection.SnapshotsElsewhere))) {
		isOtherHost := m.To != "" && h != m.From
		if isOtherHost && summary.HasReplicaCount(&p) && summary.SetOf(&p).On(h) {
			continue // The move does not affect this replica.
		}
		if h == m.To {
			oldImages(log, p.Called(), h, p.Protection.SnapshotsElsewhere[h])
		} else if h == m.From || m.From == "" {
			Removed(log, p.Called(), h, p.Protection.SnapshotsElsewhere[h], "")
		}
	}
}

// NewReplica tells the operator, before there is a plan, what a new replica does to the snapshots and checkpoints in the
// pair's old replicas. to is the requested host, or empty for any host.
func NewReplica(log operation.Log, s overview.Status, pair string, to ft.HostID) {
	switch p := operation.PairOf(s, pair); {
	case p == nil || p.Protection == nil || len(p.Secondaries) > 0:
	case to != "":
		Removal(log, *p, ft.Move{To: to})
	default:
		for _, h := range phrase.InOrder(slices.Collect(maps.Keys(p.Protection.SnapshotsElsewhere))) {
			oldImages(log, p.Called(), h, p.Protection.SnapshotsElsewhere[h])
		}
	}
}

// oldImages tells the operator what happens to the snapshots and checkpoints on a host that may get the guest's next replica.
// Only that host can tell whether its old images can be reused. points may be nil.
func oldImages(log operation.Log, pair string, host ft.HostID, points *ft.LibvirtSnapshots) {
	Removed(log, pair, host, points, fmt.Sprintf("unless its old copy on %s can be resynced, ", host))
}

// Emptying tells the operator what happens to a guest's snapshots and checkpoints when the hosts are drained. The guest
// moves without them, and the replica that contains them is removed.
func Emptying(log operation.Log, p overview.PairStatus, hosts []ft.HostID) {
	if p.Protection == nil || p.Primary == nil || len(p.Secondaries) == 0 {
		return
	}
	if operation.IsOn(p.Primary, hosts) {
		Removed(log, p.Called(), p.Primary.Host, p.Protection.LibvirtSnapshots, "")
	}
	for _, h := range summary.SetOf(&p).Hosts() {
		if slices.Contains(hosts, h) {
			Removed(log, p.Called(), h, p.Protection.SnapshotsElsewhere[h], "")
		}
	}
}

// Removed tells the operator what happens to the snapshots and checkpoints in a replica that is removed. points may be nil.
// proviso is a condition to print first, and may be empty.
func Removed(log operation.Log, pair string, host ft.HostID, points *ft.LibvirtSnapshots, proviso string) {
	if points == nil {
		return
	}
	if points.Snapshots.Count > 0 {
		log.Note(pair, proviso+fmt.Sprintf("its images on %s are kept, because they have its snapshots (%v)", host, points.Snapshots),
			"libvirt forgets these snapshots, and their descriptions are saved beside the images. ftctl status then lists the images as unused")
	}
	if points.Checkpoints.Count > 0 {
		log.Note(pair, proviso+fmt.Sprintf("its backup checkpoints on %s (%v) are deleted, so that chain of backups cannot be continued", host, points.Checkpoints))
	}
}

// KeptCopies warns if a new replica of the guest would overwrite a stale copy (the guest's old images, for example from
// before a failover) that is being kept. destination is the host of the new replica. If it is empty, the leader chooses the
// host, so every kept copy is at risk. No replica overwrites a copy that may hold unique writes.
func KeptCopies(log operation.Log, s overview.Status, guest string, destination ft.HostID) {
	for _, old := range s.StaleCopies {
		isAtRisk := old.Kept && !old.Unique
		if !isAtRisk || destination != "" && destination != old.Host {
			continue
		}
		if slices.ContainsFunc(summary.Find(&s, guest), func(g *overview.GuestStatus) bool { return g.UUID == old.UUID }) {
			log.Warn("a replica on %s overwrites the old copy of %s there; %s", old.Host, old.Name, old.Reason)
		}
	}
}
