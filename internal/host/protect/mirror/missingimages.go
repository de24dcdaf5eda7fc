package mirror

import (
	"context"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
)

// A host that returns with an empty disk still has the definitions of its guests and replicas. The leader must not count on those copies,
// or it would wait for a start that cannot succeed, and never advise a restore.

// missingImages is the result of the last check of a copy that has no process.
type missingImages struct {
	some bool // at least one image of a mirrored disk does not exist
	all  bool // none of them exists
}

func isStoppedCopy(g ft.Guest) bool {
	if g.Pair == nil || g.Pair.Replication == nil {
		return false
	}
	return g.Pair.Mechanism == ft.MechanismMirror && g.State == ft.GuestShutOff
}

// checkImages is the routine that looks for the images of a copy without a process. It reports each change to the leader.
func (e *Driver) checkImages(ctx context.Context, g ft.Guest) time.Duration {
	found, err := e.findMissingImages(ctx, g)
	if err != nil {
		return unreadyEvery
	}
	if memory := &memoryOf(e.Workers, g.UUID).missingImages; memory.Get() != found {
		memory.Set(found)
		e.Leader.ReportSoon()
	}
	if found.some {
		return unreadyEvery
	}
	return e.Workers.Rest(readyEvery)
}

func (e *Driver) findMissingImages(ctx context.Context, g ft.Guest) (missingImages, error) {
	def, err := e.Replicas.RunningDefinition(ctx, g.UUID)
	if err != nil {
		return missingImages{}, err
	}
	var present, missing int
	for _, disk := range def.Guest().Disks {
		if g.Pair.Replication.Copied() > 0 && !protect.IsCopied(*g.Pair.Replication, disk) {
			continue
		}
		gone, err := e.Replicas.firstMissing(ctx, []string{disk.Image})
		switch {
		case err != nil:
			return missingImages{}, err
		case gone == "":
			present++
		default:
			missing++
		}
	}
	return missingImages{some: missing > 0, all: missing > 0 && present == 0}, nil
}

func (e *Driver) forgetMissingImages(uuid string) { memoryOf(e.Workers, uuid).missingImages.Forget() }

// withMissingImages adds the result of the last check to a copy without a process.
func (e *Driver) withMissingImages(g ft.Guest) ft.Guest {
	if isStoppedCopy(g) {
		found := memoryOf(e.Workers, g.UUID).missingImages.Get()
		g.ImageMissing = g.ImageMissing || found.some
		g.NoImages = found.all
	}
	return g
}
