// Package points lets archives read the replicas of this host. See internal/archive/DESIGN.md.
package points

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/clock"
	"ftagent/internal/base/extent"
	"ftagent/internal/base/pace"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/machine/qmp"
)

// Replicas is what a pass needs of the replicas on a host.
type Replicas interface {
	OpenSession(ctx context.Context, uuid string) (qmp.Session, error)
	// InSync returns an error unless this host has the replica that the catalog names, and that is in sync.
	InSync(ctx context.Context, g wire.CatalogGuest) error
	// CheckCurrent returns an error if the guest is off, and its host knows of a change that the replica does not have yet.
	CheckCurrent(ctx context.Context, g wire.CatalogGuest) error
	// Resting is InSync, and returns the replica if it has no process.
	Resting(ctx context.Context, g wire.CatalogGuest) (*Resting, error)
	// ReadOnly opens the guest's read-only disks.
	ReadOnly(ctx context.Context, g wire.CatalogGuest) (ReadOnly, error)
	// Describe admits this agent to the exports of a locked replica.
	Describe(ctx context.Context, q protect.QEMU, g wire.CatalogGuest) (Replica, error)
	// Locked does work in the replica's turn. It fails with ErrTestBoot while a test boot has the replica's view.
	Locked(ctx context.Context, uuid string, work func(context.Context) error) error
	// Drainable is Locked at a moment when QEMU can drain the images without waiting for a dead host.
	Drainable(ctx context.Context, uuid string, q protect.QEMU, work func(context.Context) error) error
	// Thaw ends a capture. It succeeds if there is none.
	Thaw(ctx context.Context, uuid string) error
}

// ErrTestBoot means that a pass must wait for the end of a test boot.
var ErrTestBoot = errors.New("a test boot uses the replica")

// Replica is a replica in sync.
type Replica struct {
	Offer   stream.Offer            // without mark and parts
	Images  []datapath.ReplicaImage // in the order of the offer's disks
	Exports Exports
	// Scratch returns the directory for a capture, and how many bytes that may take.
	Scratch func(context.Context) (datapath.ScratchDir, uint64, error)
	// Freeze has the guest's host freeze the guest's file systems, or thaw them.
	Freeze func(ctx context.Context, thaw bool) error
	// SlowHoles says that ZFS makes a capture wait while the guest writes.
	SlowHoles bool
}

// Exports reads from the NBD server of a replica.
type Exports interface {
	// Data returns the blocks of a part that are no holes.
	Data(ctx context.Context, export string, part extent.Extent) (extent.Set, error)
	// Marked returns the blocks that are set in a bitmap.
	Marked(ctx context.Context, export, bitmap string) (extent.Set, error)
	// Open returns a reader, which ends with ctx.
	Open(ctx context.Context, export string) (Reader, error)
}

// Reader reads one export.
type Reader interface {
	ReadAt(p []byte, offset int64) (int, error)
	Leave()
}

const (
	// sweepEvery is how often the end of a capture is tried again, and sweepWithin limits one attempt.
	sweepEvery  = 2 * time.Second
	sweepWithin = 15 * time.Second
	// eventsThrottled is for how long QEMU holds an event back after one of the same kind. The next capture must not begin before.
	eventsThrottled = time.Second
	// claimWithin is how long a pass waits for the end of an earlier one.
	claimWithin = 5 * time.Second
)

// Source answers the passes of archives, one at a time for each guest.
type Source struct {
	replicas Replicas
	reading  pace.Limit
	log      zerolog.Logger

	busy      sync.Map   // the UUIDs with a pass
	unswept   sync.Map   // the UUIDs whose capture could not be ended yet
	capturing sync.Mutex // held until a capture has taken its room
}

// NewSource returns a Source that reads at most so many bytes per second; 0: any number.
func NewSource(replicas Replicas, bytesPerS int64, log zerolog.Logger) *Source {
	return &Source{replicas: replicas, reading: pace.Limit{BytesPerS: bytesPerS}, log: log}
}

// Run ends the captures that their passes could not end. Those of an earlier agent are swept like the views of its test boots.
func (s *Source) Run(ctx context.Context) error {
	for clock.Sleep(ctx, sweepEvery) == nil {
		for uuid := range s.unswept.Range {
			if s.thaw(ctx, uuid.(string)) {
				s.unswept.Delete(uuid)
			}
		}
	}
	return nil
}

// Serve answers one pass. The caller has checked that the guest is opened to the archive.
func (s *Source) Serve(ctx context.Context, conn *stream.Conn, archive string, request stream.Pass) error {
	uuid := request.Guest.UUID
	if err := s.claim(ctx, uuid); err != nil {
		return err
	}
	p := &pass{
		Source: s, request: request, uuid: uuid,
		since: datapath.PointMark{Archive: archive, ID: request.Since},
		next:  datapath.PointMark{Archive: archive, ID: rand.Text()},
	}
	end, err := p.run(ctx, conn)
	if p.capture != nil && !s.thaw(context.WithoutCancel(ctx), uuid) {
		s.unswept.Store(uuid, true)
	}
	if p.capture != nil && err != nil {
		_ = clock.Sleep(ctx, eventsThrottled) // the pass has its error
	}
	s.busy.Delete(uuid)
	if err != nil {
		return err
	}
	return conn.Send(end)
}

// claim gives a replica to a pass. An archive that has broken a pass off may be back before this host has ended that pass.
func (s *Source) claim(ctx context.Context, uuid string) error {
	ctx, cancel := clock.WithTimeout(ctx, claimWithin)
	defer cancel()
	for {
		if _, taken := s.busy.LoadOrStore(uuid, true); !taken {
			return nil
		}
		if clock.Sleep(ctx, protect.LookAgain) != nil {
			return errors.New("an earlier pull still uses the replica")
		}
	}
}

func (s *Source) thaw(ctx context.Context, uuid string) (done bool) {
	ctx, cancel := clock.WithTimeout(ctx, sweepWithin)
	defer cancel()
	err := s.replicas.Thaw(ctx, uuid)
	if err != nil {
		s.log.Debug().Err(err).Str("uuid", uuid).Msg("a capture is not ended yet")
	}
	return err == nil
}
