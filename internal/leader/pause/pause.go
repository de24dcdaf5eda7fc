package pause

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
)

// A pause for which the operator gave no duration ends automatically, so that a forgotten one does not stop all failovers. The work for
// which it was meant may take longer, though. The pause therefore continues while there are signs of such work: a host that is
// offline, a QEMU that was stopped with a debugger, or a primary that was shut down. Its end would turn each of these into a failover.

// EndIfDue ends a pause whose time ft.Pause.EndsAfter has come, unless it must continue. A new leader waits until its view is
// settled, because the hosts that it has not heard from may have a reason.
func EndIfDue(r *round.Round) {
	p := r.State.Ledger.Controls.Pause
	if p == nil || !p.IsDue(r.Now) || !r.View.Unsettled.IsZero() {
		return
	}
	if whyPauseContinues(r.Cluster).IsZero() {
		r.Propose(ledger.Entry{Kind: ledger.EntryResume, EndsAfter: p.EndsAfter})
	}
}

// Alarms returns an alarm if a pause continues beyond its time.
func Alarms(now time.Time, s leader.State, v *ft.View) []ft.Alarm {
	p := s.Ledger.Controls.Pause
	if p == nil || !p.IsDue(now) {
		return nil
	}
	why := whyPauseContinues((&assess.Cluster{Now: now, View: reported.WholeOf(v), State: s}))
	if why.IsZero() {
		return nil
	}
	message := reasons.PauseOverdue.With(why)
	return []ft.Alarm{{Code: ft.AlarmPause, Text: message.String()}}
}

// whyPauseContinues returns why a pause must not end without an operator, in words that can follow "because". It returns no
// reason if the pause may end.
func whyPauseContinues(c *assess.Cluster) ft.Reason {
	if hosts := hostsOutOfService(c); len(hosts) > 0 {
		return reasons.HostsOutOfService.With(phrase.SomeHosts(hosts))
	}
	if pairs := c.LostPrimaries(); len(pairs) > 0 {
		return reasons.ReplicatedPrimaryOff.With(pairs[0].Called())
	}
	for i := range c.View.Hosts {
		host := &c.View.Hosts[i]
		for j := range host.Guests {
			switch g := &host.Guests[j]; {
			case hangs(g):
				return reasons.PauseAwaitsQEMU.With(g.Called(), host.Host)
			case isStoppedPrimary(c, g):
				return reasons.ReplicatedPrimaryOff.With(g.Pair.Name)
			}
		}
	}
	return ft.Reason{}
}

// hostsOutOfService returns the hosts that do not report their guests, or are shutting down, except for forgotten ones. It includes
// the hosts that only the ledger knows, because after the shutdown of a site the leader may be elected before they have booted.
func hostsOutOfService(cl *assess.Cluster) []ft.HostID {
	committed := &cl.State.Ledger
	hosts := slices.Clone(committed.Voters)
	for i := range cl.View.Hosts {
		hosts = append(hosts, cl.View.Hosts[i].Host)
	}
	for i := range committed.Ownership {
		if guest := &committed.Ownership[i]; guest.Spec.Protected {
			hosts = append(hosts, guest.PrimaryHost)
			for _, c := range guest.Copies {
				if c.State == ownership.Current || c.State == ownership.MaybePrimary {
					hosts = append(hosts, c.Host)
				}
			}
		}
	}
	for _, pair := range committed.Compliance.Pairs {
		hosts = append(hosts, pair.Primary)
	}
	slices.Sort(hosts)
	return slices.DeleteFunc(slices.Compact(hosts), func(name ft.HostID) bool {
		host := cl.View.Host(name)
		isInService := reported.IsReporting(host) && !host.ShutsDown
		return isInService || name == "" || cl.IsForgotten(name)
	})
}

// hangs reports whether a guest's QEMU does not respond, even if that has not lasted long enough for a breakdown yet.
func hangs(g *ft.Guest) bool {
	if g.Breakdown == ft.BreakdownHang || g.Breakdown == ft.BreakdownHangInJob {
		return g.State.HasProcess()
	}
	return g.Health != nil && g.Health.Hangs && g.State.HasProcess()
}

// isStoppedPrimary reports whether a guest is the primary of a replicated pair that has no running primary. That matters even if
// the secondary is off too, because it would be promoted if it were started first.
func isStoppedPrimary(c *assess.Cluster, g *ft.Guest) bool {
	if g.Pair == nil || g.Pair.Role != ft.RolePrimary || g.Pair.Mechanism.IsMirroredOrCOLO() {
		return false
	}
	p := c.PairNow(g.Pair.Name)
	return !g.State.Active() && (p == nil || p.Primary == nil)
}

// EndIfExpired ends a pause that has expired.
func EndIfExpired(r *round.Round) {
	if p := r.State.Ledger.Controls.Pause; p != nil && p.Over(r.Now) {
		r.Propose(ledger.Entry{Kind: ledger.EntryResume})
	}
}
