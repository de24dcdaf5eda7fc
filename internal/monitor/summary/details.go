package summary

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// Detail is one labelled line in the description of a guest.
type Detail struct{ Label, Text string }

// methods describes each method of mirroring a guest.
var methods = map[ft.Method]string{ft.MethodQuorum: "quorum driver", ft.MethodJob: "mirror job, because its QEMU has no quorum driver"}

// Details returns everything that is known about a guest, for ftctl status GUEST and the guest's view in the web UI. Details
// without a text are omitted.
func Details(s *overview.Status, g *overview.GuestStatus) []Detail {
	p := PairOf(s, g)
	state := string(g.State)
	protection := Protection(g)
	since := ""
	if !g.Since.IsZero() {
		since = "since " + phrase.Clock(g.Since)
	}
	if g.State == overview.ServiceRunning {
		protection = joined(protection, " ", since)
	} else {
		state = joined(state, " ", since)
	}
	if g.StoppedWithAll && g.State == overview.ServiceOff {
		state += "; ftctl start --all starts it"
	}
	if g.Ignored {
		protection += "; it is listed in protect.ignore"
	}
	why := Why(g)
	if DisplayStateOf(g) == Protected { // Why would repeat the detail that the line "what now" shows.
		why = g.Reason
	}
	whatNow, _ := outlook(g)
	all := []Detail{
		{"state", state},
		{"protection", protection},
		{"why", why},
		{"what now", whatNow},
		{"kind", joined(g.Kind, " ", g.Group)},
		{"method", methods[g.Method]},
		{"host", placeOf(s, g.Host)},
		{"current copies", phrase.SomeHosts(g.Copies)},
		{"failed over", failedOver(g.FailedOver)},
	}
	all = append(all, hostChoices(s, g, p)...)
	all = slices.Concat(all, replicas(s, g), replicaImages(g), []Detail{{"last verified", verified(g, p)}}, addressHooks(g), backupDetails(g), failureDetails(s, g))
	all = append(all, Detail{"network", networkText(g)})
	if g.Autostart != nil {
		all = append(all, Detail{"autostart", OnOff(*g.Autostart)})
	}
	if g.Called() != g.Name {
		all = append(all, Detail{"primary", g.Name})
	} else if p != nil && p.Name != g.Name {
		all = append(all, Detail{phrase.ByKind(p.Mechanism, "name in logs", "pair"), p.Name})
	}
	if p != nil && p.Protection != nil {
		all = append(all, Detail{"after a crash", afterCrash(p.Protection)})
		if v := p.Protection.Verifying; v != nil {
			all = append(all, Detail{"verifying", v.Result()})
		} else if at := p.Protection.LogResync; !at.IsZero() && (g.Verified == nil || g.Verified.Began.Before(at)) {
			all = append(all, Detail{"to be verified", "within a day of " + phrase.Clock(at) + ", when its replica was accepted without a full comparison"})
		}
		if order := p.Protection.Start; !order.IsZero() {
			all = append(all, Detail{"start order", order.Text(s.Called)})
		}
		all = append(all, Detail{"empty drives", strings.Join(p.Protection.EmptyDrives, ", ")})
		for _, note := range p.Protection.Adapted {
			all = append(all, Detail{"adapted", note})
		}
		for _, note := range p.Protection.WouldAdapt {
			all = append(all, Detail{"after a takeover", note})
		}
		for _, host := range slices.Sorted(maps.Keys(p.Protection.FailoverOnly)) {
			all = append(all, Detail{"failover only", fmt.Sprintf("no switchover to %s, whose CPU is missing %s", host, p.Protection.FailoverOnly[host].Brief())})
		}
		if progress := p.Protection.Switchover; progress != nil {
			all = append(all, Detail{"switchover", progress.String()})
		}
	}
	all = append(all, Detail{"uuid", g.UUID})
	return slices.DeleteFunc(all, func(d Detail) bool { return d.Text == "" })
}

// afterCrash describes how much would have to be copied or compared to protect a guest again after its host has crashed.
func afterCrash(x *ft.PairProtection) string {
	switch {
	case x.CrashCost == nil || x.Log == nil:
		return ""
	// Off is the reason why the guest has no activity log, so it has one.
	case x.Log.Off == "":
		return x.CrashCost.String() + ", by its activity log"
	case x.CrashCost.CompareBytes == 0: // The size of the guest is unknown.
		return ""
	}
	return x.CrashCost.String() + "; it has no activity log, because " + x.Log.Off
}

// failedOver describes a guest's last failover, or returns an empty string if f is nil.
func failedOver(f *overview.FailedOver) string {
	if f == nil {
		return ""
	}
	description := phrase.Clock(f.At)
	if f.From != "" {
		description += ", from " + string(f.From)
	}
	description = joined(description, ", ", outage(f))
	if f.Outdated {
		description += ", to an outdated replica"
	}
	if f.Restored {
		description += ", by a restore from the archive"
	}
	if f.OldPrimary != "" {
		description += "; the old primary there is " + f.OldPrimary
	}
	return description
}

// PairOf returns the pair of a guest, or nil if the guest is in no pair.
func PairOf(s *overview.Status, g *overview.GuestStatus) *overview.PairStatus {
	return s.PairsByName()[g.Pair]
}

// AlarmsOf returns the alarms about a guest that no incident covers. The result is never nil.
func AlarmsOf(s *overview.Status, g *overview.GuestStatus) []ft.Alarm {
	others := append([]ft.Alarm{}, OtherAlarms(s, Incidents(s))...)
	return slices.DeleteFunc(others, func(a ft.Alarm) bool { return g.Pair == "" || a.Pair != g.Pair })
}

// placeOf returns a host's name with its fault domain, and with its state if it is not alive.
func placeOf(s *overview.Status, host ft.HostID) string {
	h := s.HostsByName()[host]
	if h == nil {
		return string(host)
	}
	place := string(host)
	if h.FaultDomain != "" && s.Level != ft.LevelHost {
		place += fmt.Sprintf(" in %v %s", s.Level, h.FaultDomain)
	}
	if h.State != ft.StateAlive {
		place += ", " + h.State.String()
	}
	return place
}

// failureDetails describes what would happen to a guest if its host failed. It adds the loss of the whole fault domain if the outcome
// is different.
func failureDetails(s *overview.Status, g *overview.GuestStatus) []Detail {
	if g.IfLost.Impact == "" {
		return nil
	}
	to := g.Replica
	if len(g.Replicas) > 1 { // The leader chooses among the replicas only at the time of the failover.
		to = ""
	}
	all := []Detail{{"if its host dies", FailureImpact(g.IfLost, to)}}
	domains := s.DomainsByHost()
	var hosts []ft.HostID
	for h, d := range domains {
		if d != "" && d == domains[g.Host] {
			hosts = append(hosts, h)
		}
	}
	for _, f := range Loss(s, hosts) {
		if f.IfLost != g.IfLost && slices.Contains(f.Guests, g) {
			all = append(all, Detail{fmt.Sprintf("with its %v", s.Level), FailureImpact(f.IfLost, to)})
		}
	}
	return all
}

// VerifiedOn returns, for a table cell, the date on which a guest's replica was last compared with its disks, or "never". It
// returns an empty string for kinds of guest that cannot be verified.
func VerifiedOn(g *overview.GuestStatus) string {
	var kind ft.Mechanism
	switch v := decisiveVerification(g); {
	case v.Differed():
		return cmp.Or(v.Ended, v.Began).Local().Format(time.DateOnly) + " differed"
	case v != nil && len(neverVerified(g)) > 0:
		return cmp.Or(v.Ended, v.Began).Local().Format(time.DateOnly) + " partly"
	case v != nil:
		return cmp.Or(v.Ended, v.Began).Local().Format(time.DateOnly)
	case kind.UnmarshalText([]byte(g.Kind)) == nil && kind.Has(ft.DiskReplica):
		return "never"
	}
	return ""
}

// verified describes a guest's last verification. If there was none, it suggests ftctl verify where that command would work.
func verified(g *overview.GuestStatus, p *overview.PairStatus) string {
	if v := decisiveVerification(g); v != nil {
		result := v.Result()
		if hosts := neverVerified(g); len(hosts) > 0 && !v.Differed() {
			result = fmt.Sprintf("only on %s (%s); never on %s", v.Replica, result, phrase.SomeHosts(hosts))
		}
		return phrase.Clock(cmp.Or(v.Ended, v.Began)) + ": " + result
	}
	if never := VerifiedOn(g); never == "" || !verifiable(g, p) {
		return never
	}
	return fmt.Sprintf("never; %s compares the replica with the disks", Command("ftctl verify", g.Name, ""))
}

// decisiveVerification returns a verification of one of a guest's replicas that has found a difference, or else the last one, or nil.
func decisiveVerification(g *overview.GuestStatus) *ft.Verification {
	for _, r := range g.Replicas {
		if r.Verified.Differed() && !g.Verified.Differed() {
			return r.Verified
		}
	}
	return g.Verified
}

// neverVerified returns the hosts of the replicas that were never compared, if the guest has several replicas.
func neverVerified(g *overview.GuestStatus) (hosts []ft.HostID) {
	for _, r := range g.Replicas {
		if r.Verified == nil && len(g.Replicas) > 1 {
			hosts = append(hosts, r.Host)
		}
	}
	return hosts
}

// verifiable reports whether ftctl verify would accept a mirrored guest, as far as the status shows. p may be nil.
func verifiable(g *overview.GuestStatus, p *overview.PairStatus) bool {
	if g.State != overview.ServiceRunning {
		return g.State == overview.ServiceOff && len(g.Copies) > 1
	}
	x := cmp.Or(p, &overview.PairStatus{}).Protection
	if x == nil {
		return true
	}
	return x.State == ft.ProtectionProtected && x.Required && !x.Shared
}

// OnOff returns "on" or "off".
func OnOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}
