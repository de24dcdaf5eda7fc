package datapath

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// The prefixes of what the resync of a disk has in QEMU: see resyncID.
const (
	job    = "resync"
	view   = "view"   // the job's source. The guest does not write through it, so the job cannot delay or fail a write.
	lens   = "lens"   // the hinge below the view, which cannot be turned itself
	target = "target" // the job's connection to the relay
)

// send is the bitmap, on a view, of what its job has yet to send.
const send = "send"

// inFlight is how many requests a job has on their way. Whoever pauses the guest or drains its disks waits until the replica has them.
const inFlight = 8

func resyncID(prefix string, generation int, disk string) string {
	return fmt.Sprintf("%s%d.%s", prefix, generation, disk)
}

// Resync describes the resync of a replica that has joined the relay.
type Resync struct {
	Generation int
	Bandwidth  int64 // bytes per second, for all disks together; 0: no limit
}

// StartResync starts to send the backlog of Relayed disks to a replica, in one pass. It ends the earlier jobs of that generation first.
// If it fails, EndResync removes what it has left.
func StartResync(ctx context.Context, q protect.QEMU, to relay.Guest, disks []ft.DiskSpec, r Resync) error {
	if err := EndResync(ctx, q, r.Generation); err != nil {
		return err
	}
	if err := q.PrimeHeap(ctx); err != nil {
		return err
	}
	var all []Disk
	err := eachDisk(ctx, q, disks, func(_ protect.Graph, d Disk) error {
		all = append(all, d)
		return r.connect(ctx, q, to, d)
	})
	if err != nil || len(all) == 0 {
		return err
	}
	known, err := bitmaps(ctx, q)
	if err != nil {
		return err
	}
	var actions []qmp.Action
	for _, d := range all {
		j := qmp.Copy{Job: r.id(job, d), Source: r.id(view, d), Target: r.id(target, d), Speed: r.share(d, all), Requests: inFlight}
		if d.Name == Variables {
			actions = append(actions, j.Backup(""))
		} else {
			actions = append(actions, known.takeBacklog(j, d.Name, r.Generation)...)
		}
	}
	// A write that the relay has confirmed before the replica joined may still be on its way to the image. A transaction waits for it.
	return q.Transaction(ctx, actions...)
}

func (r Resync) id(prefix string, d Disk) string { return resyncID(prefix, r.Generation, d.Name) }

// connect makes the source and the target of a disk's job.
func (r Resync) connect(ctx context.Context, q protect.QEMU, to relay.Guest, d Disk) error {
	if d.State != Relayed {
		return fmt.Errorf("it cannot be resynced in the state %q", d.State)
	}
	export := qmp.NBD{Host: to.Address, Port: to.Port, Export: to.ResyncExport(d.Name, r.Generation), Unmap: true}
	return r.addEnds(ctx, q, d, foot+d.Name, export)
}

// addEnds adds the nodes of a disk's job: a view of the node from, and the target, which it names. The view begins above the target,
// because QEMU 7.2 can open a node only in the main thread.
func (r Resync) addEnds(ctx context.Context, q protect.QEMU, d Disk, from string, to qmp.NBD) error {
	to.Name = r.id(target, d)
	err := addNodes(ctx, q, to, qmp.Raw{Name: r.id(lens, d), Of: to.Name}, qmp.View{Name: r.id(view, d), Of: r.id(lens, d)})
	if err != nil {
		return err
	}
	if err := follow(ctx, q, r.id(lens, d), top+d.Name); err != nil {
		return err
	}
	return q.BlockdevReopen(ctx, qmp.Raw{Name: r.id(lens, d), Of: from})
}

// share divides the bandwidth equally among the disks. Their sizes say nothing about what they have to send.
func (r Resync) share(d Disk, all []Disk) int64 {
	if r.Bandwidth <= 0 || d.Name == Variables {
		return 0
	}
	disks := len(slices.DeleteFunc(slices.Clone(all), func(other Disk) bool { return other.Name == Variables }))
	return max(r.Bandwidth/int64(disks), 1) // 0 would be no limit
}

// SetBandwidth gives a resync that runs its Bandwidth anew. It goes to the disks that are not complete.
func SetBandwidth(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, r Resync) error {
	all, err := Observe(ctx, q, disks)
	if err != nil {
		return err
	}
	jobs, err := q.QueryJobs(ctx)
	all = slices.DeleteFunc(all, func(d Disk) bool {
		j, there := find(jobs, r.id(job, d))
		return !there || j.Status == qmp.JobConcluded
	})
	for _, d := range all {
		if err == nil {
			err = qmp.IgnoreRefusal(q.BlockJobSetSpeed(ctx, r.id(job, d), r.share(d, all))) // it may just have ended
		}
	}
	return err
}

// ResyncProgress returns how far a resync is, and whether all of the disks have been sent. It fails if a job has failed or does
// not exist.
func ResyncProgress(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, generation int) (sent ft.Progress, complete bool, err error) {
	jobs, err := q.QueryJobs(ctx)
	if err != nil {
		return ft.Progress{}, false, err
	}
	complete = true
	for _, k := range disks {
		j, there := find(jobs, resyncID(job, generation, k.Target))
		switch {
		case !there:
			return ft.Progress{}, false, fmt.Errorf("the resync of %s has ended, and its job is gone", k.Target)
		case j.Error != "":
			return ft.Progress{}, false, fmt.Errorf("the resync of %s has ended: %s", k.Target, j.Error)
		}
		sent.DoneBytes += j.Current
		sent.TotalBytes += j.Total
		complete = complete && j.Status == qmp.JobConcluded
	}
	sent.RemainingBytes = sent.TotalBytes - min(sent.DoneBytes, sent.TotalBytes)
	return sent, complete, nil
}

func find(jobs []qmp.Job, id string) (qmp.Job, bool) {
	if i := slices.IndexFunc(jobs, func(j qmp.Job) bool { return j.ID == id }); i >= 0 {
		return jobs[i], true
	}
	return qmp.Job{}, false
}

// EndResync ends the jobs of a generation, complete or not, and deletes their nodes; 0: those of all generations. It waits for the
// requests that they have sent, so drop a replica that does not answer first.
func EndResync(ctx context.Context, q protect.QEMU, generation int) error {
	g, err := q.Graph(ctx)
	if err != nil {
		return err
	}
	for _, n := range g.Nodes {
		of := protect.GenerationOf(n.Name, target) // a target is made first and deleted last
		if of == 0 || generation != 0 && of != generation {
			continue
		}
		_, disk, _ := strings.Cut(n.Name, ".")
		if err := endJob(ctx, q, resyncID(job, of, disk)); err != nil {
			return err
		}
		if err := returnBacklog(ctx, q, disk, of); err != nil {
			return err
		}
		if err := deleteNodes(ctx, q, g, resyncID(view, of, disk), resyncID(lens, of, disk), n.Name); err != nil {
			return err
		}
	}
	return nil
}

// endJob cancels a job unless it has ended, and deletes it, if it exists.
func endJob(ctx context.Context, q protect.QEMU, id string) error {
	return qmp.Until(ctx, "end of the job "+id, func(ctx context.Context) (bool, error) {
		jobs, err := q.QueryJobs(ctx)
		j, there := find(jobs, id)
		switch {
		case !there:
			return err == nil, err
		case j.Status == qmp.JobConcluded:
			return true, q.JobDismiss(ctx, id)
		}
		return false, qmp.IgnoreRefusal(q.BlockJobCancel(ctx, id, true)) // refused while it ends
	})
}
