package leader

import (
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// Guests and standing rules refer to hosts by name and by label. This file checks those references continuously, because a
// host can be forgotten, replaced under another name, or relabelled. A list of allowed hosts is never changed automatically, since
// it may enforce a licence.

// replaceForgottenPreferences makes each guest that prefers a forgotten host prefer the host on which it is now.
func (d *decision) replaceForgottenPreferences() {
	if len(d.state.Ledger.Controls.Forgotten) == 0 {
		return
	}
	for i := range d.state.Ledger.FailoverRecords {
		record := &d.state.Ledger.FailoverRecords[i]
		if !d.isForgotten(record.Hosts.Preferred) || record.Unprotected || record.FailoverInProgress() {
			continue
		}
		if stateOf(d.view, record.Host) != ft.StateAlive || stateOf(d.view, record.Hosts.Preferred) == ft.StateAlive {
			continue
		}
		message := fmt.Sprintf("%s now prefers %s, because %s is forgotten", d.view.Snapshot.Called(record.Pair), record.Host, record.Hosts.Preferred)
		d.propose(ledger.Entry{
			Kind: ledger.EntryObserved, Hosts: &ledger.HostsChange{Pair: record.Pair, UUID: record.UUID, Preferred: record.Host},
			Events: []ft.Event{{Kind: ft.EventPair, Pair: record.Pair, Text: message}},
		})
	}
}

// whyNoPlace returns why the allowed hosts of a guest leave no place for a replica, in words that can follow "because". It returns
// an empty string if they leave one, or if the leader may not know all hosts yet.
func (d *decision) whyNoPlace(guest ft.Pair) string {
	if len(guest.AllowedHosts) == 0 || d.view.Unsettled != "" {
		return ""
	}
	s := HostsFor(d.view, d.state.Ledger.Controls, guest)
	if hasPlaceForReplica(s, guest.AllowedHosts) {
		return ""
	}
	if selector := guest.AllowedHosts.Unmatched(s.Hosts); selector != "" {
		return selector + " matches no host any more"
	}
	return "no two of them are in different fault domains"
}

// noPlaceAdvice says how to change the allowed hosts of a guest if they leave no place for a replica. Otherwise it returns an empty
// string. p may be nil.
func (d *decision) noPlaceAdvice(p *ft.Pair) string {
	if p == nil {
		return ""
	}
	why := d.whyNoPlace(*p)
	if why == "" {
		return ""
	}
	return fmt.Sprintf("its allowed hosts leave no place for a replica, because %s; run ftctl protect %s --allowed-hosts with other hosts", why, text.Shell(p.Called()))
}

// restrictedRuleAlarms returns an alarm for each standing rule whose allowed hosts leave no place for a replica.
func (d *decision) restrictedRuleAlarms() (alarms []ft.Alarm) {
	for _, rule := range d.state.Ledger.Rules {
		if why := d.whyNoPlace(ft.Pair{AllowedHosts: rule.AllowedHosts}); why != "" {
			message := fmt.Sprintf("the allowed hosts of %v leave no place for a replica, because %s; set the rule again with other --allowed-hosts", rule, why)
			alarms = append(alarms, ft.Alarm{Code: ft.AlarmRule, Text: message})
		}
	}
	return alarms
}
