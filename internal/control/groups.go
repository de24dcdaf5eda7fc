package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/api"
	"ftagent/internal/ft"
	"ftagent/internal/ledger"
)

// SetGroup makes guests a group, or changes one. Each member carries the whole mark, and the newest mark counts. So a
// member that could not be marked is reported, but belongs to the group anyway.
func (b API) SetGroup(ctx context.Context, s ft.GroupSet) error {
	l, err := b.leading()
	if err != nil {
		return err
	}
	v := l.View()
	mark, err := groupMark(&v, s)
	if err != nil {
		return err
	}
	var errs []error
	marked := markedAs(&v, s.Name)
	for _, seat := range seatsOf(&v, func(g *ft.Guest) bool { return marked(g) || mark.Has(g.UUID) }) {
		if seat.down {
			continue // its old mark is not valid any more
		}
		is := mark
		if !mark.Has(seat.uuid) {
			is = nil // not a member any more
		}
		errs = append(errs, l.markGroup(ctx, seat, is))
	}
	return errors.Join(errs...)
}

// UnsetGroup removes the mark from every guest that has it.
func (b API) UnsetGroup(ctx context.Context, name string) error {
	l, err := b.leading()
	if err != nil {
		return err
	}
	v := l.View()
	seats := seatsOf(&v, markedAs(&v, name))
	if len(seats) == 0 {
		return noGroup(&v, name)
	}
	var errs []error
	for _, seat := range seats {
		if seat.down {
			errs = append(errs, seat.unreached())
			continue
		}
		errs = append(errs, l.markGroup(ctx, seat, nil))
	}
	return errors.Join(errs...)
}

// groupSeat is a guest on a host. A mirrored guest has two, because its copy takes over with the copy's mark.
type groupSeat struct {
	uuid, domain string
	host         ft.HostID
	down         bool
}

func (s groupSeat) unreached() error {
	return &ft.Fault{
		Code: ft.FaultFailed, Text: fmt.Sprintf("guest %s keeps the mark that it has: %s is not alive", s.domain, s.host),
		Hint: "repeat the command when the host is back; if it is gone for good: ftctl forget " + string(s.host),
	}
}

// markedAs matches the guests that have a group's mark, or will have it as soon as their hosts have reported.
func markedAs(v *ft.View, group string) func(*ft.Guest) bool {
	of := map[string]bool{}
	for i := range v.Hosts {
		for _, g := range v.Hosts[i].Guests {
			if g.Group == nil || g.Group.Name != group {
				continue
			}
			of[g.UUID] = true
			for _, m := range g.Group.Members {
				of[m.UUID] = true
			}
		}
	}
	return func(g *ft.Guest) bool { return of[g.UUID] && (g.Group == nil || g.Group.Name == group) }
}

func seatsOf(v *ft.View, is func(*ft.Guest) bool) (out []groupSeat) {
	for i := range v.Hosts {
		hv := &v.Hosts[i]
		for j := range hv.Guests {
			if g := &hv.Guests[j]; is(g) {
				out = append(out, groupSeat{g.UUID, g.Name, hv.Host, hv.State != ft.StateAlive})
			}
		}
	}
	return out
}

// groupMark returns the mark for a request.
func groupMark(v *ft.View, s ft.GroupSet) (*ft.GroupMark, error) {
	if err := ft.CheckName(s.Name); err != nil {
		return nil, input("group: %v", err)
	}
	m := &ft.GroupMark{Name: s.Name, Keep: cmp.Or(s.Keep, ft.DefaultKeep(len(s.Members))), Version: 1, SeparateBy: s.SeparateBy}
	if err := m.SeparateBy.Check(); err != nil {
		return nil, input("group %s: separate_by: %v", s.Name, err)
	}
	for _, name := range s.Members {
		g, at, err := guestNamed(v, name)
		switch {
		case err != nil:
			return nil, err
		case m.Has(g.UUID):
			return nil, input("group %s: %s is named twice", s.Name, name)
		}
		// Its own mark may be out of date, or not be reported yet.
		if of := v.Snapshot.GroupOf(g.UUID); of != nil && of.Name != s.Name {
			return nil, input("guest %s on %s is in group %s: ftctl group unset %s first, or leave it out there", g.Name, at, of.Name, of.Name)
		}
		m.Members = append(m.Members, ft.GroupGuest{UUID: g.UUID, Name: g.Name, Pinned: slices.Contains(s.Pinned, name)})
	}
	for _, name := range s.Pinned {
		if !slices.Contains(s.Members, name) {
			return nil, input("group %s: %s cannot be pinned, because it is not a member", s.Name, name)
		}
	}
	if err := ft.CheckKeep(m.Keep, len(m.Members)); err != nil {
		return nil, input("group %s: %v", s.Name, err)
	}
	for i := range v.Hosts {
		for _, g := range v.Hosts[i].Guests {
			if g.Group != nil && g.Group.Name == s.Name {
				m.Version = max(m.Version, g.Group.Version+1)
			}
		}
	}
	return m, nil
}

// guestNamed finds a guest by its name, or by HOST/GUEST.
func guestNamed(v *ft.View, name string) (*ft.Guest, ft.HostID, error) {
	host, domain, both := strings.Cut(name, "/")
	if !both {
		host, domain = "", name
	} else if v.Host(ft.HostID(host)) == nil {
		return nil, "", noHost(v, ft.HostID(host))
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
				return nil, "", input("there is a guest %s on %s and on %s: name it as %s/%s", domain, at, hv.Host, at, domain)
			case found == nil || g.State.Active():
				found, at = g, hv.Host
			}
		}
	}
	if found != nil {
		return found, at, nil
	}
	return nil, "", noGuest(v, domain, ft.HostID(host))
}

func (l *Controller) markGroup(ctx context.Context, s groupSeat, m *ft.GroupMark) error {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	err := l.peers.SetGroup(ctx, s.host, s.uuid, m)
	if api.IsTooOld(err) {
		return &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("guest %s on %s: the agent there is older and marks no groups", s.domain, s.host), Hint: "upgrade ftagent there, and repeat the command"}
	}
	if err != nil {
		return fmt.Errorf("guest %s on %s: %w", s.domain, s.host, err)
	}
	return nil
}

// movesGroups reports whether every voter can store a plan that moves members of groups.
func (l *Controller) movesGroups() bool {
	run := &ft.Run{Plan: ft.Plan{Moves: []ft.Move{{Unpaired: true}}}}
	return l.mayWrite(ledger.Entry{Kind: ledger.EntryRun, Run: run}) == nil
}
