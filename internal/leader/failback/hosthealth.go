package failback

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
)

// An automatic failback waits until the preferred host has been healthy for auto.failback, and longer if the host keeps failing.
// The healthy time is this leader's own memory, so a new leader waits again. The failures are counted in the ledger (the
// replicated cluster state), because the host that keeps failing may be the leader.

const (
	// failurePenaltyFirst is added to the wait after a host's second failure. It doubles with each further failure, up to
	// failbackDelayMax.
	failurePenaltyFirst = time.Hour
	// failureMemory is the time after which a host's failures are forgotten.
	failureMemory = 48 * time.Hour
	// sameFailureWithin is the time within which signs of a failure count as one. A failover and membership notice the loss of a
	// host at different moments.
	sameFailureWithin = 30 * time.Second
)

// healthTracker follows for how long each host has been healthy.
type healthTracker struct {
	*round.Round
}

// newHealthTracker returns a healthTracker for one Step.
func newHealthTracker(r *round.Round) *healthTracker {
	return &healthTracker{Round: r}
}

// trackHostHealth updates State.Healthy. A host that membership merely suspects stays healthy, because busy hosts are suspected often.
func (h *healthTracker) trackHostHealth() {
	before, abandoned := h.State.Healthy, h.abandonedHosts()
	h.State.Healthy = make(map[ft.HostID]leader.HostHealth, len(h.View.Hosts))
	for i := range h.View.Hosts {
		host := &h.View.Hosts[i]
		isWorking := host.State != ft.StateDead && host.Fresh && host.Detail == ""
		if !isWorking || host.ShutsDown || abandoned[host.Host] {
			continue
		}
		health, known := before[host.Host]
		if !known || health.Report.Epoch != host.ReportVersion.Epoch {
			health = leader.HostHealth{Since: h.Now, Report: host.ReportVersion}
		}
		h.State.Healthy[host.Host] = health
	}
}

// abandonedHosts returns the hosts from which a guest that was running is being failed over. After a short outage, membership may
// never declare such a host dead.
func (h *healthTracker) abandonedHosts() map[ft.HostID]bool {
	hosts := map[ft.HostID]bool{}
	for i := range h.State.Ledger.FailoverRecords {
		record := &h.State.Ledger.FailoverRecords[i]
		if record.FailoverInProgress() && record.Failover.Kind() == ft.FailoverAfterLoss && record.LastKnown.Stopped == ft.StopNone {
			hosts[record.Failover.From] = true
		}
	}
	return hosts
}

// recordHostFailures counts each host's failures in the ledger while auto.failback is on. A clean shutdown is not a failure.
func (h *healthTracker) recordHostFailures() {
	if h.State.Settings.Auto.Failback == 0 {
		return
	}
	var changes []ft.HostFailures
	abandoned := h.abandonedHosts()
	for i := range h.View.Hosts {
		host := &h.View.Hosts[i]
		failures := h.State.Ledger.FailuresOf(host.Host)
		hasFailed := host.State == ft.StateDead && !host.Left || abandoned[host.Host]
		switch {
		case hasFailed && !failures.Offline:
			changes = append(changes, h.withFailure(failures))
		case !hasFailed && failures.Offline && reported.IsReporting(host):
			failures.Offline = false
			changes = append(changes, failures)
		}
	}
	if len(changes) > 0 {
		h.Propose(ledger.Entry{Kind: ledger.EntryObserved, HostFailures: changes})
	}
}

// withFailure returns a host's failures after one more that begins now.
func (h *healthTracker) withFailure(failures ft.HostFailures) ft.HostFailures {
	failures.Offline = true
	switch {
	case failures.Count == 0 || h.Ago(failures.At) >= failureMemory:
		failures.Count, failures.At = 1, h.Now
	case h.Ago(failures.At) >= sameFailureWithin:
		failures.Count, failures.At = failures.Count+1, h.Now
	}
	return failures
}

// whyHostIsUnproven returns why guests must not return to a host automatically yet, or no reason if it has been healthy for long
// enough.
func (h *healthTracker) whyHostIsUnproven(host ft.HostID) ft.Reason {
	health, isHealthy := h.State.Healthy[host]
	if !isHealthy {
		return reasons.PreferredHostUnhealthy.With(host)
	}
	wait, failures := h.State.Settings.Auto.Failback-h.Ago(health.Since), h.State.Ledger.FailuresOf(host)
	keepsFailing := failures.Count > 1 && h.Ago(failures.At) < failureMemory
	if keepsFailing {
		wait += failurePenalty(failures.Count)
	}
	if wait <= 0 {
		return ft.Reason{}
	}
	wait = max(wait.Round(time.Second), time.Second)
	if keepsFailing {
		return reasons.PreferredHostUnreliable.With(host, wait, failures.Count)
	}
	return reasons.PreferredHostUnproven.With(host, wait)
}

// failurePenalty returns the additional wait for a host that has failed count times, which must be at least twice.
func failurePenalty(count int) time.Duration {
	penalty := failurePenaltyFirst
	for range count - 2 {
		penalty = min(2*penalty, failbackDelayMax)
	}
	return penalty
}
