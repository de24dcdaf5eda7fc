package ledger

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// The failover record of each mirrored or COLO guest names its allowed hosts and its preferred host. The preferred host starts as
// the guest's own host. Afterwards only an operator changes it, with a HostsChange or with a switchover that has
// ft.Failover.Prefer set.

// HostsChange changes one or more fields of a guest's ft.GuestHosts.
type HostsChange struct {
	Pair string `json:"pair"`
	UUID string `json:"uuid"`
	// SetsAllowed is true if Allowed replaces the guest's allowed hosts. An empty list then allows all hosts.
	SetsAllowed bool            `json:"sets_allowed,omitempty"`
	Allowed     ft.AllowedHosts `json:"allowed,omitempty"`
	Preferred   ft.HostID       `json:"preferred,omitempty"`  // Preferred is empty if the preferred host does not change.
	NoClients   *bool           `json:"no_clients,omitempty"` // NoClients is nil if ft.GuestHosts.NoClients does not change.
}

// Applied returns a guest's hosts after the change.
func (c *HostsChange) Applied(hosts ft.GuestHosts) ft.GuestHosts {
	if c.SetsAllowed {
		hosts.Allowed = c.Allowed
	}
	if c.Preferred != "" {
		hosts.Preferred = c.Preferred
	}
	if c.NoClients != nil {
		hosts.NoClients = *c.NoClients
	}
	return hosts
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
	record.Hosts = change.Applied(record.Hosts)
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
