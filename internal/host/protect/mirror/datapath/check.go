package datapath

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// checking is the generation of no replica. The jobs of a check are named like those of its resync, so whatever ends all resyncs
// before it changes the graph ends them, too.
const checking = 999999

// ErrCheckEnded means that somebody has called EndCheck or EndResync.
var ErrCheckEnded = errors.New("it has given way to other work on the guest's disks")

// StartCheck starts to send some blocks of Relayed disks, in order, to a check that the relay has begun. If it fails, EndCheck removes what it has left.
//
// The jobs read libvirt's nodes, not the feet. A foot can be turned to a placeholder, whose zeroes the relay would write to the replica.
func StartCheck(ctx context.Context, q protect.QEMU, to relay.Guest, disks []ft.DiskSpec, blocks map[string]extent.Set, id string, many Marker) error {
	if err := EndCheck(ctx, q); err != nil {
		return err
	}
	var jobs []qmp.Action
	err := eachDisk(ctx, q, disks, func(_ protect.Graph, d Disk) error {
		if d.State != Relayed {
			return fmt.Errorf("it cannot be checked in the state %q", d.State)
		}
		r := Resync{Generation: checking}
		err := r.addEnds(ctx, q, d, d.Image, qmp.NBD{Host: to.Address, Port: to.Port, Export: to.CheckExport(d.Name, id), Verbatim: true})
		j := qmp.Copy{Job: r.id(job, d), Source: r.id(view, d), Target: r.id(target, d), Requests: 1}
		if err != nil || blocks[d.Name].Bytes() == d.Bytes {
			jobs = append(jobs, j.Backup(""))
			return err
		}
		jobs = append(jobs, j.Backup(send))
		some := qmp.Bitmap{Node: j.Source, Name: send}
		if err := q.Do(ctx, some.AddDisabled(relay.BlockBytes)); err != nil {
			return err
		}
		return mark(ctx, q, many, some, d.Bytes, blocks[d.Name])
	})
	if err != nil {
		return err
	}
	return q.Transaction(ctx, jobs...) // it waits for the writes that the relay had before the check began
}

// CheckComplete reports whether all of the disks have been sent. It fails if a job has failed or does not exist.
func CheckComplete(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec) (complete bool, err error) {
	jobs, err := q.QueryJobs(ctx)
	if err != nil {
		return false, err
	}
	complete = true
	for _, k := range disks {
		j, there := find(jobs, resyncID(job, checking, k.Target))
		switch {
		case !there:
			return false, ErrCheckEnded
		case j.Error != "":
			return false, fmt.Errorf("disk %s: %s", k.Target, j.Error)
		}
		complete = complete && j.Status == qmp.JobConcluded
	}
	return complete, nil
}

// LimitCheck is SetBandwidth for a check.
func LimitCheck(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, bandwidth int64) error {
	return SetBandwidth(ctx, q, disks, Resync{Generation: checking, Bandwidth: bandwidth})
}

// Drain returns when the writes have ended that the guest has begun. The guest's next ones wait meanwhile.
func Drain(ctx context.Context, q protect.QEMU) error { return q.Transaction(ctx) }

// EndCheck ends the jobs of a check, complete or not, and deletes their nodes.
func EndCheck(ctx context.Context, q protect.QEMU) error { return EndResync(ctx, q, checking) }

// HasCheck reports whether EndCheck has something to do.
func HasCheck(ctx context.Context, q protect.QEMU) (bool, error) {
	g, err := q.Graph(ctx)
	return slices.ContainsFunc(g.Nodes, func(n qmp.Vertex) bool { return protect.GenerationOf(n.Name, target) == checking }), err
}
