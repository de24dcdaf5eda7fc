package summary

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ftagent/internal/ft/overview"
)

// Outlook says what happens next, or what the operator has to do, for one or more guests with the same kind of recovery. It
// returns an empty string if their command needs no explanation. If the text ends with a colon, the caller prints the command
// after it.
func Outlook(guests ...*overview.GuestStatus) string {
	statement, leadIn := outlook(guests...)
	return statement + leadIn
}

// outlook returns the two parts of Outlook. leadIn is the ending that introduces the command, and may be empty.
func outlook(guests ...*overview.GuestStatus) (statement, leadIn string) {
	const then = ", then:"
	common, hostsAre := commonRecovery(guests)
	it := "it"
	them := "it"
	its := "its"
	if len(guests) > 1 {
		it = "they"
		them = "them"
		its = "their"
	}
	precondition := "make sure that " + hostsAre + " off"
	switch common.Recovery {
	case overview.RecoveryAutomatic:
		if common.Until.IsZero() {
			return cmp.Or(common.Detail, "the leader will start "+them+" again"), ""
		}
		return fmt.Sprintf("the leader will start %s again at about %s", them, Clock(common.Until)), ""
	case overview.RecoveryWaits:
		return sentences(common.Detail, fmt.Sprintf("wait until %s", Clock(common.Until))), then
	case overview.RecoveryConfirm:
		return sentences(common.Detail, it+" can be started elsewhere now"), ":"
	case overview.RecoveryCheck:
		return precondition, then
	case overview.RecoveryForce, overview.RecoveryOutdated:
		// Lossless is the advice on how to recover without losing data.
		if common.LosslessAdvice != "" {
			precondition = "to start " + them + " anyway, " + precondition
		}
		leadIn = then
		if slices.ContainsFunc(guests, func(g *overview.GuestStatus) bool { return g.Cause == "" }) { // The guest is down although no host has failed.
			precondition, leadIn = "to start "+them+" anyway", ":"
		}
		return sentences(sentences(common.LosslessAdvice, common.Detail), precondition), leadIn
	case overview.RecoveryRestore:
		return sentences(sentences(common.LosslessAdvice, common.Detail), "the last resort is to restore "+them), ":"
	case overview.RecoveryBlocked:
		return sentences(it+" cannot be started elsewhere now", common.Detail), ""
	case overview.RecoveryManual:
		return fmt.Sprintf("unless %s application has taken over, make sure that %s off, promote the secondary yourself, and use ftctl pair set", its, hostsAre), ""
	case overview.RecoveryNone:
		return sentences(fmt.Sprintf("%s can run again only when %s host is online again", it, its), common.Detail), ""
	case overview.RecoveryResync:
		return sentences(fmt.Sprintf("the leader will start protecting %s again at %s", them, Clock(common.Until)), common.Detail), ""
	case overview.RecoveryRepair:
	}
	return common.Detail, ""
}

// commonRecovery merges the recovery states of several guests into one that is true for all of them. It also returns their
// hosts as the subject and verb of a sentence, such as "host-b is".
func commonRecovery(guests []*overview.GuestStatus) (common overview.RecoveryStatus, hostsAre string) {
	detail := func(g *overview.GuestStatus) string {
		if g.MayBeOn { // The outlook already asks to make sure that the host is off.
			return ""
		}
		return g.Detail
	}
	first := guests[0]
	common = overview.RecoveryStatus{Recovery: first.Recovery, Detail: detail(first)}
	hostsAre = string(first.Host) + " is"
	if first.Host == "" {
		hostsAre = "its host is"
	}
	for _, g := range guests {
		if g.Until.After(common.Until) {
			common.Until = g.Until
		}
		common.LosslessAdvice = cmp.Or(common.LosslessAdvice, g.LosslessAdvice)
		if g.LosslessAdvice != "" && g.LosslessAdvice != common.LosslessAdvice {
			common.LosslessAdvice = "to lose no data, bring their hosts back online"
		}
		if g.Host != first.Host {
			hostsAre = "their hosts are"
		}
		switch {
		case detail(g) == detail(first):
		case common.Recovery == overview.RecoveryForce, common.Recovery == overview.RecoveryOutdated, common.Recovery == overview.RecoveryRestore:
			common.Detail = "ftctl status GUEST shows what each guest may lose"
		default:
			common.Detail = ""
		}
	}
	common.Detail = ofEach(len(guests), common.Detail)
	return common, hostsAre
}

// singular matches the pronouns with which the leader describes one guest.
var singular = regexp.MustCompile(`\b[Ii]ts?\b`)

// ofEach makes a text about one guest fit a sentence about count guests.
func ofEach(count int, detail string) string {
	if count > 1 && singular.MatchString(detail) {
		return "for each guest: " + detail
	}
	return detail
}

// openers are the words that are capitalized at the start of a sentence. Any other first word may be the name of a guest or
// host, and must keep its case.
var openers = []string{
	"a", "an", "at", "correct", "fix", "for", "free", "it", "its", "make", "mend", "no", "nobody", "on",
	"repair", "since", "start", "that", "the", "they", "this", "to", "uncordon", "unless", "upgrade", "wait",
}

// sentences joins two texts with a full stop, and capitalizes the second if it begins with one of the openers. Either text may
// be empty.
func sentences(a, b string) string {
	if word, _, _ := strings.Cut(b, " "); a != "" && slices.Contains(openers, word) {
		b = strings.ToUpper(b[:1]) + b[1:]
	}
	return joined(a, ". ", b)
}
