package ledger

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// The failover record of each mirrored or COLO guest names its allowed hosts and its preferred host. The preferred host starts as
// the guest's own host. Afterwards only an operator changes it, with a HostsChange or with a switchover that has
// ft.Failover.Prefer set.

// HostsChange is the stored form of a validated ft.HostsSpec.
type HostsChange struct {
	Pair string `json:"pair"`
	UUID string `json:"uuid"`
	// SetsAllowed is true if Allowed replaces the guest's allowed hosts. An empty list then allows all hosts.
	SetsAllowed bool            `json:"sets_allowed,omitempty"`
	Allowed     ft.AllowedHosts `json:"allowed,omitempty"`
	Preferred   ft.HostID       `json:"preferred,omitempty"`  // Preferred is empty if the preferred host does not change.
	NoClients   *bool           `json:"no_clients,omitempty"` // NoClients is nil if ft.GuestHosts.NoClients does not change.
}

// NewHostsChange returns the stored form of a change to a guest's hosts, or nil if it changes nothing.
func NewHostsChange(pair, uuid string, spec ft.HostsSpec) *HostsChange {
	given := spec.Applied(ft.GuestHosts{})
	c := &HostsChange{Pair: pair, UUID: uuid, SetsAllowed: spec.Allowed != nil, Allowed: given.Allowed.Sorted(), Preferred: given.Preferred}
	c.NoClients = spec.NoClients
	if c.Spec() == (ft.HostsSpec{}) {
		return nil
	}
	return c
}

// Spec returns the change that is stored in c.
func (c *HostsChange) Spec() ft.HostsSpec {
	spec := ft.HostsSpec{NoClients: c.NoClients}
	if c.SetsAllowed {
		spec.Allowed = &c.Allowed
	}
	if c.Preferred != "" {
		spec.Preferred = &c.Preferred
	}
	return spec
}

// changeHosts applies Entry.Hosts. It returns ErrSuperseded if the pair no longer belongs to the guest.
func (l *Ledger) changeHosts(e Entry) error {
	change := e.Hosts
	if change == nil {
		return nil
	}
	record := l.FailoverRecord(change.Pair)
	if record.UUID != change.UUID {
		return fmt.Errorf("ledger hosts of %s: %w", change.Pair, ErrSuperseded)
	}
	record.Hosts = change.Spec().Applied(record.Hosts)
	l.setRecord(record)
	return nil
}

// withPreferredHost returns a record in which a guest that has no preferred host yet prefers its current host.
func (l *Ledger) withPreferredHost(record ft.FailoverRecord) ft.FailoverRecord {
	if l.keepsPreferredHosts() && !record.Replicated && record.Hosts.Preferred == "" {
		record.Hosts.Preferred = record.Host
	}
	return record
}

// preferCurrentHosts gives each guest without a preferred host its current host, when the version is raised.
func (l *Ledger) preferCurrentHosts() {
	l.FailoverRecords = slices.Clone(l.FailoverRecords)
	for i, record := range l.FailoverRecords {
		l.FailoverRecords[i] = l.withPreferredHost(record)
	}
}
