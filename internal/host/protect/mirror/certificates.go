package mirror

import (
	"context"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/machine/qmp"
)

// QEMU's NBD server cannot reload the certificates and certificate authorities that it was started with. So a replica's server
// is restarted ("reopened") when the host's certificates change. That disconnects the guest's relay, the process that sends the
// guest's writes, and the writes wait until it has reconnected. The replica's host therefore only asks for the reopen, and the
// guest's host chooses a safe moment.

const (
	// loadedPrefix begins the ID of a dummy QEMU object. The rest of the ID identifies the certificates that the NBD server has
	// loaded.
	loadedPrefix = "ftagent-loaded-"
	// trialCredentials is the ID of a temporary QEMU object, which tests that QEMU can load the new certificates.
	trialCredentials = "ftagent-tls-trial"
	// relayGoneMargin is added to the time after which a failover would be due. If no heartbeat has arrived for that long, the
	// replica's host concludes that no relay is connected.
	relayGoneMargin = 10 * time.Second
)

// certificates returns an identifier of the host's current certificates, or an empty string if replicas do not reload them.
func (r *Replicas) certificates() string {
	if r.Certificates == nil {
		return ""
	}
	return r.Certificates()
}

// markLoaded records in QEMU which certificates its NBD server has loaded, so that a restarted agent can find out.
func markLoaded(ctx context.Context, q protect.QEMU, certificates string) error {
	if certificates == "" {
		return nil
	}
	objects, err := q.QOMList(ctx, qmp.ObjectsPath)
	for _, id := range objects {
		if err == nil && strings.HasPrefix(id, loadedPrefix) {
			err = q.ObjectDel(ctx, id)
		}
	}
	if err != nil {
		return err
	}
	return q.ObjectAdd(ctx, qmp.Authz{ID: loadedPrefix + certificates})
}

// hasStaleCertificates reports whether a process exports its images over TLS with certificates other than the given ones.
func hasStaleCertificates(ctx context.Context, q protect.QEMU, certificates string) (bool, error) {
	objects, err := q.QOMList(ctx, qmp.ObjectsPath)
	if err != nil || !slices.Contains(objects, serverCredentials) || slices.Contains(objects, loadedPrefix+certificates) {
		return false, err
	}
	return isExporting(ctx, q)
}

// WithEarlierCertificates returns the names of the guests whose replicas on this host have not loaded the host's current
// certificates yet.
func (r *Replicas) WithEarlierCertificates(ctx context.Context) (names []string, err error) {
	certificates := r.certificates()
	if certificates == "" {
		return nil, nil
	}
	ctx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
	defer cancel()
	guests, err := r.Hypervisor.Guests(ctx)
	for _, g := range guests {
		if err != nil || !isReplica(g) || !g.State.Active() {
			continue
		}
		err = r.WithMonitor(ctx, g.UUID, func(m protect.Monitor) error {
			stale, err := hasStaleCertificates(ctx, protect.On(m), certificates)
			if stale {
				names = append(names, g.Name)
			}
			return err
		})
	}
	return names, err
}

// tendCertificates gets a replica's NBD server to load the host's current certificates. loaded reports that there was nothing
// to do. The caller has exclusive access to the replica.
//
// While the guest runs, only its own host knows when the connection can be closed safely. So tendCertificates then only sets
// lastCheck.needsReopen, which asks that host to request a reopen. Without a running guest it restarts the server itself,
// and for an outdated replica it only stops the server.
func (r *Replicas) tendCertificates(ctx context.Context, g ft.Guest, m protect.Monitor) (loaded bool, err error) {
	askPrimary := false
	defer func() {
		memoryOf(r.Workers, g.UUID).lastCheck.Change(func(c *lastCheck) { c.needsReopen = askPrimary })
	}()
	q := protect.On(m)
	certificates := r.certificates()
	if certificates == "" {
		return true, nil
	}
	if stale, err := hasStaleCertificates(ctx, q, certificates); err != nil || !stale {
		return err == nil, err
	}
	if !g.Pair.Replication.ReplicaRequired { // The guest's QEMU may be connected directly, and its writes would wait for the server.
		return false, nil
	}
	if g.Pair.State().Outdated() {
		return false, q.NBDServerStop(ctx)
	}
	heartbeats, usesRelay, err := r.lookForHeartbeats(ctx, g.UUID, m)
	if err != nil || !usesRelay {
		return false, err
	}
	if !inSync(g) { // It is being resynced.
		return false, nil
	}
	if beingRead, err := datapath.HasView(ctx, q); err != nil || beingRead { // A test boot or a backup is reading the replica.
		return false, err
	}
	if err := q.Credentials(ctx, trialCredentials, "server"); err != nil { // Keep the old certificates if QEMU cannot load the new ones.
		return false, err
	}
	if err := q.ObjectDel(ctx, trialCredentials); err != nil {
		return false, err
	}
	askPrimary = heartbeats.Since < heartbeats.Tolerance.StartDelay()+relayGoneMargin
	if askPrimary {
		return false, nil
	}
	return false, r.serveAgain(ctx, g, m)
}

// serveAgain restarts a replica's NBD server and exports the images again to the same peers. The caller has exclusive access to
// the replica.
func (r *Replicas) serveAgain(ctx context.Context, g ft.Guest, m protect.Monitor) error {
	if err := r.checkOpen(ctx, g); err != nil {
		return err
	}
	def, err := r.RunningDefinition(ctx, g.UUID)
	if err != nil {
		return err
	}
	o := r.offering(g.UUID, g.Pair.Replication.Ports, client{usesUUIDNames: true})
	if o.Peers, err = qmp.On(m).AuthzSubjects(ctx, serverPeer); err != nil || len(o.Peers) == 0 {
		return err
	}
	if err := r.closeExports(ctx, g); err != nil {
		return err
	}
	o.Heartbeats = true
	return r.offer(ctx, m, o, def.Guest().Disks)
}

// reopenForCertificates asks the host of a replica to reopen its exports, which loads that host's new certificates. It does
// nothing if reopening would interrupt a resync or a verification, or delay a recovery. The guest's writes wait until the
// replica monitor has reconnected the relay. The caller has exclusive access to the guest.
func (j *Job) reopenForCertificates(ctx context.Context, generation int) error {
	g, err := relayRecord(ctx, j.driver.Relay, j.Order.GuestUUID())
	r, found := g.Replica(generation)
	if err != nil || !found || !r.Required {
		return err
	}
	recovering := r.Sole || r.Disconnected || r.FailureReason != ""
	if recovering || len(r.Syncing)+len(j.newDisks()) > 0 {
		return nil
	}
	if verifying, err := datapath.HasCheck(ctx, j.primary.QEMU); err != nil || verifying {
		return err
	}
	ctx, cancel := clock.WithTimeout(ctx, RestartWithin)
	defer cancel()
	return j.driver.Reopen(ctx, g.UUID, generation)
}
