package status

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/allowedhosts"
	"ftagent/internal/leader/assess"
)

// Guests and standing rules refer to hosts by name and by label. This file checks those references continuously, because a
// host can be forgotten, replaced under another name, or relabelled. A list of allowed hosts is never changed automatically, since
// it may enforce a licence.

// whyNoPlace returns why the allowed hosts of a guest leave no place for a replica, in words that can follow "because". It returns
// no reason if they leave one, or if the leader may not know all hosts yet.
func whyNoPlace(c *assess.Cluster, guest ft.Pair) ft.Reason {
	if len(guest.AllowedHosts) == 0 || !c.View.Unsettled.IsZero() {
		return ft.Reason{}
	}
	s := allowedhosts.HostsFor(c.View, c.State.Ledger.Controls, guest)
	if allowedhosts.HasPlaceForReplica(s, guest.AllowedHosts) {
		return ft.Reason{}
	}
	if selector := guest.AllowedHosts.Unmatched(s.Hosts); selector != "" {
		return reasons.SelectorUnmatched.With(selector)
	}
	return reasons.NoAllowedHostsApart.With()
}

// noPlaceAdvice says how to change the allowed hosts of a guest if they leave no place for a replica. Otherwise it returns no
// reason. p may be nil.
func noPlaceAdvice(c *assess.Cluster, p *ft.Pair) ft.Reason {
	if p == nil {
		return ft.Reason{}
	}
	why := whyNoPlace(c, *p)
	if why.IsZero() {
		return ft.Reason{}
	}
	return reasons.AllowedHostsLeaveNoPlace.With(why, p.Called())
}

// restrictedRuleAlarms returns an alarm for each standing rule whose allowed hosts leave no place for a replica.
func restrictedRuleAlarms(c *assess.Cluster) (alarms []ft.Alarm) {
	for _, rule := range c.State.Ledger.Rules {
		if why := whyNoPlace(c, ft.Pair{AllowedHosts: rule.AllowedHosts}); !why.IsZero() {
			message := reasons.RuleLeavesNoPlace.With(rule, why)
			alarms = append(alarms, ft.Alarm{Code: ft.AlarmRule, Text: message.String()})
		}
	}
	return alarms
}
