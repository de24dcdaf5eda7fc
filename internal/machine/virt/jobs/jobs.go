// Package jobs follows the long jobs that libvirt runs for a guest, such as a migration.
package jobs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/base/saturating"
	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// Jobs reports and controls the jobs of this host's guests.
type Jobs struct{ daemon *daemon.Daemon }

// New returns the jobs of a daemon.
func New(d *daemon.Daemon) *Jobs { return &Jobs{daemon: d} }

// Job returns the progress of a guest's outgoing migration, whoever has started it, and whether there is one
// (virDomainGetJobStats). Incoming migrations and other jobs, such as snapshots, are ignored.
func (js *Jobs) Job(ctx context.Context, uuid string) (p ft.Progress, running bool, err error) {
	err = js.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		dom, err := daemon.Lookup(ctx, k, uuid)
		if err != nil {
			return err
		}
		if p, running, err = Outgoing(ctx, k, dom); err == nil {
			p.Broken, err = brokenPostCopy(ctx, k, dom)
		}
		return err
	})
	return p, running, err
}

// brokenPostCopy reports whether this is the source of a post-copy migration whose connection broke
// (virDomainGetState). Its job stays until it is resumed.
func brokenPostCopy(ctx context.Context, k *daemon.Conn, dom libvirt.Domain) (bool, error) {
	broken, err := daemon.Call(ctx, k, "state of guest "+dom.Name, func(lv driver.Link) (bool, error) {
		state, reason, err := lv.DomainGetState(dom, 0)
		return libvirt.DomainState(state) == libvirt.DomainPaused && libvirt.DomainPausedReason(reason) == libvirt.DomainPausedPostcopyFailed, err
	})
	if errors.As(err, new(*daemon.Error)) {
		return false, nil
	}
	return broken, err
}

// AbortJob aborts a guest's outgoing migration, so that the guest continues on this host (virDomainAbortJob). It returns
// ErrNoJob if there is no such migration, and leaves other jobs alone. A migration that is still waiting for the destination's
// libvirt accepts the abort, but ends only when that libvirt answers.
func (js *Jobs) AbortJob(ctx context.Context, uuid string) error {
	return js.onMigration(ctx, uuid, "abort migration", func(lv driver.Link, dom libvirt.Domain) error {
		return lv.DomainAbortJob(dom)
	})
}

// StartPostCopy switches the migration of a guest away from this host to post-copy (virDomainMigrateStartPostCopy): the
// guest continues at the destination immediately, and its memory follows. This cannot be undone, and if the connection
// breaks after that, the guest stops. ErrNoJob means that there is no migration. libvirt refuses it if the migration
// was started without Migration.PostCopy.
func (js *Jobs) StartPostCopy(ctx context.Context, uuid string) error {
	return js.onMigration(ctx, uuid, "start post-copy", func(lv driver.Link, dom libvirt.Domain) error {
		return lv.DomainMigrateStartPostCopy(dom, 0)
	})
}

// onMigration makes a call for the migration of a guest away from this host, or returns ErrNoJob.
func (js *Jobs) onMigration(ctx context.Context, uuid, what string, do func(driver.Link, libvirt.Domain) error) error {
	return js.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		dom, err := daemon.Lookup(ctx, k, uuid)
		if err != nil {
			return err
		}
		what := what + " of guest " + dom.Name
		_, running, err := Outgoing(ctx, k, dom)
		if err != nil {
			return err
		}
		if !running {
			return fmt.Errorf("%s: %w", what, ErrNoJob)
		}
		_, err = daemon.Call(ctx, k, what, func(lv driver.Link) (struct{}, error) {
			return struct{}{}, do(lv, dom)
		})
		return err
	})
}

// CompletedJob returns the statistics of a guest's last migration, or ErrNoJob if there are none. Call it on the destination
// host, where libvirt keeps them until the guest stops (VIR_DOMAIN_JOB_STATS_COMPLETED with KEEP_COMPLETED).
func (js *Jobs) CompletedJob(ctx context.Context, uuid string) (p ft.Progress, err error) {
	err = js.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		dom, err := daemon.Lookup(ctx, k, uuid)
		if err != nil {
			return err
		}
		s, err := StatsOf(ctx, k, dom, libvirt.DomainJobStatsCompleted|libvirt.DomainJobStatsKeepCompleted)
		if err != nil && !IsNoStats(err) {
			return err
		}
		if err != nil || s.Kind != libvirt.DomainJobCompleted {
			return fmt.Errorf("completed migration of guest %s: %w", dom.Name, ErrNoJob)
		}
		p = s.progress()
		return nil
	})
	return p, err
}

// Stats is a result of virDomainGetJobStats.
type Stats struct {
	Kind   libvirt.DomainJobType
	params driver.Params
}

// StatsOf returns the statistics of a guest's current job, or of the job that flags select.
func StatsOf(ctx context.Context, k *daemon.Conn, dom libvirt.Domain, flags libvirt.DomainGetJobStatsFlags) (Stats, error) {
	return daemon.Call(ctx, k, "job of guest "+dom.Name, func(lv driver.Link) (Stats, error) {
		kind, ps, err := lv.DomainGetJobStats(dom, flags)
		return Stats{libvirt.DomainJobType(kind), ps}, err
	})
}

// Outgoing returns the progress of a guest's outgoing migration, and whether there is one. There is none if the guest is
// inactive, or if this host is the destination.
func Outgoing(ctx context.Context, k *daemon.Conn, dom libvirt.Domain) (ft.Progress, bool, error) {
	s, err := StatsOf(ctx, k, dom, 0)
	if IsNoStats(err) {
		return ft.Progress{}, false, nil
	}
	if err != nil || s.Kind == libvirt.DomainJobNone || s.Operation() != libvirt.DomainJobOperationStrMigrationOut {
		return ft.Progress{}, false, err
	}
	return s.progress(), true, nil
}

// Operation returns what the job does.
func (s Stats) Operation() libvirt.DomainJobOperation {
	return libvirt.DomainJobOperation(s.params.Number(libvirt.DomainJobOperationStr))
}

// progress converts the job's statistics. The amounts of data include memory and disks.
func (s Stats) progress() ft.Progress {
	ms := func(field string) time.Duration {
		return time.Duration(min(s.params.Number(field), uint64(maxMilliseconds))) * time.Millisecond
	}
	return ft.Progress{
		Elapsed:        ms(libvirt.DomainJobTimeElapsed),
		Downtime:       ms(libvirt.DomainJobDowntime),
		TotalBytes:     s.params.Number(libvirt.DomainJobDataTotal),
		RemainingBytes: s.params.Number(libvirt.DomainJobDataRemaining),
		DoneBytes:      s.params.Number(libvirt.DomainJobDataProcessed),
		Iteration:      s.params.Number(libvirt.DomainJobMemoryIteration),
		BytesPerSecond: saturating.Add(s.params.Number(libvirt.DomainJobMemoryBps), s.params.Number(libvirt.DomainJobDiskBps)),
	}
}

// maxMilliseconds is the longest time.Duration.
const maxMilliseconds = int64(1<<63-1) / int64(time.Millisecond)

// ErrNoJob means that the guest is not being migrated away from this host. From CompletedJob it means that libvirt
// remembers no migration.
var ErrNoJob = errors.New("no migration of this guest")

// IsNoStats reports whether libvirt has refused to report job statistics because the guest is not active, or because this
// host is the destination of its migration.
func IsNoStats(err error) bool {
	return daemon.IsCode(err, libvirt.ErrOperationInvalid) || daemon.IsCode(err, libvirt.ErrOperationUnsupported)
}

// jobNames describes the jobs that a user can start for a guest in libvirt.
var jobNames = map[libvirt.DomainJobOperation]string{
	libvirt.DomainJobOperationStrBackup:         "a backup",
	libvirt.DomainJobOperationStrSnapshot:       "a snapshot",
	libvirt.DomainJobOperationStrSnapshotDelete: "the deletion of a snapshot",
	libvirt.DomainJobOperationStrSnapshotRevert: "a revert to a snapshot",
	libvirt.DomainJobOperationStrSave:           "virsh save",
	libvirt.DomainJobOperationStrDump:           "a dump of its memory",
	libvirt.DomainJobOperationStrMigrationOut:   "a migration",
}

// RunningJob describes the job that libvirt is running for a guest, such as "a backup" (virDomainGetJobStats). It returns an
// empty string if there is none. Block jobs are not included.
func (js *Jobs) RunningJob(ctx context.Context, uuid string) (name string, err error) {
	err = js.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		dom, err := daemon.Lookup(ctx, k, uuid)
		if err != nil {
			return err
		}
		j, err := StatsOf(ctx, k, dom, 0)
		if IsNoStats(err) {
			return nil
		}
		if err == nil && j.Kind != libvirt.DomainJobNone {
			name = jobNames[j.Operation()]
		}
		return err
	})
	return name, err
}
