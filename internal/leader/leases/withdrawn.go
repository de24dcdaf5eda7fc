package leases

import (
	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// Stalled reports whether the guest is being failed over from the requesting host, and the target cannot start it. The
// requesting host should then try to start the guest itself, because the failover must not be abandoned in favour of a host
// that cannot start it either.
func (c Claim) Stalled() bool {
	f := c.record.Failover
	if !c.record.FailoverInProgress() || f.UUID != c.Instance.UUID || f.From != c.Instance.Host {
		return false
	}
	if f.Kind() != ft.FailoverAfterLoss || f.Shared {
		return false
	}
	return reported.StartFailureOn(c.view().Host(f.To), f.UUID) != nil
}

// Fenced reports whether the ledger still records the requesting host as fenced or as gone for good.
func (c Claim) Fenced() bool {
	known := &c.ledger.Controls
	return known.Fence(c.Instance.Host) != nil || known.Forgot(c.Instance.Host)
}
