package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/activitylog"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/relay"
	"ftagent/internal/relay/activity"
)

// Logs holds a host's state for activity logs, which list the regions of a guest's disks that need a resync after a crash. It
// covers the logs of the host's own guests, which the relay process stores, and the host's attestations of the logs of guests
// that it has replicas of. An attestation is the host's durable statement that a log is still valid; without one, the log is
// not used.
type Logs struct {
	Relay        relay.Logger
	Attestations *activitylog.Attestations
	// Default returns the current mode for guests that have none of their own. Nil or an empty result means ft.LogAuto.
	Default func() ft.LogMode
	// AgentIsUp reports whether cluster membership shows another host's agent as online. It must not block.
	AgentIsUp func(ft.HostID) bool

	listed   atomic.Pointer[[]activity.Status] // listed is the relay's list of logs as WatchLogs last read it.
	changed  clock.Signal
	stopping atomic.Bool // Once stopping is set, no log begins or is renewed.
}

const (
	// watchLogsEvery is how often WatchLogs polls the relay. Writes can wait this long before the agent notices that a log's
	// disk has failed.
	watchLogsEvery = 500 * time.Millisecond
	// idleLogsEvery is how often WatchLogs polls on a host without logs.
	idleLogsEvery = time.Minute
)

// state returns the state of a guest's activity log as of the last poll.
func (l *Logs) state(uuid string) activity.State {
	if all := l.listed.Load(); all != nil {
		if i := slices.IndexFunc(*all, func(s activity.Status) bool { return s.UUID == uuid }); i >= 0 {
			return (*all)[i].State
		}
	}
	return activity.Off
}

// WatchLogs polls the relay's activity logs until ctx ends. When a log's disk has failed, the guest's writes wait until the log
// is invalidated, so WatchLogs has the replicas' hosts withdraw their attestations. It needs neither libvirt, QEMU nor this
// host's disk, any of which may hang at that moment.
func (d *Driver) WatchLogs(ctx context.Context) error {
	for ctx.Err() == nil {
		all, err := d.Logs.Relay.Logs(ctx)
		if err == nil {
			d.Logs.listed.Store(&all)
			d.settleLogs(ctx, all)
		}
		interval := idleLogsEvery
		if err != nil || len(all) > 0 {
			interval = watchLogsEvery
		}
		d.Logs.changed.Wait(ctx, interval)
	}
	return nil
}

// isGone reports whether this host is known to have no instance of a guest.
func (d *Driver) isGone(uuid string) bool {
	inventory := d.Workers.Newest()
	return !inventory.At.IsZero() && !slices.Contains(inventory.UndescribedUUIDs, uuid) && d.Workers.Guest(uuid).Pair == nil
}

// settleLogs withdraws the attestations of logs that are being given up, and invalidates the logs of guests that are gone.
func (d *Driver) settleLogs(ctx context.Context, all []activity.Status) {
	var work []func(context.Context)
	for _, s := range all {
		if s.State == activity.Ending && s.ID != "" {
			work = append(work, func(ctx context.Context) { d.withdrawAttestations(ctx, s) })
		}
		if s.State == activity.Retained && d.isGone(s.UUID) {
			_ = d.logTracker(protect.QEMU{}, s.UUID).Void(ctx, "the guest no longer exists") // The next poll retries after an error.
		}
	}
	clock.All(ctx, work)
}

// withdrawAttestations invalidates a log on the hosts of its replicas, and then tells the relay. It is used when the end of the
// log has not been stored on the local disk yet.
func (d *Driver) withdrawAttestations(ctx context.Context, s activity.Status) {
	err := d.informReplicas(ctx, s.UUID, s.Header, wire.AttestationWithdraw)
	if err == nil {
		_, err = d.Logs.Relay.RequestLog(ctx, s.UUID, activity.Request{Verb: activity.VerbWithdrawn, Header: s.Header})
	}
	if err != nil {
		// Remember the log, because the relay forgets it if the guest stops in the meantime.
		memoryOf(d.Workers, s.UUID).spentLog.Set(spentLog(s.Replicas))
		d.Log.Warn().Err(err).Str("guest", s.UUID).Str("why", s.Why).Msg("writes may wait until the end of the activity log is stored: trying again")
	}
}

// informReplicas asks the hosts of all replicas that a log covers to give or withdraw their attestation. It stops at the first
// error.
func (d *Driver) informReplicas(ctx context.Context, uuid string, header activity.Header, verb wire.AttestationVerb) error {
	for _, generation := range slices.Sorted(maps.Keys(header.Replicas)) {
		if _, err := d.askAttestation(ctx, uuid, header, generation, verb); err != nil {
			return fmt.Errorf("%s has not stored its attestation (%w)", header.Replicas[generation], err)
		}
	}
	return nil
}

// askAttestation sends one request about an attestation to the host of a replica, and returns that host's current attestation.
func (d *Driver) askAttestation(ctx context.Context, uuid string, header activity.Header, generation int, verb wire.AttestationVerb) (wire.LogAttestation, error) {
	ctx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
	defer cancel()
	ref := wire.SecondaryRef{Term: d.Leader.Highest(), By: d.Host, UUID: uuid, Generation: generation}
	if m := d.Workers.Guest(uuid).Pair; m != nil {
		ref.Pair = m.Name
	}
	return d.Peers.LogAttestation(ctx, header.Replicas[generation], wire.AttestationRequest{SecondaryRef: ref, Verb: verb, Log: header.ID, Sent: clock.Now(ctx)})
}

// LogAttestation handles a request from a guest's host to give, withdraw or report this host's attestation of the guest's
// activity log. It returns the attestation that is in effect afterwards.
func (d *Driver) LogAttestation(ctx context.Context, req wire.AttestationRequest) (_ wire.LogAttestation, err error) {
	if d.Logs == nil {
		return wire.LogAttestation{}, protect.Refuse(ft.RefusedMechanism, "%s keeps no activity logs", d.Host)
	}
	switch req.Verb {
	case wire.AttestationGive:
		err = d.giveAttestation(ctx, req)
	case wire.AttestationWithdraw:
		err = d.Logs.Attestations.Withdraw(req.UUID, req.Log)
	case wire.AttestationAsk:
	default:
		err = errors.New("unknown activity log request")
	}
	return d.Logs.Attestations.Of(req.UUID).LogAttestation, err
}

// giveAttestation stores an attestation of a guest's activity log, together with the current state of the replica's images.
func (d *Driver) giveAttestation(ctx context.Context, req wire.AttestationRequest) error {
	attestation := activitylog.Attestation{LogAttestation: wire.LogAttestation{Log: req.Log, Generation: req.Generation}, Primary: req.By, Ahead: clock.Now(ctx).Sub(req.Sent)}
	return d.Replicas.Locked(ctx, req.UUID, func(ctx context.Context) error {
		if _, err := d.Replicas.replicaOf(ctx, req.SecondaryRef); err != nil {
			return err
		}
		return d.Replicas.withDisks(ctx, req.UUID, func(q protect.QEMU, _ []ft.DiskSpec, disks []datapath.Disk) (err error) {
			if attestation.Images, err = describeImages(ctx, q, d.ShutdownRecords, disks); err != nil {
				return err
			}
			return d.Logs.Attestations.Give(req.UUID, attestation)
		})
	})
}
