// Package points lets archives (backup servers) read the replicas on this host to create restore points. A backup consists of
// passes. In each pass, this host sends an offer, which lists the blocks that may have changed, and then the blocks that the
// archive requests. See internal/archive/DESIGN.md.
package points

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/archive/instant"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/clock"
	"ftagent/internal/base/extent"
	"ftagent/internal/base/pace"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/machine/qmp"
)

// Replicas gives a pass access to the replicas on this host.
type Replicas interface {
	OpenSession(ctx context.Context, uuid string) (qmp.Session, error)
	// InSync returns an error unless this host has the replica that the catalog names, and the replica is in sync.
	InSync(ctx context.Context, g wire.CatalogGuest) error
	// CheckCurrent returns an error if the guest is shut off, and its host knows of a change that the replica does not have
	// yet.
	CheckCurrent(ctx context.Context, g wire.CatalogGuest) error
	// GuestHost returns the function that sends requests about a capture to the guest's host.
	GuestHost(ctx context.Context, g wire.CatalogGuest) (instant.AskHost, error)
	// Resting makes the same check as InSync. It returns the opened replica if the replica has no QEMU process, and nil
	// otherwise.
	Resting(ctx context.Context, g wire.CatalogGuest) (*IdleReplica, error)
	// ReadOnly opens the guest's read-only disks.
	ReadOnly(ctx context.Context, g wire.CatalogGuest) (ReadOnly, error)
	// Describe returns the images and the offer of a replica, and lets this agent connect to its exports. The replica must be
	// locked.
	Describe(ctx context.Context, q protect.QEMU, g wire.CatalogGuest) (Replica, error)
	// Locked calls work with exclusive access to the replica. It fails with ErrTestBoot while a test boot uses the replica.
	Locked(ctx context.Context, uuid string, work func(context.Context) error) error
	// Drainable is like Locked, but picks a moment at which QEMU can drain the images without waiting for a request from a
	// failed host.
	Drainable(ctx context.Context, uuid string, q protect.QEMU, work func(context.Context) error) error
	// Thaw ends a capture. It succeeds if there is none.
	Thaw(ctx context.Context, uuid string) error
}

// ErrTestBoot means that a pass must wait for the end of a test boot.
var ErrTestBoot = errors.New("a test boot is using the replica")

// Replica describes a replica that is in sync and has a QEMU process.
type Replica struct {
	Offer   stream.Offer            // has no mark and lists no blocks yet
	Images  []datapath.ReplicaImage // in the order of the offer's disks
	Exports Exports
	// Scratch returns the directory for the scratch files of a capture, and how many bytes they may use.
	Scratch func(context.Context) (datapath.ScratchDir, uint64, error)
	// Freeze asks the guest's host to freeze or thaw the guest's file systems.
	Freeze func(ctx context.Context, thaw bool) error
	// SlowHoles means that the images are on ZFS, whose search for holes stalls a capture while the guest writes.
	SlowHoles bool
}

// Exports reads from the NBD server of a replica.
type Exports interface {
	// Data returns the ranges within part that contain data, leaving out holes.
	Data(ctx context.Context, export string, part extent.Extent) (extent.Set, error)
	// Marked returns the blocks that are set in a bitmap.
	Marked(ctx context.Context, export, bitmap string) (extent.Set, error)
	// Open returns a reader for an export. The reader is closed when ctx ends.
	Open(ctx context.Context, export string) (Reader, error)
}

// Reader reads one NBD export. Leave disconnects from the export cleanly.
type Reader interface {
	ReadAt(p []byte, offset int64) (int, error)
	Disconnect()
}

const (
	// cleanupInterval is how often we retry ending a capture that could not be ended. cleanupTimeout is the timeout of one
	// attempt.
	cleanupInterval = 2 * time.Second
	cleanupTimeout  = 15 * time.Second
	// eventThrottleDelay is how long QEMU delays an event that follows another of the same kind. After a failed capture, the next
	// one must wait this long, so that it does not receive the failed capture's events.
	eventThrottleDelay = time.Second
	// claimTimeout is how long a pass waits for an earlier pass on the same replica to end.
	claimTimeout = 5 * time.Second
)

// Source serves the passes that archives request. It runs one pass at a time for each guest. A pass may make a capture, which
// is a copy of the changed blocks at one instant in scratch files, and Source makes sure that every capture is removed again.
type Source struct {
	replicas  Replicas
	readLimit pace.Limit
	bytesPerS func() int64
	log       zerolog.Logger

	busy         sync.Map // the UUIDs of the guests that have a pass in progress
	needsCleanup sync.Map // the UUIDs of the guests whose capture could not be ended yet
	scratch      scratchSpace
}

// NewSource returns a Source that reads at most bytesPerS bytes per second. It calls that function at the start of each pass.
// Zero means no limit.
func NewSource(replicas Replicas, bytesPerS func() int64, log zerolog.Logger) *Source {
	return &Source{replicas: replicas, bytesPerS: bytesPerS, log: log}
}

// Run retries ending the captures that their passes could not end, until ctx ends. Captures left by an earlier agent are
// removed by package verify, together with the views of test boots.
func (s *Source) Run(ctx context.Context) error {
	for clock.Sleep(ctx, cleanupInterval) == nil {
		for uuid := range s.needsCleanup.Range {
			if s.endCapture(ctx, uuid.(string)) {
				s.needsCleanup.Delete(uuid)
			}
		}
	}
	return nil
}

// Serve executes one pass for an archive. The caller must have checked that the archive is allowed to back up the guest.
func (s *Source) Serve(ctx context.Context, conn *stream.Conn, archive string, request stream.Pass) error {
	uuid := request.Guest.UUID
	if err := s.claim(ctx, uuid); err != nil {
		return err
	}
	s.readLimit.Set(s.bytesPerS())
	p := &pass{
		Source: s, request: request, uuid: uuid,
		since: datapath.PointMark{Archive: archive, ID: request.Since},
		next:  datapath.PointMark{Archive: archive, ID: rand.Text()},
	}
	end, err := p.run(ctx, conn)
	if p.capture != nil && !s.endCapture(context.WithoutCancel(ctx), uuid) {
		s.needsCleanup.Store(uuid, true)
	}
	if p.capture != nil && err != nil {
		_ = clock.Sleep(ctx, eventThrottleDelay) // the error of the pass is returned instead
	}
	s.busy.Delete(uuid)
	if err != nil {
		return err
	}
	end.Attendance = p.attendee.Result()
	return conn.Send(end)
}

// claim reserves a replica for one pass, and waits up to claimTimeout if it is in use. An archive that has aborted a pass may
// reconnect before this host has finished cleaning up.
func (s *Source) claim(ctx context.Context, uuid string) error {
	ctx, cancel := clock.WithTimeout(ctx, claimTimeout)
	defer cancel()
	for {
		if _, taken := s.busy.LoadOrStore(uuid, true); !taken {
			return nil
		}
		if clock.Sleep(ctx, protect.PollEvery) != nil {
			return errors.New("an earlier backup is still using the replica")
		}
	}
}

// endCapture makes one attempt to end the capture of a replica, and reports whether it succeeded.
func (s *Source) endCapture(ctx context.Context, uuid string) (done bool) {
	ctx, cancel := clock.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	err := s.replicas.Thaw(ctx, uuid)
	if err != nil {
		s.log.Debug().Err(err).Str("uuid", uuid).Msg("a capture could not be stopped yet")
	}
	return err == nil
}
