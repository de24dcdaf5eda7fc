package summary

import (
	"fmt"
	"math"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// Impacted is a group of guests for which the loss of some hosts has the same outcome.
type Impacted struct {
	IfLost ft.IfLost
	Guests []*ft.GuestStatus
}

// Loss predicts what would happen to the running guests of some hosts if all these hosts failed together. The worst outcome
// comes first.
func Loss(s *ft.Status, hosts []ft.HostID) (all []Impacted) {
	lost := make(map[ft.HostID]bool, len(hosts))
	for _, h := range hosts {
		lost[h] = true
	}
	byName := s.HostsByName()
	pairs := s.PairsByName()
	survives := survivors(s, lost)
	for i := range s.Guests {
		g := &s.Guests[i]
		if !lost[g.Host] || g.State != ft.ServiceRunning {
			continue
		}
		outcome := ft.IfLost{Impact: ft.ImpactLost}
		if p := pairs[g.Pair]; p != nil {
			outcome = s.IfLost(byName, p, func(h ft.HostID) bool { return lost[h] })
		} else if survives[g.Group] {
			outcome.Impact = ft.ImpactGroup
		}
		at := slices.IndexFunc(all, func(f Impacted) bool { return f.IfLost == outcome })
		if at < 0 {
			at = len(all)
			all = append(all, Impacted{IfLost: outcome})
		}
		all[at].Guests = append(all[at].Guests, g)
	}
	order := []ft.FailureImpact{ft.ImpactNoMajority, ft.ImpactLost, ft.ImpactNoMemory, ft.ImpactManual, ft.ImpactPromoted, ft.ImpactRestarts, ft.ImpactContinues, ft.ImpactGroup}
	slices.SortStableFunc(all, func(a, b Impacted) int {
		return slices.Index(order, a.IfLost.Impact) - slices.Index(order, b.IfLost.Impact)
	})
	return all
}

// survivors reports, by group name, whether a group keeps enough running members after the loss of some hosts.
func survivors(s *ft.Status, lost map[ft.HostID]bool) map[string]bool {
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
func FailureImpact(outcome ft.IfLost, to ft.HostID) string {
	return joined(impactText(outcome, to), "; ", flawTexts[outcome.Flaw])
}

// flawTexts says what each flaw means for a failover. The impact's own text already says if the failover waits for an operator.
var flawTexts = map[ft.Flaw]string{
	ft.FlawReplica:          "but the other copy may be behind or not ready",
	ft.FlawPlacement:        "but its placement breaks the policy",
	ft.FlawCapacity:         "but it may be short of capacity",
	ft.FlawRecoveryInstance: "but it also runs on an archive",
	ft.FlawDevice:           "but the data of a device that is not replicated is lost",
	ft.FlawTransient:        "but it is transient, and does not survive a crash of its QEMU",
	ft.FlawAddress:          "but its clients may lose it",
	ft.FlawHost:             "but a fault of a host may prevent or spoil that",
	ft.FlawLibvirtHook:      "but libvirt could start a stale copy beside it",
}

func impactText(outcome ft.IfLost, to ft.HostID) string {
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
	case ft.ImpactRestarts:
		return fmt.Sprintf("it boots from its replica%s%s; it loses its memory, but no acknowledged write", on, when)
	case ft.ImpactContinues:
		return fmt.Sprintf("it continues%s%s, with its memory and connections", on, when)
	case ft.ImpactPromoted:
		return fmt.Sprintf("its secondary%s is promoted%s, once the host is known to be off", on, when)
	case ft.ImpactManual:
		return "it stays down " + UnlessPromoted + on
	case ft.ImpactGroup:
		return "it stays down, and its group has enough other members"
	case ft.ImpactNoMajority:
		return "it stays down, because the remaining voters are not a majority"
	case ft.ImpactNoMemory:
		return "it may stay down until enough memory is free" + on + "; it loses no acknowledged write"
	case ft.ImpactLost:
		return "it stays down until its host is online again"
	}
	return string(outcome.Impact) // A newer leader has reported an impact that this version does not know.
}

// Seconds formats a duration, rounded up to whole seconds.
func Seconds(s float64) string { return (time.Duration(math.Ceil(s)) * time.Second).String() }
