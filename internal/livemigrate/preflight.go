package livemigrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// Preflight is a dry run of an order to move a guest or a replica. It makes every check on both hosts, and continues after a
// failed check, so that the operator sees all problems at once. It changes nothing and reserves nothing.
func (e *Executor) Preflight(ctx context.Context, o ft.Order) ([]ft.Check, error) {
	if o.ExecutingHost() != e.o.Host {
		return nil, refuse(ft.RefusedNotHere, "the preflight is for %s, but this host is %s", o.ExecutingHost(), e.o.Host)
	}
	if err := JudgeInstances(o); err != nil {
		return nil, err
	}
	c := &checks{host: e.o.Host}
	var g ft.Guest
	var err error
	// a COLO or mirrored guest
	if o.Pair.Mechanism.IsMirroredOrCOLO() {
		g, err = e.checkedPrimary(ctx, o)
		c.addResult(err, "primary", "%s runs here and can have a replica", o.Move.Domain)
	} else {
		g, err = e.checkedGuest(ctx, o)
		if o.Move.Unpaired {
			c.addResult(err, "guest", "%s runs here", o.Move.Domain)
		} else {
			c.addResult(err, "secondary", "%s runs here and is the secondary of %s", o.Move.Domain, o.Move.Pair)
			c.addResult(e.checkPrimaryHost(ctx, o), ft.RefusedPrimary, "%s runs on %s", o.Pair.Primary.Domain, o.Pair.Primary.Host)
		}
		if _, running, err := e.queryJob(ctx, o.GuestUUID()); err == nil && running {
			c.fail(ft.RefusedBusy, "%s is being migrated now", o.Move.Domain)
		}
	}
	if o.Move.Destination() == "" {
		return c.list, nil
	}
	okText := fmt.Sprintf("%s is alive and in a different %v than %s", o.Move.To, o.Level, phrase.Primary(o.Pair.Mechanism))
	if o.Move.Unpaired {
		okText = fmt.Sprintf("%s is alive", o.Move.To)
	}
	c.addResult(JudgeDestinationAtSource(e.o.Host, o, e.o.Directory), ft.RefusedFaultDomain, "%s", okText)
	if g.UUID == "" {
		return c.list, nil // without a guest there is nothing to ask the destination for
	}
	r := wire.ReservationRequest{Order: o, Source: e.o.Host, Guest: g}
	if r.Needs, err = e.guestNeeds(ctx, o, g); err != nil {
		c.warn(ft.RefusedHypervisor, "it is not known what the guest needs: %v", err)
	} else if !o.Pair.Mechanism.IsMirroredOrCOLO() {
		wanted := migrationOptions(g).Apply(e.o.Migration)
		wanted.CopyStorage = g.CountedAs(ft.MechanismReplicated).CopyGiB > 0
		c.encryption(wanted)
	}
	ctx, cancel := context.WithTimeout(ctx, e.o.LibvirtTimeout+answerMargin)
	defer cancel()
	destinationChecks, err := e.o.Peers.CheckArrival(ctx, o.Move.To, r)
	if err != nil {
		c.host = o.Move.To
		c.fail(ft.RefusedUnreachable, "its agent does not answer: %v", err)
	}
	if r.Needs != nil && r.Needs.LiveCPU != "" {
		requireCPU(destinationChecks)
	}
	return append(c.list, destinationChecks...), nil
}

// addResult adds the result of a check whose outcome is err. If err is nil, the check passes with the formatted text. A refusal
// fails under its own code, and any other error under the given code.
func (c *checks) addResult(err error, code, format string, a ...any) {
	var refusal *ft.Refusal
	switch {
	case err == nil:
		c.ok(code, format, a...)
	case errors.As(err, &refusal):
		c.fail(refusal.Code, "%s", refusal.Detail)
	default:
		c.fail(code, "%v", err)
	}
}

// guestNeeds asks the source's hypervisor what the guest needs on the destination, and adapts the answer to the kind of order. For a
// COLO or mirrored guest it ignores what would block a libvirt migration, because the replica is not created by one.
func (e *Executor) guestNeeds(ctx context.Context, o ft.Order, g ft.Guest) (*ft.GuestNeeds, error) {
	ctx, cancel := context.WithTimeout(ctx, e.o.LibvirtTimeout)
	defer cancel()
	n, err := e.o.Hypervisor.Needs(ctx, g.UUID)
	if err != nil {
		return nil, err
	}
	if o.Pair.Mechanism.IsMirroredOrCOLO() {
		n.Blockers = nil
	} else {
		n.Locations = nil // A live migration keeps the paths.
	}
	if o.Pair.Mechanism.Has(ft.DiskReplica) { // a guest can boot from its replica on any CPU
		n.LiveCPU = ""
	}
	n.CPU = cmp.Or(n.LiveCPU, n.CPU)
	if o.Pair.Mechanism.Has(ft.DiskReplica) {
		n.Disks = slices.DeleteFunc(n.Disks, copiedElsewhere)
		for i, d := range n.Disks { // disks on NFS or a similar file system are not copied
			n.Disks[i].Copy = d.Copy && d.Inode == 0
			if at := slices.IndexFunc(g.Thin, func(k ft.ThinDisk) bool { return k.Target == d.Target }); at >= 0 {
				data := g.Thin[at].Data.WholeGiB()
				n.Disks[i].GiB = data
				n.Disks[i].ReserveGiB = g.Thin[at].Space().WholeGiB() - data
			}
		}
		n.Reads = slices.DeleteFunc(n.Reads, func(d ft.DiskNeed) bool { return d.Medium() && e.isFetchedByReplica(ctx, d.Path) })
		for i, d := range n.Reads { // if the medium is missing, a failover starts the guest with an empty drive
			n.Reads[i].Optional = d.Drive
		}
	}
	if e.o.Migration.Unsafe {
		n.Blockers = slices.DeleteFunc(n.Blockers, func(b ft.Blocker) bool { return b.Kind == ft.BlockerLocalDisk })
	}
	return &n, nil
}

// isFetchedByReplica reports whether the host of a replica fetches a read-only image from this host, so that the file need not
// exist there beforehand.
func (e *Executor) isFetchedByReplica(ctx context.Context, file string) bool {
	hv, ok := e.o.Hypervisor.(interface {
		MediumSum(ctx context.Context, file string) (string, error)
	})
	if !ok || file == "" {
		return false
	}
	sum, _ := hv.MediumSum(ctx, file) // without a checksum, the other host must already have the file
	return sum != ""
}

// copiedElsewhere reports whether a disk is a block device that must be copied. Such a disk is not checked by its path, because
// the host of the replica chooses where to store it: in a volume, or in a file.
func copiedElsewhere(d ft.DiskNeed) bool { return d.Copy && strings.HasPrefix(d.Path, "/dev/") }

// Checks makes every check on the destination's side, and reserves nothing.
func (d *Destination) Checks(ctx context.Context, r wire.ReservationRequest) []ft.Check {
	c := &checks{host: d.o.Host}
	c.addResult(JudgeAtDestination(d.o.Host, r, d.o.Directory, d.o.Cordoned()), ft.RefusedDestination, "%s accepts guests", d.o.Host)
	ctx, cancel := context.WithTimeout(ctx, d.o.LibvirtTimeout)
	defer cancel()
	space, err := d.space(ctx)
	if err != nil {
		c.fail(ft.RefusedHypervisor, "%s", describeFailure(err, d.o.LibvirtTimeout))
		return c.list
	}
	c.addResult(CheckNameClash(r, space.Guests), "name", "no guest here has the same name or UUID")
	r.Guest = r.Guest.Overcommitted(d.o.DiskOvercommit)
	d.mu.Lock()
	capacityErr := d.reservations.CheckCapacity(time.Now(), r, space)
	d.mu.Unlock()
	c.addResult(capacityErr, "room", "there is capacity for %s", ft.MiB(DemandOf(r).MemoryMiB))
	list, _, err := d.judgeRequest(ctx, r)
	if err != nil {
		c.fail(ft.RefusedHypervisor, "%s", describeFailure(err, d.o.LibvirtTimeout))
	}
	return append(c.list, list...)
}

// judgeRequest compares what the guest needs with what this host can provide. shared names the disks
// that turn out to be on storage shared with the source, for wire.Reservation.
func (d *Destination) judgeRequest(ctx context.Context, r wire.ReservationRequest) (list []ft.Check, shared []string, err error) {
	if r.Needs == nil {
		return nil, nil, nil
	}
	needs, pathChecks := d.withLocalPaths(ctx, r)
	offer, err := d.o.Observer.Offer(ctx, needs)
	if err != nil {
		return nil, nil, err
	}
	needs.Disks, shared = sharedWith(needs.Disks, offer)
	list = append(JudgeNeeds(d.o.Host, needs, offer), pathChecks...)
	if offer.Unable.Why(r.Order.Pair.Mechanism) != "" { // listed first, because fixing the other failures would not help
		list = slices.Insert(list, 0, ft.Check{Code: ft.RefusedVersion, Result: ft.CheckFails, Host: d.o.Host, Text: "it " + offer.Unable.Text()})
	}
	if r.Order.Pair.Mechanism.Has(ft.LockStep) {
		list = append(list, judgeCOLO(d.o.Host, r.Source, r.Needs.Versions.QEMU, offer.Versions.QEMU))
		if offer.NoIsolation != "" {
			list = append(list, ft.Check{Code: ft.RefusedNetwork, Result: ft.CheckFails, Host: d.o.Host, Text: offer.NoIsolation})
		}
		if offer.OverlaysRule != "" {
			list = append(list, ft.Check{
				Code: ft.RefusedDisk, Result: ft.CheckFails, Host: d.o.Host,
				Text: "AppArmor does not let QEMU open the extra disk files of a COLO secondary here; to allow it, run: " + offer.OverlaysRule,
			})
		}
	}
	return list, shared, nil
}
