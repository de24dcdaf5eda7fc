package doctor

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// needMoreHosts lists the codes of the findings that may disappear when further hosts join.
var needMoreHosts = []string{"leader-none", "voters-one", "voters-gone", "voters-together", "domain-one", "alarm-" + ft.AlarmVoters}

// AfterJoin returns the errors and warnings in a round that a host has collected just after it has joined. If moreHostsJoin is
// set, it omits those that are only due to the cluster being incomplete.
func AfterJoin(r wire.Round, moreHostsJoin bool) []Finding {
	if len(r.Hosts) < 2 {
		return []Finding{{
			Code: "members", Severity: Error, Host: r.By, What: "it sees no other host",
			Why: "It can neither protect a guest nor have a replica.",
			Do:  "open ports 7946/tcp, 7946/udp and 7947/tcp on all hosts; see \"Open the firewall\" in install.md",
		}}
	}
	return slices.DeleteFunc(Examine(r), func(f Finding) bool {
		return f.Severity < Warning || moreHostsJoin && slices.Contains(needMoreHosts, f.Code)
	})
}
