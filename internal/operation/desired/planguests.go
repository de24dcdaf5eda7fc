package desired

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// GuestStep is what changes for one guest.
type GuestStep struct {
	Entry   Guest                // Entry is the guest's entry in the file.
	Current wire.ConfiguredGuest // Current is the guest before the change.
	Kind    ft.Mechanism
	// RequestsReplicas is true if the guest needs a request for Entry.Replicas, or for the default number if that is not set.
	RequestsReplicas bool
	// OptionsChange has only the values that change.
	ft.OptionsChange
	// Autostart is nil unless the guest's autostart changes, which takes a request of its own.
	Autostart *bool
}

// needsHost reports whether the guest's host must be online for the step.
func (s GuestStep) needsHost() bool {
	return s.RequestsReplicas || s.SetsSettings() || s.Autostart != nil
}

// RemovesReplicas reports whether the step lowers the guest's number of replicas.
func (s GuestStep) RemovesReplicas() bool {
	return s.Entry.Replicas.Or(s.Current.Replicas) < s.Current.Replicas
}

// findListedGuests fills c.listed.
func (c *comparison) findListedGuests() {
	c.listed = map[string]Guest{}
	for _, entry := range c.file.Guests {
		if entry.Absent && len(c.index.find(entry.Name)) == 0 { // The entry may stay in the file after the guest has been deleted.
			if now := c.index.renamed[entry.Name]; now != "" {
				c.warnf("the guest %q has been renamed to %q, so line %d has no effect", entry.Name, now, entry.Line)
			} else {
				c.warnf("no guest %q is known, so line %d has no effect", entry.Name, entry.Line)
			}
			continue
		}
		g := c.findGuest(entry.Name, entry.Line)
		if g == nil {
			continue
		}
		if first, isRepeated := c.listed[g.UUID]; isRepeated {
			c.problems.addf(entry.Line, "%s is already on line %d", g.Name, first.Line)
			continue
		}
		c.listed[g.UUID] = entry
	}
}

func (c *comparison) compareGuests() {
	orders := c.wantedStartOrders()
	for _, uuid := range slices.Concat(orders.Rounds()...) {
		if entry, isListed := c.listed[uuid]; isListed {
			c.compareProtection(entry, c.index.byUUID[uuid], orders)
		}
	}
	for i := range c.current.Guests {
		g := &c.current.Guests[i]
		if entry := c.listed[g.UUID]; entry.Absent {
			c.unprotect(entry, g)
		} else if entry.Line > 0 && !c.willBeProtected(g) {
			c.skipIfUnreachable(entry.Line, g.UUID)
		} else if !entry.After.IsSet() {
			c.showEndedWaits(g)
		}
	}
}

// showEndedWaits adds the change of a start order that names guests whose protection ends. The leader makes that change automatically,
// so it needs no request.
func (c *comparison) showEndedWaits(g *wire.ConfiguredGuest) {
	isAbsent := func(uuid string) bool { return c.listed[uuid].Absent }
	first := slices.IndexFunc(g.After, isAbsent)
	if first < 0 {
		return
	}
	change := Change{Type: "guest", Name: c.index.nameOf(g.UUID), Action: Modify, Line: c.listed[g.After[first]].Line}
	change.Note = "it can start only after protected guests"
	change.compare("after", c.index.namesOf(g.After), c.index.namesOf(slices.DeleteFunc(slices.Clone(g.After), isAbsent)))
	c.Changes = append(c.Changes, change)
}

// willBeProtected reports whether a guest is protected after the change.
func (c *comparison) willBeProtected(g *wire.ConfiguredGuest) bool {
	if entry, isListed := c.listed[g.UUID]; isListed {
		return !entry.Absent && (g.IsProtected() || !g.Unreachable)
	}
	return g.IsProtected()
}

// wantedStartOrders returns the start order of every guest that is protected after the change. It identifies guests by UUID.
func (c *comparison) wantedStartOrders() ft.StartOrders {
	orders := ft.StartOrders{}
	for i := range c.current.Guests {
		g := &c.current.Guests[i]
		if !c.willBeProtected(g) {
			continue
		}
		entry := c.listed[g.UUID]
		order := entry.Options.Change.Start.Applied(g.Options().Start)
		if entry.After.IsSet() {
			order.After = c.findAwaited(entry.After, g)
		}
		orders[g.UUID] = order
	}
	return orders
}

// findAwaited returns the UUIDs of the guests that the key "after" of a guest names. If one of them is missing, the guest keeps its
// current list, so that a misspelt name does not remove a dependency.
func (c *comparison) findAwaited(after Field[[]string], guest *wire.ConfiguredGuest) []string {
	uuids, isComplete := c.findGuests(after, func(g *wire.ConfiguredGuest) bool { return g != guest && c.willBeProtected(g) })
	if !isComplete {
		return guest.After
	}
	// Refuse a long list at once, because the search for cycles would follow it for every other guest.
	if err := (ft.StartOrders{}).Check(guest.UUID, ft.StartOrder{After: uuids}, c.index.nameOf); err != nil {
		c.problems.addf(after.Line, "%v", err)
		return guest.After
	}
	for _, uuid := range uuids {
		if c.willBeProtected(c.index.byUUID[uuid]) {
			continue
		}
		if entry, isListed := c.listed[uuid]; isListed && !entry.Absent {
			c.skipIfUnreachable(after.Line, uuid)
		} else {
			c.problems.addf(after.Line, "a guest can start only after protected guests, and %s would not be protected", c.index.nameOf(uuid))
		}
		return guest.After
	}
	return uuids
}

// unprotect plans what "ftctl unprotect" would do.
func (c *comparison) unprotect(entry Guest, g *wire.ConfiguredGuest) {
	if g.IsProtected() {
		c.Unprotected = append(c.Unprotected, GuestStep{Entry: entry, Current: *g})
		c.Changes = append(c.Changes, Change{Type: "guest", Name: entry.Name, Action: Remove, Line: entry.Line, Note: "its protection ends, its replicas are deleted, and it becomes exempt from rules"})
	} else if _, matches := c.rules.For(g.Name); matches {
		c.exempt(g, entry.Line)
	}
}

// compareProtection plans the beginning or the change of a guest's protection.
func (c *comparison) compareProtection(entry Guest, g *wire.ConfiguredGuest, orders ft.StartOrders) {
	step := GuestStep{Entry: entry, Current: *g, Kind: entry.Kind.Or(cmp.Or(g.Kind, ft.MechanismMirror))}
	change := Change{Type: "guest", Name: entry.Name, Action: Modify, Line: entry.Line}
	if !g.IsProtected() {
		change.Action = Add
		change.compare("kind", "", step.Kind)
	} else if step.Kind != g.Kind {
		c.problems.addf(entry.Kind.Line, "%s is %s; for another kind of protection, first run %s", entry.Name, phrase.Kind(g.Kind), text.Command("ftctl unprotect", g.Name))
	}
	c.compareReplicas(&step, &change)
	c.compareStart(&step, &change, orders)
	c.compareHosts(&step, &change)
	c.compareMetadata(&step, &change)
	if len(change.Values) == 0 || step.needsHost() && c.skipIfUnreachable(entry.Line, g.UUID) {
		return
	}
	// Requests to protect a guest, or to change its settings, can identify it only by its name.
	needsName := !g.IsProtected() || step.SetsSettings()
	if needsName && !c.index.isFoundByName(g) {
		c.problems.addf(entry.Line, "another guest is also named %q; rename one of them before you change the protection", g.Name)
	}
	c.Guests = append(c.Guests, step)
	c.Changes = append(c.Changes, change)
}

// RequestsReplicas reports whether a guest needs a new request in order to have count replicas. A count of 0 accepts any number. A
// replica that was requested and is lost is no reason, because the leader replaces it in due time.
func RequestsReplicas(g wire.ConfiguredGuest, count int) bool {
	return !g.IsProtected() || g.Unrequested || cmp.Or(count, g.Replicas) != g.Replicas
}

func (c *comparison) compareReplicas(step *GuestStep, change *Change) {
	g, replicas := step.Current, step.Entry.Replicas
	step.RequestsReplicas = RequestsReplicas(g, replicas.Value)
	switch {
	case replicas.Value > 1 && !step.Kind.Has(ft.DiskReplica):
		c.problems.addf(replicas.Line, "%s can have only one replica, because it is %s", step.Entry.Name, phrase.Kind(step.Kind))
	case !g.IsProtected():
		if replicas.IsSet() {
			change.compare("replicas", 0, replicas.Value)
		}
	case g.Unrequested:
		change.compare("replicas", 0, replicas.Or(g.Replicas))
	default:
		change.compare("replicas", g.Replicas, replicas.Or(g.Replicas))
		if step.RemovesReplicas() {
			change.Note = fmt.Sprintf("it keeps %s, and any others are deleted", phrase.Count(replicas.Value, "replica"))
		}
	}
}

// compareMetadata compares the values that are stored in the guest's libvirt metadata.
func (c *comparison) compareMetadata(step *GuestStep, change *Change) {
	entry, current := step.Entry, step.Current.Settings
	if current == nil && step.Current.IsProtected() {
		if line := cmp.Or(entry.Autostart.Line, entry.Separation.Level.Line, entry.Separation.By.Line); line > 0 {
			c.Skipped.addf(line, "the leader has not reported the autostart and the separation of %s", entry.Name)
		}
		return
	}
	settings := step.Current.Options().Settings
	// A new guest has libvirt's autostart until the file's value is set, so that value is always shown.
	if entry.Autostart.IsSet() && change.compare("autostart", settings.Autostart, entry.Autostart.Value) {
		step.Autostart = &entry.Autostart.Value
	}
	if entry.Separation.compare(change, &settings) {
		step.Separation, step.SeparateBy = settings.Separation, settings.SeparateBy
		if !step.SetsSeparation() { // A request without a level changes nothing. The level host never overrides the policy.
			step.Separation = ft.LevelHost
		}
	}
}

func (c *comparison) compareStart(step *GuestStep, change *Change, orders ft.StartOrders) {
	g := step.Current
	order := orders[g.UUID]
	if order.Priority != g.Priority {
		change.compare("priority", g.Priority, order.Priority)
		step.Start.Priority = &order.Priority
	}
	before, after := c.index.namesOf(g.After), c.index.namesOf(order.After)
	if slices.Equal(before, after) {
		return
	}
	if err := orders.Check(g.UUID, order, c.index.nameOf); err != nil {
		c.problems.addf(step.Entry.After.Line, "%v", err)
	}
	for _, uuid := range order.After {
		if awaited := c.index.byUUID[uuid]; !c.index.isFoundByName(awaited) {
			c.problems.addf(step.Entry.After.Line, "several guests are named %q; rename one of them before you change the start order", awaited.Name)
		}
	}
	change.compare("after", before, after)
	step.Start.After = &after
}

func (c *comparison) compareHosts(step *GuestStep, change *Change) {
	entry, before := step.Entry, step.Current.Options()
	wanted := entry.Options.Change.Applied(before)
	change.compareOption("allowed_hosts", before.Hosts.Allowed, wanted.Hosts.Allowed)
	change.compareOptions(before, wanted)
	step.Hosts = before.Hosts.ChangeTo(wanted.Hosts)
	if step.Hosts.Preferred == nil {
		return
	}
	preferred, line := wanted.Hosts.Preferred, entry.Options.PreferredLine
	switch i := slices.IndexFunc(c.hosts, func(h ft.Host) bool { return h.Name == preferred }); {
	case i < 0: // An older file still names a host that has been forgotten since.
		c.Skipped.addf(line, "the preferred host %q is not in the cluster; see ftctl hosts", preferred)
		step.Hosts.Preferred = nil
		return
	case c.hosts[i].Witness:
		c.problems.addf(line, "the preferred host %q is not a host that can run guests; see ftctl hosts", preferred)
	// A new restriction can exclude a guest's preferred host, so an export can have this combination, and must be accepted.
	case !wanted.Hosts.Allowed.Permits(&c.hosts[i]):
		c.warnf("%s prefers %s, which is not among its allowed hosts, so it cannot fail back", entry.Name, preferred)
		step.Hosts.Inherited = true
	}
	change.compare("preferred_host", before.Hosts.Preferred, preferred)
}
