package ui

import (
	"fmt"
	"math"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
)

// This file describes an overview.Outage, which predicts what would happen to the guests if some hosts were lost, as a count of
// guests for each outcome. "ftctl status" prints it for the worst fault domain, and "ftctl drill" for the simulated loss. A
// failover needs a majority of the voters, which are the hosts that elect the leader.

// worstLoss prints the fault domain whose loss would do the most harm, with the consequences.
func (p *Page) worstLoss(s *overview.Status) {
	if o := s.WorstLoss; o != nil {
		head := fmt.Sprintf("%s  of %s would be worst:", p.paint(styleHead, "LOSS"), o.Domain)
		parts := p.describeOutage(o, s)
		if line := head + " " + strings.Join(parts, ", "); width(line) <= messageMax {
			p.Parf(6, "%s", line)
			return
		}
		p.Linef("%s", head)
		for _, part := range parts {
			p.Parf(8, "      %s", part)
		}
	}
}

// describeOutage describes what would happen to the guests of lost hosts, with one phrase for each outcome. s.Failover is nil if
// the leader's failover settings are unknown.
func (p *Page) describeOutage(outage *overview.Outage, s *overview.Status) []string {
	failover := s.Failover
	var parts []string
	add := func(n int, one, many string) {
		if n > 0 {
			parts = append(parts, phrase.CountOf(n, one, many))
		}
	}
	add(outage.Groups, "group has too few members left", "groups have too few members left")
	if outage.NoMajority {
		dead, _ := overview.VotersLost(failover.Voters, s.HostsByName(), func(ft.HostID) bool { return false })
		parts = append(parts, p.paint(styleLoud, fmt.Sprintf("no failover is possible, because too few voters are left (%d of %d would be lost)", dead+outage.VotersLost, len(failover.Voters))))
		add(outage.Paused, "mirrored guest elsewhere is paused", "mirrored guests elsewhere are paused")
		add(outage.StartAgain+outage.Continue+outage.Promote+outage.Wait+outage.Unconfirmed, "guest stays down despite its replica", "guests stay down despite their replicas")
	} else {
		restartOne, restartMany := "starts again", "start again"
		continueOne, continueMany := "continues", "continue"
		if failover != nil && failover.Mode != "auto" {
			restartOne, restartMany = "can be started again", "can be started again"
			continueOne, continueMany = "can continue", "can continue"
		}
		add(outage.StartAgain-outage.Confirm, "mirrored guest "+restartOne+delaySuffix(outage.StartAgainS), "mirrored guests "+restartMany+delaySuffix(outage.StartAgainS))
		add(outage.Confirm, "mirrored guest waits for you to confirm that its host is off", "mirrored guests wait for you to confirm that their hosts are off")
		add(outage.Continue, "COLO guest "+continueOne+delaySuffix(outage.ContinueS), "COLO guests "+continueMany+delaySuffix(outage.ContinueS))
		promoteOne, promoteMany := "can be promoted when its host is known to be off", "can be promoted when their hosts are known to be off"
		if failover != nil && failover.Fence {
			promoteOne, promoteMany = "is promoted when its host has been powered off", "are promoted when their hosts have been powered off"
		}
		add(outage.Promote, "replicated pair "+promoteOne, "replicated pairs "+promoteMany)
		add(outage.Wait, "replicated pair stays down "+summary.UnlessPromoted, "replicated pairs stay down "+summary.UnlessPromoted)
		add(outage.Unconfirmed, "guest has a replica that its host has yet to confirm", "guests have replicas that their hosts have yet to confirm")
	}
	add(outage.NoMemory, "guest may stay down for lack of memory", "guests may stay down for lack of memory")
	add(outage.Down, "guest has no replica elsewhere and stays down", "guests have no replica elsewhere and stay down")
	if outage.Unpaired != nil {
		add(*outage.Unpaired, "unprotected guest stays down", "unprotected guests stay down")
	}
	return parts
}

// delaySuffix formats a delay in seconds as the end of a sentence. It returns an empty string for 0.
func delaySuffix(s float64) string {
	if s == 0 {
		return ""
	}
	return " after about " + formatSeconds(math.Ceil(s))
}

// drillOutage prints what would happen to the guests of the hosts that fail in a drill. It also explains the estimated times and
// suggests improvements.
func (p *Page) drillOutage(outage *overview.Outage, s *overview.Status) {
	parts, failover := p.describeOutage(outage, s), s.Failover
	if len(parts) == 0 {
		return
	}
	p.Linef("%s", p.paint(styleHead, "GUESTS THAT RUN THERE"))
	for _, part := range parts {
		p.Parf(8, "    %s", part)
	}
	if failover != nil && !outage.NoMajority && outage.StartAgain+outage.Continue > 0 {
		text := fmt.Sprintf("an unreachable host counts as lost after %s at most", formatSeconds(math.Ceil(failover.LostAfterS)))
		if outage.StartAgain > 0 {
			text += ". A mirrored guest starts " + startsWhen(outage, failover)
		}
		if outage.Confirm > 0 {
			text += ". A host with neither a watchdog nor a fence device may still be running its guests: check it, then use ftctl failover --all"
		}
		if failover.Mode != "auto" {
			text += fmt.Sprintf(". failover.mode is %s: use ftctl failover --all", failover.Mode)
		}
		p.sentences(8, "    ", "estimate: "+text)
	}
	if outage.CrashCost != (ft.CrashCost{}) {
		p.Parf(8, "    once a crashed host is online again: %s", outage.CrashCost)
	}
	if outage.Unpaired != nil && *outage.Unpaired > 0 {
		p.Parf(8, "    run ftctl protect --all to protect the other guests")
	}
}

// startsWhen says when the first mirrored guest of a lost host starts elsewhere.
func startsWhen(outage *overview.Outage, failover *overview.FailoverTerms) string {
	// The start is normally due when both timeouts have expired. It can be earlier, or later if it waits for a watchdog.
	timeoutS := max(failover.PromoteAfterS, failover.LostAfterS)
	if outage.StartAgainS < timeoutS {
		return formatSeconds(outage.StartAgainS) + " after its last contact with its replica, and has to boot"
	}
	text := fmt.Sprintf("failover.promote_after (%s) after its host last responded", formatSeconds(failover.PromoteAfterS))
	if failover.LostAfterS > failover.PromoteAfterS {
		text = "when its host counts as lost"
	}
	if outage.StartAgainS > timeoutS {
		text = fmt.Sprintf("%s after its host last responded, when its watchdog has reset it", formatSeconds(outage.StartAgainS))
	}
	text += ", and has to boot"
	if failover.Fence {
		text += ". It starts sooner if a fence device powers the host off. If no device responds, it starts up to 40s later, and without a watchdog only when you confirm it"
	}
	return text
}
