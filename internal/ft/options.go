package ft

import (
	"cmp"
	"slices"
	"strings"
)

// Options is what an operator has chosen for a protected guest, apart from the number of its replicas. Its parts are stored in
// different places, so the leader changes them one after the other.
type Options struct {
	Settings PairSettings // in the guest's libvirt metadata, so only its hosts can change them
	Start    StartOrder   // in the cluster state
	Hosts    GuestHosts   // in the cluster state
}

// OptionsChange changes some of a guest's Options. The zero value changes nothing. A request that embeds it has its keys.
type OptionsChange struct {
	// Strict applies only when a protection begins.
	Strict bool `json:"strict,omitempty"`
	SettingsSpec
	Start StartSpec `json:"start,omitzero"`
	Hosts HostsSpec `json:"hosts,omitzero"`
}

// Applied returns the options after the change.
func (c OptionsChange) Applied(o Options) Options {
	if c.Strict {
		o.Settings.Strict = true
	}
	return Options{Settings: c.SettingsSpec.Applied(o.Settings), Start: c.Start.Applied(o.Start), Hosts: c.Hosts.Applied(o.Hosts)}
}

// Inherited returns the change that gives a new protection the options of a standing rule, or of the guest's earlier protection.
func (o Options) Inherited() OptionsChange {
	c := OptionsChange{Strict: o.Settings.Strict, SettingsSpec: o.Settings.spec(), Hosts: o.Hosts.Inherited()}
	c.Start.Priority = ifChanged(0, o.Start.Priority)
	if len(o.Start.After) > 0 {
		c.Start.After = &o.Start.After
	}
	return c
}

// GuestHosts says where a mirrored or COLO guest may run, and where it should normally run. It is part of the cluster state.
type GuestHosts struct {
	// The hosts to which the guest and its replicas are restricted. Omitted if all hosts are allowed.
	Allowed AllowedHosts `json:"allowed,omitempty"`
	// The host on which the guest was protected, or that an operator has chosen since.
	Preferred HostID `json:"preferred,omitempty"`
	// The owner has stated that no client needs the guest's address, so the guest may change hosts without it.
	NoClients bool `json:"no_clients,omitempty"`
}

// HostsSpec is the part of an OptionsChange that changes GuestHosts. A field that is nil keeps its current value.
type HostsSpec struct {
	// Allowed restricts the guest and its replicas to these hosts or labels. An empty list allows all hosts.
	Allowed *AllowedHosts `json:"allowed,omitempty"`
	// Preferred is the guest's preferred host. An empty name stands for the guest's current host.
	Preferred *HostID `json:"preferred,omitempty"`
	// NoClients states that no client needs the guest's address. False withdraws that statement.
	NoClients *bool `json:"no_clients,omitempty"`
	// Inherited is true if the values come from an earlier protection of the same guest. They are then accepted even if the
	// hosts that they name have left the cluster.
	Inherited bool `json:"inherited,omitempty"`
}

// Applied returns a guest's hosts after the change. It validates nothing.
func (s HostsSpec) Applied(h GuestHosts) GuestHosts {
	setIfGiven(&h.Allowed, s.Allowed)
	setIfGiven(&h.Preferred, s.Preferred)
	setIfGiven(&h.NoClients, s.NoClients)
	return h
}

// ChangeTo returns the change that has only the values in which wanted differs from h.
func (h GuestHosts) ChangeTo(wanted GuestHosts) (s HostsSpec) {
	if !slices.Equal(h.Allowed, wanted.Allowed) {
		s.Allowed = new(append(AllowedHosts{}, wanted.Allowed...)) // A nil list would be sent as null, which changes nothing.
	}
	s.Preferred = ifChanged(h.Preferred, wanted.Preferred)
	s.NoClients = ifChanged(h.NoClients, wanted.NoClients)
	return s
}

// Inherited returns the change that gives a new protection these hosts, even if some of them have left the cluster.
func (h GuestHosts) Inherited() HostsSpec {
	s := GuestHosts{}.ChangeTo(h)
	s.Inherited = s != HostsSpec{}
	return s
}

// AllowedHosts returns the requested restriction, or nil if there is none.
func (s HostsSpec) AllowedHosts() AllowedHosts { return s.Applied(GuestHosts{}).Allowed }

// Text describes the values that the change sets, in words that can follow the guest's name.
func (s HostsSpec) Text() string {
	var parts []string
	if s.Allowed != nil {
		parts = append(parts, "is allowed on "+cmp.Or(s.Allowed.String(), "all hosts"))
	}
	if s.Preferred != nil && *s.Preferred != "" {
		parts = append(parts, "prefers "+string(*s.Preferred))
	}
	if s.NoClients != nil && *s.NoClients {
		parts = append(parts, "has no clients that need its address")
	} else if s.NoClients != nil {
		parts = append(parts, "may have clients that need its address")
	}
	return strings.Join(parts, " and ")
}

// StartSpec is the part of an OptionsChange that changes the StartOrder. A field that is nil keeps its current value.
type StartSpec struct {
	Priority *int      `json:"priority,omitempty"`
	After    *[]string `json:"after,omitempty"` // the protected guests that start first; an empty list clears them
}

// Applied returns a guest's start order after the change.
func (s StartSpec) Applied(o StartOrder) StartOrder {
	setIfGiven(&o.Priority, s.Priority)
	setIfGiven(&o.After, s.After)
	return o
}

// RestoredAmong returns the change that gives a guest this start order again, without the guests that are no longer among pairs.
func (o StartOrder) RestoredAmong(pairs []Pair) StartSpec {
	if o.IsZero() {
		return StartSpec{}
	}
	after := slices.DeleteFunc(append([]string{}, o.After...), func(pair string) bool { return PairByName(pairs, pair) == nil })
	return StartSpec{Priority: &o.Priority, After: &after}
}

func setIfGiven[T any](option, given *T) {
	if given != nil {
		*option = *given
	}
}

// ifChanged returns the field of a change from current to wanted, which is nil if they are equal.
func ifChanged[T comparable](current, wanted T) *T {
	if current == wanted {
		return nil
	}
	return &wanted
}
