package status

import (
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/leader/allowedhosts"
	"ftagent/internal/leader/assess"
)

// Guests and standing rules refer to hosts by name and by label. This file checks those references continuously, because a
// host can be forgotten, replaced under another name, or relabelled. A list of allowed hosts is never changed automatically, since
// it may enforce a licence.

// whyNoPlace returns why the allowed hosts of a guest leave no place for a replica, in words that can follow "because". It returns
// an empty string if they leave one, or if the leader may not know all hosts yet.
func whyNoPlace(c *assess.Cluster, guest ft.Pair) string {
	if len(guest.AllowedHosts) == 0 || c.View.Unsettled != "" {
		return ""
	}
	s := allowedhosts.HostsFor(c.View, c.State.Ledger.Controls, guest)
	if allowedhosts.HasPlaceForReplica(s, guest.AllowedHosts) {
		return ""
	}
	if selector := guest.AllowedHosts.Unmatched(s.Hosts); selector != "" {
		return selector + " matches no host any more"
	}
	return "no two of them are in different fault domains"
}

// noPlaceAdvice says how to change the allowed hosts of a guest if they leave no place for a replica. Otherwise it returns an empty
// string. p may be nil.
func noPlaceAdvice(c *assess.Cluster, p *ft.Pair) string {
	if p == nil {
		return ""
	}
	why := whyNoPlace(c, *p)
	if why == "" {
		return ""
	}
	return fmt.Sprintf("its allowed hosts leave no place for a replica, because %s; run ftctl protect %s --allowed-hosts with other hosts", why, text.Shell(p.Called()))
}

// restrictedRuleAlarms returns an alarm for each standing rule whose allowed hosts leave no place for a replica.
func restrictedRuleAlarms(c *assess.Cluster) (alarms []ft.Alarm) {
	for _, rule := range c.State.Ledger.Rules {
		if why := whyNoPlace(c, ft.Pair{AllowedHosts: rule.AllowedHosts}); why != "" {
			message := fmt.Sprintf("the allowed hosts of %v leave no place for a replica, because %s; set the rule again with other --allowed-hosts", rule, why)
			alarms = append(alarms, ft.Alarm{Code: ft.AlarmRule, Text: message})
		}
	}
	return alarms
}
