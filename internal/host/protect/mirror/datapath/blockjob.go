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

// A QEMU that does not allow the quorum sends the writes to the relay by a mirror job. The nodes top, both and foot mean the same there, so
// little else knows the difference. Unlike a quorum, a job that has failed or ended lets writes pass: the disk is then Bypassed.

// split is the prefix of the job's filter, between both and foot.
const split = "split-"

func jobOf(disk string) string { return qmp.TeeJobs + disk }

// lacksQuorum reports whether an error says that QEMU does not have or allow that driver.
func lacksQuorum(err error) bool { return qmp.RefusedWith(err, "'quorum'") }

// methodOf returns how the nodes of a disk reach the relay; empty: they are not complete.
func methodOf(g protect.Graph, disk string) ft.Method {
	switch {
	case !g.Has(both + disk):
		return ""
	case childOf(g, both+disk) != "":
		return ft.MethodJob
	}
	return ft.MethodQuorum
}

// insertJob builds the nodes of a Plain disk beside it. The device comes last, because a write crashes QEMU while the job begins.
func insertJob(ctx context.Context, q protect.QEMU, to relay.Guest, d Disk, threads []string) error {
	if len(threads) > 1 {
		if err := checkOneThread(ctx, q, d); err != nil {
			return err
		}
	}
	target := connection(toRelay, to, d)
	target.Export = to.WriteThroughExport(d.Name) // the job passes no flush on
	if err := q.BlockdevAdd(ctx, target); qmp.Refused(err) {
		return fmt.Errorf("%w; a relay that is older than the agent needs: systemctl restart ftagent-relay", err)
	} else if err != nil {
		return err
	}
	writes := qmp.Raw{Name: both + d.Name, Of: target.Name, NoDiscard: true}
	if err := addNodes(ctx, q, qmp.Raw{Name: foot + d.Name, Of: target.Name}, writes, qmp.Raw{Name: top + d.Name, Of: writes.Name}); err != nil {
		return err
	}
	if err := (&follower{q: q, threads: threads}).follow(ctx, top+d.Name, d.Image); err != nil {
		return err
	}
	if err := q.BlockdevReopen(ctx, qmp.Raw{Name: foot + d.Name, Of: d.Image}); err != nil {
		return err
	}
	if err := startJob(ctx, q, d.Name); err != nil {
		return err
	}
	writes.Of = split + d.Name
	if err := q.BlockdevReopen(ctx, writes); err != nil {
		return err
	}
	return q.QOMSet(ctx, d.device, "drive", top+d.Name)
}

// checkOneThread refuses a device that writes from several I/O threads, as it can since QEMU 9.0. The job has no lock for its list of writes.
func checkOneThread(ctx context.Context, q protect.QEMU, d Disk) error {
	var threads []struct{}
	err := q.QOMGet(ctx, d.device, "iothread-vq-mapping", &threads)
	if len(threads) > 1 {
		return protect.Refuse(ft.RefusedDisk, "its disk %s has several I/O threads, and a QEMU without the quorum driver can mirror it only with one", d.Name)
	}
	return qmp.IgnoreRefusal(err) // it has no such property
}

// startJob returns when the job of a disk passes each write on.
func startJob(ctx context.Context, q protect.QEMU, disk string) error {
	if err := q.BlockdevTee(ctx, qmp.Copy{Job: jobOf(disk), Source: foot + disk, Target: toRelay + disk}, split+disk); err != nil {
		return err
	}
	return qmp.Until(ctx, "start of the mirror job", func(ctx context.Context) (bool, error) {
		all, err := q.QueryBlockJobs(ctx)
		j := blockJob(all, disk)
		if err == nil && (j.ID == "" || j.Status == qmp.JobConcluded || j.IOStatus != "ok") {
			err = fmt.Errorf("it has failed: %+v", j)
		}
		return j.Status == qmp.JobReady, err
	})
}

// blockJob returns the job of a disk; zero if there is none.
func blockJob(all []qmp.BlockJob, disk string) qmp.BlockJob {
	if i := slices.IndexFunc(all, func(j qmp.BlockJob) bool { return j.ID == jobOf(disk) }); i >= 0 {
		return all[i]
	}
	return qmp.BlockJob{}
}

// hasStopped reports whether a job may have missed a write, or was told to complete. One that was cancelled shows in the graph.
func hasStopped(j qmp.BlockJob) bool {
	return j.ID != "" && (j.IOStatus != "ok" || j.Status == qmp.JobPending || isPaused(j))
}

// isPaused is all that shows the error of a job once its guest was resumed.
func isPaused(j qmp.BlockJob) bool { return qmp.IsTee(j.ID) && j.Paused && j.Status == qmp.JobStandby }

// drainWithin is how long other work may keep a sound job paused while the monitor answers.
const drainWithin = 100 * time.Millisecond

// settledJobs returns the jobs, and asks again if one may be paused only for a moment.
func settledJobs(ctx context.Context, q protect.QEMU) ([]qmp.BlockJob, error) {
	all, err := q.QueryBlockJobs(ctx)
	if !slices.ContainsFunc(all, func(j qmp.BlockJob) bool { return isPaused(j) && j.IOStatus == "ok" }) {
		return all, err
	}
	if err := clock.Sleep(ctx, drainWithin); err != nil {
		return nil, err
	}
	return q.QueryBlockJobs(ctx)
}

// Path is how the writes of a guest reach the relay.
type Path struct {
	Method ft.Method // empty: no disk has the relay
	// Bypassed are the disks whose job has failed or ended, sorted. Their replicas may lack acknowledged writes.
	Bypassed []string
}

// Fault says in a sentence that disks are bypassed; empty: none is.
func (p Path) Fault() string {
	if p.Bypassed == nil {
		return ""
	}
	return "the mirror job of its " + ft.NameDisks(p.Bypassed) + " has failed or was ended"
}

// ObservePath returns the path of a guest. It may be called while other work changes the graph.
func ObservePath(ctx context.Context, q protect.QEMU) (Path, error) {
	g, err := q.Graph(ctx)
	if err != nil {
		return Path{}, err
	}
	return pathIn(ctx, q, g)
}

func pathIn(ctx context.Context, q protect.QEMU, g protect.Graph) (p Path, err error) {
	var disks []string
	for _, n := range g.Nodes {
		if disk, ours := strings.CutPrefix(n.Name, top); ours && g.HasDrive(n.Name) {
			p.Method, disks = methodOf(g, disk), append(disks, disk)
		}
	}
	if p.Method != ft.MethodJob {
		return p, nil
	}
	slices.Sort(disks)
	jobs, err := settledJobs(ctx, q)
	for _, disk := range disks {
		if childOf(g, both+disk) != split+disk || hasStopped(blockJob(jobs, disk)) {
			p.Bypassed = append(p.Bypassed, disk)
		}
	}
	return p, err
}

// CheckPath refuses a guest with a disk that is bypassed.
func CheckPath(ctx context.Context, q protect.QEMU) error {
	p, err := ObservePath(ctx, q)
	if why := p.Fault(); why != "" {
		return protect.Refuse(ft.RefusedDisk, "%s", why)
	}
	return err
}

// EndPendingJobs ends the jobs that somebody has told to complete, for which all requests to their disks wait. No replica is latched.
func EndPendingJobs(ctx context.Context, q protect.QEMU) error {
	all, err := q.QueryBlockJobs(ctx)
	for _, j := range all {
		if err == nil && qmp.IsTee(j.ID) && j.Status == qmp.JobPending {
			err = endJob(ctx, q, j.ID)
		}
	}
	return err
}
