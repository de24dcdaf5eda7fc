package doctor

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// programs describes a kind of operator-supplied executable. If one host has such a program, every host needs it, because
// guests can move to any host.
type programs struct {
	code, kind string // kind describes the program, such as "promotion program".
	// listOn returns the names of a host's programs, and the errors about unusable ones.
	listOn  func(wire.Checkup) (names, wrong []string)
	why, do string
}

// checkPromotionPrograms checks that all hosts have the same promotion programs. Such a program turns the secondary of a
// replicated pair, such as a standby database, into the primary.
func checkPromotionPrograms(r *examination) []Finding {
	return programs{
		"promotion", "promotion program", func(c wire.Checkup) (names, wrong []string) { return c.Promotions, c.PromotionErrors },
		"If a primary is lost, its secondary there is not promoted, and the service stays down.",
		"install the same programs in /etc/ftagent/promote.d, and set the same promotion.in_guest, on all hosts",
	}.compare(r)
}

// checkPairsWithoutPromotion reports the replicated pairs without a promotion program, which ftagent cannot fail over. This is only a note,
// because their applications may fail over on their own.
func checkPairsWithoutPromotion(r *examination) []Finding {
	if r.Status == nil {
		return nil
	}
	s := r.Status
	var names []string
	for i := range s.Guests {
		if s.Guests[i].IfLost.Impact == overview.ImpactManual {
			names = append(names, s.Guests[i].Pair)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []Finding{{
		Code: "promotion-none", Severity: Note, What: "replicated pairs without a promotion program: " + listFew(names),
		Why: "A pair that loses its primary stays down " + summary.UnlessPromoted + ".", Do: summary.SeePromotion,
	}}
}

// checkMovePrograms checks that all hosts have the same programs that approve the move of a group member.
func checkMovePrograms(r *examination) []Finding {
	return programs{
		"leave", "program that decides whether a group member may be moved", func(c wire.Checkup) (names, wrong []string) { return c.Leaves, c.LeaveErrors },
		"A member there is moved even if its application would refuse.",
		"install the same programs in /etc/ftagent/move.d, and set the same group.in_guest, on all hosts",
	}.compare(r)
}

// compare reports the programs that are unusable on a host, or that a host is missing although another has them.
func (p programs) compare(r *examination) (all []Finding) {
	has := map[string]ft.HostID{} // has maps each program to the first host that has it.
	var names []string
	for _, c := range r.reports {
		here, _ := p.listOn(c)
		for _, n := range here {
			if _, ok := has[n]; !ok {
				has[n] = c.Host
				names = append(names, n)
			}
		}
	}
	slices.Sort(names)
	for _, c := range r.reports {
		here, wrong := p.listOn(c)
		for _, e := range wrong {
			all = append(all, Finding{Code: p.code, Severity: Warning, Host: c.Host, What: e, Why: p.why, Do: "correct this, or delete the file"})
		}
		for _, n := range names {
			if !slices.Contains(here, n) {
				all = append(all, Finding{Code: p.code, Severity: Warning, Host: c.Host, What: fmt.Sprintf("%s is missing a %s that %s has: %s", c.Host, p.kind, has[n], n), Why: p.why, Do: p.do})
			}
		}
	}
	return all
}
