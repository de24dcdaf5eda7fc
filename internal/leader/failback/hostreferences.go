package failback

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// replaceForgottenPreferences makes each guest that prefers a forgotten host prefer the host on which it is now.
func (d *Driver) replaceForgottenPreferences() {
	if len(d.State.Ledger.Controls.Forgotten) == 0 {
		return
	}
	for i := range d.State.Ledger.FailoverRecords {
		record := &d.State.Ledger.FailoverRecords[i]
		if !d.IsForgotten(record.Hosts.Preferred) || record.Unprotected || record.FailoverInProgress() {
			continue
		}
		if reported.StateOf(d.View, record.Host) != ft.StateAlive || reported.StateOf(d.View, record.Hosts.Preferred) == ft.StateAlive {
			continue
		}
		message := reasons.PreferredHostForgotten.With(d.View.Snapshot.Called(record.Pair), record.Host, record.Hosts.Preferred)
		d.Propose(ledger.Entry{
			Kind: ledger.EntryObserved, Hosts: &ledger.HostsChange{Pair: record.Pair, UUID: record.UUID, Preferred: record.Host},
			Events: []ft.Event{{Kind: ft.EventPair, Pair: record.Pair, Text: message.String()}},
		})
	}
}
