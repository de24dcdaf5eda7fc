package control

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
)

// A group is a set of guests that the cluster spreads over fault domains, such as the members of a database cluster. Groups are
// not stored in the ledger (the replicated cluster state), but in the libvirt metadata of their members. This file writes and
// removes those metadata. The ledger records only the removal of a group.

// SetGroup creates or changes a group of guests. The metadata of each member describe the whole group, and the newest version
// counts. A member whose metadata could not be written is therefore reported as an error, but belongs to the group anyway.
func (b API) SetGroup(ctx context.Context, s ft.GroupSet) error {
	l, err := b.leading()
	if err != nil {
		return err
	}
	v := l.View()
	meta, err := groupMetadata(&v, s)
	if err != nil {
		return err
	}
	meta.Version = max(meta.Version, l.Voter.Ledger().Unset.Version(s.Name)+1)
	var errs []error
	isMember := inGroup(&v, s.Name)
	for _, instance := range instancesOf(&v, func(g *ft.Guest) bool { return isMember(g) || meta.Has(g.UUID) }) {
		if instance.HostIsDown {
			continue // The newer version on the other members overrides its old metadata.
		}
		wanted := meta
		if !meta.Has(instance.Uuid) {
			wanted = nil // The guest has left the group.
		}
		errs = append(errs, l.SetGroup(ctx, instance, wanted))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	l.awaitReports(ctx, func(v *ft.View) bool { // Wait, so that the next status shows the change.
		reported := newestMetadata(v, s.Name)
		return reported != nil && reported.Version >= meta.Version
	})
	return nil
}

// UnsetGroup removes a group's metadata from every guest that has them. It first records the removal in the ledger, so that the
// leader can clean up guests on offline hosts when they return.
func (b API) UnsetGroup(ctx context.Context, name string) error {
	l, err := b.leading()
	if err != nil {
		return err
	}
	v := l.View()
	instances := instancesOf(&v, inGroup(&v, name))
	if len(instances) == 0 {
		return lookup.NoGroup(&v, name)
	}
	if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryObserved, Unset: newestMetadata(&v, name)}); err != nil {
		return loop.WriteFault(err, "the group is removed")
	}
	var errs []error
	for _, instance := range instances {
		if !instance.HostIsDown {
			errs = append(errs, l.SetGroup(ctx, instance, nil))
		}
	}
	return errors.Join(errs...)
}

// newestMetadata returns the reported metadata of a group that have the highest version, or nil if no guest has any.
func newestMetadata(v *ft.View, group string) (newest *ft.GroupMetadata) {
	for i := range v.Hosts {
		for _, g := range v.Hosts[i].Guests {
			m := g.Group
			if m == nil || m.Name != group {
				continue
			}
			if newest == nil || m.Version > newest.Version {
				newest = m
			}
		}
	}
	return newest
}

// inGroup returns a predicate for the guests that have a group's metadata. It also matches guests that other members list and
// that have no group metadata, because their hosts may not have reported the change yet.
func inGroup(v *ft.View, group string) func(*ft.Guest) bool {
	members := map[string]bool{}
	for i := range v.Hosts {
		for _, g := range v.Hosts[i].Guests {
			if g.Group == nil || g.Group.Name != group {
				continue
			}
			members[g.UUID] = true
			for _, m := range g.Group.Members {
				members[m.UUID] = true
			}
		}
	}
	return func(g *ft.Guest) bool { return members[g.UUID] && (g.Group == nil || g.Group.Name == group) }
}

// instancesOf returns the domains on all hosts that satisfy a predicate.
func instancesOf(v *ft.View, matches func(*ft.Guest) bool) (out []loop.GroupInstance) {
	for i := range v.Hosts {
		hv := &v.Hosts[i]
		for j := range hv.Guests {
			if g := &hv.Guests[j]; matches(g) {
				out = append(out, loop.GroupInstance{Uuid: g.UUID, Domain: g.Name, Host: hv.Host, HostIsDown: hv.State != ft.StateAlive})
			}
		}
	}
	return out
}

// groupMetadata validates a request to set a group, and returns the group's new metadata. Their version is above all reported
// ones.
func groupMetadata(v *ft.View, s ft.GroupSet) (*ft.GroupMetadata, error) {
	if err := ft.CheckName(s.Name); err != nil {
		return nil, lookup.BadInput("group: %v", err)
	}
	m := &ft.GroupMetadata{Name: s.Name, Keep: cmp.Or(s.Keep, ft.DefaultKeep(len(s.Members))), Version: 1, SeparateBy: s.SeparateBy}
	if err := m.SeparateBy.Check(); err != nil {
		return nil, lookup.BadInput("separate_by of group %s: %v", s.Name, err)
	}
	for _, name := range s.Members {
		g, at, err := guestNamed(v, name)
		switch {
		case err != nil:
			return nil, err
		case m.Has(g.UUID):
			return nil, lookup.BadInput("group %s: %s is named twice", s.Name, name)
		}
		// Look the guest up in the snapshot, because its own metadata may be out of date or not reported yet.
		if group := v.Snapshot.GroupOf(g.UUID); group != nil && group.Name != s.Name {
			return nil, reasons.InOtherGroup.With(g.Name, at, group.Name).Fault(ft.FaultInput)
		}
		m.Members = append(m.Members, ft.GroupGuest{UUID: g.UUID, Name: g.Name, Pinned: slices.Contains(s.Pinned, name)})
	}
	for _, name := range s.Pinned {
		if !slices.Contains(s.Members, name) {
			return nil, lookup.BadInput("group %s: %s cannot be pinned, because it is not a member", s.Name, name)
		}
	}
	if err := ft.CheckKeep(m.Keep, len(m.Members)); err != nil {
		return nil, lookup.BadInput("group %s: %v", s.Name, err)
	}
	if previous := newestMetadata(v, s.Name); previous != nil {
		m.Version = max(m.Version, previous.Version+1)
	}
	return m, nil
}

// guestNamed finds a guest by its name or by HOST/GUEST, and returns it with its host. Of several domains with the same UUID,
// it prefers an active one. It returns an error if different guests have the name.
func guestNamed(v *ft.View, name string) (*ft.Guest, ft.HostID, error) {
	host, domain, hasHost := strings.Cut(name, "/")
	if !hasHost {
		host, domain = "", name
	} else if v.Host(ft.HostID(host)) == nil {
		return nil, "", lookup.NoHost(v, ft.HostID(host))
	}
	var found *ft.Guest
	var at ft.HostID
	for i := range v.Hosts {
		hv := &v.Hosts[i]
		if host != "" && string(hv.Host) != host {
			continue
		}
		for j := range hv.Guests {
			g := &hv.Guests[j]
			switch {
			case g.Name != domain:
			case found != nil && found.UUID != g.UUID:
				return nil, "", reasons.NameNeedsHost.With(domain, at, hv.Host, text.Shell(string(at)+"/"+domain)).Fault(ft.FaultInput)
			case found == nil || g.State.Active():
				found, at = g, hv.Host
			}
		}
	}
	if found != nil {
		return found, at, nil
	}
	return nil, "", lookup.NoGuest(v, domain, ft.HostID(host))
}
