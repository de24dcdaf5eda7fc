package summary

import (
	"fmt"
	"math"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// Impacted is a group of guests for which the loss of some hosts has the same outcome.
type Impacted struct {
	IfLost overview.IfLost
	Guests []*overview.GuestStatus
}

// Loss predicts what would happen to the running guests of some hosts if all these hosts failed together. The worst outcome
// comes first.
func Loss(s *overview.Status, hosts []ft.HostID) (all []Impacted) {
	lost := make(map[ft.HostID]bool, len(hosts))
	for _, h := range hosts {
		lost[h] = true
	}
	byName := s.HostsByName()
	pairs := s.PairsByName()
	survives := survivors(s, lost)
	for i := range s.Guests {
		g := &s.Guests[i]
		if !lost[g.Host] || g.State != overview.ServiceRunning {
			continue
		}
		outcome := overview.IfLost{Impact: overview.ImpactLost}
		if p := pairs[g.Pair]; p != nil {
			outcome = s.IfLost(byName, p, func(h ft.HostID) bool { return lost[h] })
		} else if survives[g.Group] {
			outcome.Impact = overview.ImpactGroup
		}
		at := slices.IndexFunc(all, func(f Impacted) bool { return f.IfLost == outcome })
		if at < 0 {
			at = len(all)
			all = append(all, Impacted{IfLost: outcome})
		}
		all[at].Guests = append(all[at].Guests, g)
	}
	order := []overview.FailureImpact{overview.ImpactNoMajority, overview.ImpactLost, overview.ImpactNoMemory, overview.ImpactManual, overview.ImpactPromoted, overview.ImpactRestarts, overview.ImpactContinues, overview.ImpactGroup}
	slices.SortStableFunc(all, func(a, b Impacted) int {
		return slices.Index(order, a.IfLost.Impact) - slices.Index(order, b.IfLost.Impact)
	})
	return all
}

// survivors reports, by group name, whether a group keeps enough running members after the loss of some hosts.
func survivors(s *overview.Status, lost map[ft.HostID]bool) map[string]bool {
	all := map[string]bool{}
	for i := range s.Groups {
		remaining := 0
		for _, m := range s.Groups[i].Members {
			if m.Runs && !lost[m.Host] {
				remaining++
			}
		}
		all[s.Groups[i].Name] = remaining >= s.Groups[i].Keep
	}
	return all
}

// FailureImpact describes what would happen to a guest if its host failed. to is the host of its replica, or empty if the text
// should name no host.
func FailureImpact(outcome overview.IfLost, to ft.HostID) string {
	return joined(impactText(outcome, to), "; ", flawTexts[outcome.Flaw])
}

// flawTexts says what each flaw means for a failover. The impact's own text already says if the failover waits for an operator.
var flawTexts = map[overview.Flaw]string{
	overview.FlawReplica:          "but the other copy may be behind or not ready",
	overview.FlawPlacement:        "but its placement breaks the policy",
	overview.FlawCapacity:         "but it may be short of capacity",
	overview.FlawRecoveryInstance: "but it also runs on an archive",
	overview.FlawDevice:           "but the data of a device that is not replicated is lost",
	overview.FlawTransient:        "but it is transient, and does not survive a crash of its QEMU",
	overview.FlawAddress:          "but its clients may lose it",
	overview.FlawHost:             "but a fault of a host may prevent or spoil that",
	overview.FlawLibvirtHook:      "but libvirt could start a stale copy beside it",
}

func impactText(outcome overview.IfLost, to ft.HostID) string {
	on, when := "", ""
	if to != "" {
		on = " on " + string(to)
	}
	if outcome.AfterS > 0 {
		when = " after about " + Seconds(outcome.AfterS)
	}
	if outcome.Confirm {
		when = " when you run ftctl failover"
		if outcome.AfterS > 0 {
			when += ", which works after about " + Seconds(outcome.AfterS)
		}
	}
	switch outcome.Impact {
	case overview.ImpactRestarts:
		return fmt.Sprintf("it boots from its replica%s%s; it loses its memory, but no acknowledged write", on, when)
	case overview.ImpactContinues:
		return fmt.Sprintf("it continues%s%s, with its memory and connections", on, when)
	case overview.ImpactPromoted:
		return fmt.Sprintf("its secondary%s is promoted%s, once the host is known to be off", on, when)
	case overview.ImpactManual:
		return "it stays down " + UnlessPromoted + on
	case overview.ImpactGroup:
		return "it stays down, and its group has enough other members"
	case overview.ImpactNoMajority:
		return "it stays down, because the remaining voters are not a majority"
	case overview.ImpactNoMemory:
		return "it may stay down until enough memory is free" + on + "; it loses no acknowledged write"
	case overview.ImpactLost:
		return "it stays down until its host is online again"
	}
	return string(outcome.Impact) // A newer leader has reported an impact that this version does not know.
}

// Seconds formats a duration, rounded up to whole seconds.
func Seconds(s float64) string { return (time.Duration(math.Ceil(s)) * time.Second).String() }
