package mirror

import (
	"context"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
)

// A host that returns with an empty disk still has the definitions of its guests and replicas. The leader must not count on those copies,
// or it would wait for a start that cannot succeed, and never advise a restore.

func isStoppedCopy(g ft.Guest) bool {
	if g.Pair == nil || g.Pair.Replication == nil {
		return false
	}
	return g.Pair.Mechanism == ft.MechanismMirror && g.State == ft.GuestShutOff
}

// checkImages is the routine that looks for the images of a copy without a process. It reports each change to the leader.
func (e *Driver) checkImages(ctx context.Context, g ft.Guest) time.Duration {
	lacks, err := e.lacksImage(ctx, g)
	if err != nil {
		return unreadyEvery
	}
	if memory := &memoryOf(e.Workers, g.UUID).missingImages; memory.Get() != lacks {
		memory.Set(lacks)
		e.Leader.ReportSoon()
	}
	if lacks {
		return unreadyEvery
	}
	return e.Workers.Rest(readyEvery)
}

func (e *Driver) lacksImage(ctx context.Context, g ft.Guest) (bool, error) {
	def, err := e.Replicas.RunningDefinition(ctx, g.UUID)
	if err != nil {
		return false, err
	}
	var images []string
	for _, disk := range def.Guest().Disks {
		if g.Pair.Replication.Copied() == 0 || protect.IsCopied(*g.Pair.Replication, disk) {
			images = append(images, disk.Image)
		}
	}
	missing, err := e.Replicas.firstMissing(ctx, images)
	return missing != "", err
}

func (e *Driver) forgetMissingImages(uuid string) { memoryOf(e.Workers, uuid).missingImages.Forget() }

// withMissingImages adds the result of the last check to a copy without a process.
func (e *Driver) withMissingImages(g ft.Guest) ft.Guest {
	if isStoppedCopy(g) {
		g.ImageMissing = g.ImageMissing || memoryOf(e.Workers, g.UUID).missingImages.Get()
	}
	return g
}
