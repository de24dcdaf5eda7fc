package notes

import (
	"slices"
	"strings"

	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// A guest whose replicas are in sync may still be degraded by its setup, and its failover may wait for an operator.

// flawedGuest returns the guest of a pair if it is degraded by its setup, and otherwise nil.
func flawedGuest(s overview.Status, pair string) *overview.GuestStatus {
	i := slices.IndexFunc(s.Guests, func(g overview.GuestStatus) bool { return g.Pair == pair && g.IfLost.Flaw.IsOfSetup() })
	if i < 0 {
		return nil
	}
	return &s.Guests[i]
}

// ProtectedText returns the words that follow the name of a guest whose replicas are in sync.
func ProtectedText(s overview.Status, pair string) string {
	if flawedGuest(s, pair) != nil {
		return "is replicated"
	}
	return "is protected"
}

// Failovers says which of the given pairs are degraded by their setup, and whether failovers wait for an operator.
func Failovers(log operation.Log, s overview.Status, pairs ...string) {
	var shared Shared
	for _, pair := range pairs {
		if g := flawedGuest(s, pair); g != nil {
			remedy := g.Detail
			if g.Help.Line != "" {
				remedy += ": " + g.Help.Line
			}
			shared.Add(g.Called(), []string{"it is degraded, because " + g.Reason, remedy})
		}
	}
	shared.Show(log.Note)
	if waits := summary.FailoversWait(&s); waits != "" && len(pairs) > 0 {
		log.Say("%s", waits)
	}
}

// ProtectedBy returns the sentence about a guest that has all of its replicas.
func ProtectedBy(s overview.Status, pair, guest string, set summary.Set) string {
	return guest + " " + ProtectedText(s, pair) + " by " + phrase.Count(len(set.All), "replica") + ", on " + phrase.SomeHosts(set.Hosts())
}

// Voters warns if the replicas of one of the guests would survive a failure that the majority of the voters would not. It
// omits risks that no choice of voters can avoid; ftctl doctor and ftctl drill report those.
func Voters(log operation.Log, s overview.Status, pairs ...string) {
	guests := slices.DeleteFunc(slices.Clone(s.Pairs), func(p overview.PairStatus) bool { return !slices.Contains(pairs, p.Name) })
	if risk := s.AvoidableVoterRisk(guests...); risk != "" {
		log.Say("%s", risk)
	}
}

// Restarts tells the operator which guests must be restarted after their protection has ended.
func Restarts(log operation.Log, pairs ...overview.PairStatus) {
	var names []string
	for _, p := range pairs {
		if p.Protection != nil && p.Protection.RestartAfter {
			names = append(names, p.Called())
		}
	}
	if len(names) > 0 {
		log.Say("Afterwards, shut down and start %s: until then libvirt does not know the disk, because it is defined in QEMU's arguments.", strings.Join(names, ", "))
	}
}
