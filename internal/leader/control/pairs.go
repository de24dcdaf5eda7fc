package control

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/view"
)

// This file implements "ftctl pair set" and "ftctl pair unset". A pair is a primary and a secondary, each of them called an
// instance, and is defined by pair metadata in their libvirt domains. In a replicated pair, these are two separate guests, such
// as a database and its standby. In a mirrored or COLO pair (Mechanism.IsMirroredOrCOLO), they are two copies of one guest, whose
// protection is also recorded in the ledger, the replicated cluster state.

// SetPair makes two existing guests a pair, by writing pair metadata into both. If the secondary's metadata cannot be written,
// the primary gets its old metadata back.
func (b API) SetPair(ctx context.Context, p wire.PairSet) error {
	l, err := b.leading()
	if err != nil {
		return err
	}
	if err := ft.CheckName(p.Name); err != nil {
		return lookup.BadInput("pair: %v", err)
	}
	if err := p.Migration.Check(); err != nil {
		return lookup.BadInput("pair %s: %v", p.Name, err)
	}
	if err := p.SeparateBy.Check(); err != nil {
		return lookup.BadInput("separate_by of pair %s: %v", p.Name, err)
	}
	if p.Primary.Host == p.Secondary.Host {
		return reasons.PairOnOneHost.With(p.Primary.Host).Fault(ft.FaultInput)
	}
	v := l.View()
	committed := b.Voter.Ledger()
	record := committed.FailoverRecord(p.Name)
	if record.FailoverInProgress() {
		return reasons.PairChangeDuringFailover.With(p.Name, record.Failover.To).Fault(ft.FaultRefused)
	}
	primary, err := findPairableGuest(&v, p.Name, p.Primary)
	if err != nil {
		return err
	}
	secondary, err := findPairableGuest(&v, p.Name, p.Secondary)
	if err != nil {
		return err
	}
	if err := checkNoOtherInstance(&v, record, p.Name, primary.UUID, secondary.UUID); err != nil {
		return err
	}
	meta := ft.PairMetadata{Name: p.Name, Role: ft.RolePrimary, Mechanism: p.Mechanism, Separation: p.Separation, SeparateBy: p.SeparateBy, Pinned: p.Pinned, Migration: p.Migration}
	beginsProtection := p.Mechanism.IsMirroredOrCOLO() && !reported.OwnershipOf(&committed, &v, primary.UUID, p.Name).Spec.Protected
	if beginsProtection {
		if _, err := l.beginProtection(ctx, &v, p.Name, ft.Instance{Domain: primary.Name, Host: p.Primary.Host, UUID: primary.UUID}, meta.Settings(), wire.ProtectRequest{}); err != nil {
			return err
		}
	}
	if err := l.SetPair(ctx, p.Primary, &meta); err != nil {
		if beginsProtection {
			_ = l.endProtection(context.WithoutCancel(ctx), &v, p.Name) // If this fails too, the leader writes the metadata later.
		}
		return err
	}
	second := meta
	second.Role = ft.RoleSecondary
	if err := l.SetPair(ctx, p.Secondary, &second); err != nil {
		return errors.Join(err, l.SetPair(context.WithoutCancel(ctx), p.Primary, primary.Pair))
	}
	l.awaitPair(ctx, p)
	if !record.Replicated || record.UUID == primary.UUID {
		return nil
	}
	// The pair was failed over earlier, and the ledger still lists the guest that took over then as the primary.
	instance := ft.LeaseHolder{Pair: p.Name, UUID: primary.UUID, Host: p.Primary.Host}
	if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryServe, Instance: &instance}); err != nil {
		return loop.WriteFault(err, fmt.Sprintf("%s is the primary of %s", p.Primary.Domain, p.Name))
	}
	return nil
}

// checkNoOtherInstance returns an error if a guest other than those with the given UUIDs already belongs to the pair. Guests are
// compared by UUID and not by host, because one that has just migrated may still be in its old host's report.
func checkNoOtherInstance(v *ft.View, record ft.FailoverRecord, pair string, uuids ...string) error {
	for _, hv := range v.Hosts {
		for _, g := range hv.Guests {
			// A former primary on a dead host is no obstacle. The status reports it when the host returns.
			formerPrimary := hv.State == ft.StateDead && record.Replicated && g.UUID != record.UUID
			inPair := g.Pair != nil && g.Pair.Name == pair
			if inPair && !slices.Contains(uuids, g.UUID) && !formerPrimary {
				return reasons.PairHasOtherGuest.With(g.Name, hv.Host, g.Pair.Role, pair).Fault(ft.FaultInput)
			}
		}
	}
	return nil
}

// awaitPair waits briefly until both hosts report their guest with the pair's new metadata. Otherwise an UnsetPair directly
// afterwards could find only one of the guests, and leave the metadata on the other.
func (l *Controller) awaitPair(ctx context.Context, p wire.PairSet) {
	l.awaitReports(ctx, func(v *ft.View) bool {
		isAsSet := func(instance ft.Instance, role ft.Role) bool {
			g, err := findPairableGuest(v, p.Name, instance)
			if err != nil || g.Pair == nil {
				return false
			}
			return g.Pair.Role == role && hasSettings(*g.Pair, p)
		}
		return isAsSet(p.Primary, ft.RolePrimary) && isAsSet(p.Secondary, ft.RoleSecondary)
	})
}

// hasSettings reports whether a guest's pair metadata contain the settings of a request.
func hasSettings(m ft.PairMetadata, p wire.PairSet) bool {
	sameSeparation := m.Separation == p.Separation && slices.Equal(m.SeparateBy, p.SeparateBy)
	return sameSeparation && m.Pinned == p.Pinned && reflect.DeepEqual(m.Migration, p.Migration)
}

// awaitUnset waits briefly until the hosts report that these guests no longer belong to the pair, so that the next status shows
// the change.
func (l *Controller) awaitUnset(ctx context.Context, pair string, instances []ft.Instance) {
	l.awaitReports(ctx, func(v *ft.View) bool {
		return !slices.ContainsFunc(instances, func(h ft.Instance) bool {
			return isInstance(v, pair, h, ft.RolePrimary) || isInstance(v, pair, h, ft.RoleSecondary)
		})
	})
}

// awaitReports is pollUntil for a condition on the view.
func (l *Controller) awaitReports(ctx context.Context, isReported func(*ft.View) bool) {
	pollUntil(ctx, func() bool { return isReported(new(l.View())) })
}

// pollUntil waits until the hosts' reports make a condition true. It gives up without an error after reportWaitTimeout, or when ctx
// ends.
func pollUntil(ctx context.Context, holds func() bool) {
	ctx, cancel := context.WithTimeout(ctx, reportWaitTimeout)
	defer cancel()
	for !holds() {
		select {
		case <-ctx.Done():
			return
		case <-time.After(reportPollInterval):
		}
	}
}

// isInstance reports whether a host has reported a guest with the given role in a pair.
func isInstance(v *ft.View, pair string, instance ft.Instance, role ft.Role) bool {
	g, err := findPairableGuest(v, pair, instance)
	return err == nil && g.Pair != nil && g.Pair.Role == role
}

// findPairableGuest returns the reported guest that instance names. It returns an error if the guest is unknown or belongs to a
// different pair.
func findPairableGuest(v *ft.View, pair string, instance ft.Instance) (ft.Guest, error) {
	hv := v.Host(instance.Host)
	if hv == nil {
		return ft.Guest{}, lookup.NoHost(v, instance.Host)
	}
	if !hv.Known {
		return ft.Guest{}, reasons.PairsHostUnreported.With(instance.Host).Fault(ft.FaultInput)
	}
	for _, g := range hv.Guests {
		if g.Name != instance.Domain {
			continue
		}
		if g.Pair != nil && g.Pair.Name != pair {
			return ft.Guest{}, reasons.InOtherPair.With(g.Name, instance.Host, g.Pair.Role, g.Pair.Name).Fault(ft.FaultInput)
		}
		return g, nil
	}
	return ft.Guest{}, lookup.NoGuest(v, instance.Domain, instance.Host)
}

// UnsetPair removes a pair's metadata from every guest that has them, and ends the protection if there is one. If name is the
// UUID of a deleted guest, it removes that guest's replicas instead.
func (b API) UnsetPair(ctx context.Context, name string) error {
	l, err := b.leading()
	if err != nil {
		return err
	}
	v := l.View()
	if pair := view.MissingPair(&v, name); pair != "" {
		return l.removeReplicas(ctx, &v, pair, name)
	}
	if err := checkNotLastCopy(&v, name); err != nil { // Without its metadata, the replica would look like an independent guest.
		return err
	}
	instances, protected := pairedByHand(&v, name)
	record := l.FailoverRecord(name)
	if len(instances) == 0 && record.UUID != "" && !record.Replicated {
		// The guest may be protected although no host has reported it, or it has lost its metadata.
		protected = protected || !l.protectionHasEnded(name)
	}
	if protected {
		if err := l.unsetProtected(ctx, &v, name); err != nil || len(instances) == 0 {
			return err
		}
	} else if _, recorded := l.Voter.Ledger().Compliance.Status(name); len(instances) == 0 && !recorded {
		return lookup.NoPair(&v, name)
	} else if err := l.endProtection(ctx, &v, name); err != nil { // "ftctl pair set" can begin a protection too.
		return err
	}
	return l.unsetInstances(ctx, name, instances)
}

// pairedByHand returns the guests that an operator has put into a pair with "ftctl pair set". It also reports whether the name
// belongs to the pair of a mirrored or COLO guest that is protected.
func pairedByHand(v *ft.View, pair string) (instances []ft.Instance, protected bool) {
	for _, hv := range v.Hosts {
		for _, g := range hv.Guests {
			switch {
			case g.Pair == nil || g.Pair.Name != pair:
			// Only the metadata that "ftctl protect" writes have a Replication part.
			case g.Pair.Replication == nil:
				instances = append(instances, ft.Instance{Domain: g.Name, Host: hv.Host})
			case v.ProtectedPair(pair) != nil: // Otherwise the domain is a stale copy.
				protected = true
			}
		}
	}
	return instances, protected
}

// unsetInstances removes the pair metadata from guests that were paired by hand. They continue as independent guests.
func (l *Controller) unsetInstances(ctx context.Context, pair string, instances []ft.Instance) error {
	var errs []error
	for _, instance := range instances {
		errs = append(errs, l.SetPair(ctx, instance, nil))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	l.awaitUnset(ctx, pair, instances)
	return l.forgetReplicated(ctx, pair)
}

const (
	// reportWaitTimeout is how long the leader waits for hosts to report a change, such as new metadata of a guest.
	reportWaitTimeout = 5 * time.Second
	// reportPollInterval is how often the view is checked during that wait.
	reportPollInterval = 300 * time.Millisecond
)

// forgetReplicated removes a replicated pair that was unset from the ledger's compliance history. Otherwise the next
// command could still find it there, and it would count as lost while some host is not reporting its guests.
//
// A step may add the pair again until its hosts have reported that the metadata are gone. The function therefore repeats until
// it has found the pair absent twice in a row.
func (l *Controller) forgetReplicated(ctx context.Context, pair string) error {
	ctx, cancel := context.WithTimeout(ctx, reportWaitTimeout)
	defer cancel()
	for timesAbsent := 0; timesAbsent < 2; {
		v := l.View()
		p := ft.PairByName(v.Snapshot.Pairs, pair)
		record := l.Voter.Ledger().Compliance
		// Unseen is empty while the hosts still report the pair.
		if _, recorded := record.Status(pair); p != nil && p.Unseen == "" {
			timesAbsent = 0
		} else if recorded {
			timesAbsent = 0
			if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryObserved, Pairs: []ft.PairChange{{Pair: pair, Gone: true}}}); err != nil {
				return loop.WriteFault(err, pair+" is no longer protected")
			}
		} else {
			timesAbsent++
		}
		select {
		case <-ctx.Done():
			return nil // The metadata are gone, which is what the operator asked for.
		case <-time.After(reportPollInterval):
		}
	}
	return nil
}
