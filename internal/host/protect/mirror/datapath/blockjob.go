package datapath

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// This file implements the data path for a QEMU that does not allow the quorum driver. There, a mirror job sends the writes to
// the relay:
//
//	device -> top -> both -> split (the job's filter) -> foot -> libvirt's image
//	                           `-> NBD connection to the relay
//
// The nodes top, both and foot are hinges: raw nodes whose child can be switched while the guest runs. They have the same roles
// as with a quorum, so little other code needs to know the difference. Unlike a quorum, a job that has failed or ended lets
// writes complete without the relay. The disk is then Bypassed.

// splitPrefix is the name prefix of the mirror job's filter node, which is between the nodes both and foot.
const splitPrefix = "split-"

func mirrorJobID(disk string) string { return qmp.TeeJobs + disk }

// lacksQuorum reports whether an error means that QEMU does not have, or does not allow, the quorum driver.
func lacksQuorum(err error) bool { return qmp.RefusedWith(err, "'quorum'") }

// methodOf returns the method by which a disk's writes reach the relay. It returns an empty value if the disk has no "both"
// node.
func methodOf(g protect.Graph, disk string) ft.Method {
	switch {
	case !g.Has(bothPrefix + disk):
		return ""
	case childOf(g, bothPrefix+disk) != "":
		return ft.MethodJob
	}
	return ft.MethodQuorum
}

// insertJob makes a Plain disk Relayed by means of a mirror job. It builds the nodes beside the disk and attaches the device
// last, because a write that is in flight while the job starts crashes QEMU.
func insertJob(ctx context.Context, q protect.QEMU, to relay.Guest, d Disk, threads []string) error {
	if len(threads) > 1 {
		if err := checkOneThread(ctx, q, d); err != nil {
			return err
		}
	}
	target := relayConnection(relayPrefix, to, d)
	target.Export = to.WriteThroughExport(d.Name) // the job does not forward flushes
	if err := q.BlockdevAdd(ctx, target); err != nil {
		return err
	}
	bothNode := qmp.Raw{Name: bothPrefix + d.Name, Of: target.Name, NoDiscard: true}
	if err := addNodes(ctx, q, qmp.Raw{Name: footPrefix + d.Name, Of: target.Name}, bothNode, qmp.Raw{Name: topPrefix + d.Name, Of: bothNode.Name}); err != nil {
		return err
	}
	if err := (&threadMatcher{q: q, threads: threads}).match(ctx, topPrefix+d.Name, d.Image); err != nil {
		return err
	}
	if err := q.BlockdevReopen(ctx, qmp.Raw{Name: footPrefix + d.Name, Of: d.Image}); err != nil {
		return err
	}
	if err := startJob(ctx, q, d.Name); err != nil {
		return err
	}
	bothNode.Of = splitPrefix + d.Name
	if err := q.BlockdevReopen(ctx, bothNode); err != nil {
		return err
	}
	return q.QOMSet(ctx, d.device, "drive", topPrefix+d.Name)
}

// checkOneThread refuses a device that writes from several I/O threads, which is possible since QEMU 9.0. The mirror job is
// unsafe with such a device, because it does not lock its list of writes.
func checkOneThread(ctx context.Context, q protect.QEMU, d Disk) error {
	var threads []struct{}
	err := q.QOMGet(ctx, d.device, "iothread-vq-mapping", &threads)
	if len(threads) > 1 {
		return protect.Refuse(ft.RefusedDisk, "its disk %s has several I/O threads, and a QEMU without the quorum driver can mirror it only with one", d.Name)
	}
	return qmp.IgnoreRefusal(err) // QEMU refuses if the device has no such property
}

// startJob starts the mirror job of a disk, and waits until the job forwards every write to the relay.
func startJob(ctx context.Context, q protect.QEMU, disk string) error {
	if err := q.BlockdevTee(ctx, qmp.Copy{Job: mirrorJobID(disk), Source: footPrefix + disk, Target: relayPrefix + disk}, splitPrefix+disk); err != nil {
		return err
	}
	return qmp.Until(ctx, "start of the mirror job", func(ctx context.Context) (bool, error) {
		all, err := q.QueryBlockJobs(ctx)
		j := blockJob(all, disk)
		if err == nil && hasFailedToStart(j) {
			err = fmt.Errorf("it has failed: %+v", j)
		}
		return j.Status == qmp.JobReady, err
	})
}

// hasFailedToStart reports whether a mirror job that was just created is missing, has ended, or has had an I/O error.
func hasFailedToStart(j qmp.BlockJob) bool {
	return j.ID == "" || j.Status == qmp.JobConcluded || j.IOStatus != "ok"
}

// blockJob returns the mirror job of a disk, or the zero value if there is none.
func blockJob(all []qmp.BlockJob, disk string) qmp.BlockJob {
	if i := slices.IndexFunc(all, func(j qmp.BlockJob) bool { return j.ID == mirrorJobID(disk) }); i >= 0 {
		return all[i]
	}
	return qmp.BlockJob{}
}

// hasStopped reports whether an existing job may have missed a write, or has been told to complete. It returns false for a job
// that was cancelled and is gone, which the caller detects in the block graph.
func hasStopped(j qmp.BlockJob) bool {
	if j.ID == "" {
		return false
	}
	return j.IOStatus != "ok" || j.Status == qmp.JobPending || isPaused(j)
}

// isPaused reports whether one of our mirror jobs is paused. After the guest has been resumed, that is the only remaining sign
// of an I/O error in the job.
func isPaused(j qmp.BlockJob) bool { return qmp.IsTee(j.ID) && j.Paused && j.Status == qmp.JobStandby }

// drainTimeout is how long other work in QEMU may keep a healthy job paused while the monitor still responds.
const drainTimeout = 100 * time.Millisecond

// settledJobs returns QEMU's block jobs. If a mirror job is paused without an error, it waits for drainTimeout and queries
// again, so that a brief pause is not mistaken for a failure.
func settledJobs(ctx context.Context, q protect.QEMU) ([]qmp.BlockJob, error) {
	all, err := q.QueryBlockJobs(ctx)
	if !slices.ContainsFunc(all, func(j qmp.BlockJob) bool { return isPaused(j) && j.IOStatus == "ok" }) {
		return all, err
	}
	if err := clock.Sleep(ctx, drainTimeout); err != nil {
		return nil, err
	}
	return q.QueryBlockJobs(ctx)
}

// Path describes how the writes of a guest reach the relay.
type Path struct {
	Method ft.Method // empty if no disk uses the relay
	// Bypassed lists the disks whose mirror job has failed or ended, in sorted order. Their replicas may be missing
	// acknowledged writes.
	Bypassed []string
}

// Fault returns a sentence that names the bypassed disks, or an empty string if there are none.
func (p Path) Fault() string {
	if p.Bypassed == nil {
		return ""
	}
	return "the mirror job of its " + ft.NameDisks(p.Bypassed) + " failed or was cancelled"
}

// ObservePath queries QEMU for the guest's Path. It may be called while other work changes the block graph.
func ObservePath(ctx context.Context, q protect.QEMU) (Path, error) {
	g, err := q.Graph(ctx)
	if err != nil {
		return Path{}, err
	}
	return pathIn(ctx, q, g)
}

// pathIn returns the guest's Path for a block graph that has already been read.
func pathIn(ctx context.Context, q protect.QEMU, g protect.Graph) (p Path, err error) {
	var disks []string
	for _, n := range g.Nodes {
		if disk, ours := strings.CutPrefix(n.Name, topPrefix); ours && g.HasDrive(n.Name) {
			p.Method = methodOf(g, disk)
			disks = append(disks, disk)
		}
	}
	if p.Method != ft.MethodJob {
		return p, nil
	}
	slices.Sort(disks)
	jobs, err := settledJobs(ctx, q)
	for _, disk := range disks {
		if childOf(g, bothPrefix+disk) != splitPrefix+disk || hasStopped(blockJob(jobs, disk)) {
			p.Bypassed = append(p.Bypassed, disk)
		}
	}
	return p, err
}

// CheckPath returns a refusal if the writes to any of the guest's disks bypass the relay.
func CheckPath(ctx context.Context, q protect.QEMU) error {
	p, err := ObservePath(ctx, q)
	if why := p.Fault(); why != "" {
		return protect.Refuse(ft.RefusedDisk, "%s", why)
	}
	return err
}

// EndPendingJobs cancels the mirror jobs that someone has told to complete. Such a job blocks all requests to its disk. The
// guest's writes bypass the relay afterwards, so the guest must have no required replica, that is, none for which its writes
// must wait.
func EndPendingJobs(ctx context.Context, q protect.QEMU) error {
	all, err := q.QueryBlockJobs(ctx)
	for _, j := range all {
		if err == nil && qmp.IsTee(j.ID) && j.Status == qmp.JobPending {
			err = endJob(ctx, q, j.ID)
		}
	}
	return err
}
