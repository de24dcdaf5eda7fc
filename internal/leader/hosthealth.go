package leader

import (
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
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

// HostHealth says since when a host has been healthy without interruption.
type HostHealth struct {
	Since time.Time
	// Report is the version of a report from that period. Its epoch changes with each start of the host's agent.
	Report ft.ReportVersion
}

// trackHostHealth updates State.Healthy. A host that membership merely suspects stays healthy, because busy hosts are suspected often.
func (d *decision) trackHostHealth() {
	before, abandoned := d.state.Healthy, d.abandonedHosts()
	d.state.Healthy = make(map[ft.HostID]HostHealth, len(d.view.Hosts))
	for i := range d.view.Hosts {
		host := &d.view.Hosts[i]
		isWorking := host.State != ft.StateDead && host.Fresh && host.Detail == ""
		if !isWorking || host.ShutsDown || abandoned[host.Host] {
			continue
		}
		health, known := before[host.Host]
		if !known || health.Report.Epoch != host.ReportVersion.Epoch {
			health = HostHealth{Since: d.now, Report: host.ReportVersion}
		}
		d.state.Healthy[host.Host] = health
	}
}

// abandonedHosts returns the hosts from which a guest that was running is being failed over. After a short outage, membership may
// never declare such a host dead.
func (d *decision) abandonedHosts() map[ft.HostID]bool {
	hosts := map[ft.HostID]bool{}
	for i := range d.state.Ledger.FailoverRecords {
		record := &d.state.Ledger.FailoverRecords[i]
		if record.FailoverInProgress() && record.Failover.Kind() == ft.FailoverAfterLoss && record.LastKnown.Stopped == ft.StopNone {
			hosts[record.Failover.From] = true
		}
	}
	return hosts
}

// recordHostFailures counts each host's failures in the ledger while auto.failback is on. A clean shutdown is not a failure.
func (d *decision) recordHostFailures() {
	if d.state.Settings.Auto.Failback == 0 {
		return
	}
	var changes []ft.HostFailures
	abandoned := d.abandonedHosts()
	for i := range d.view.Hosts {
		host := &d.view.Hosts[i]
		failures := d.state.Ledger.FailuresOf(host.Host)
		hasFailed := host.State == ft.StateDead && !host.Left || abandoned[host.Host]
		switch {
		case hasFailed && !failures.Offline:
			changes = append(changes, d.withFailure(failures))
		case !hasFailed && failures.Offline && isReporting(host):
			failures.Offline = false
			changes = append(changes, failures)
		}
	}
	if len(changes) > 0 {
		d.propose(ledger.Entry{Kind: ledger.EntryObserved, HostFailures: changes})
	}
}

// withFailure returns a host's failures after one more that begins now.
func (d *decision) withFailure(failures ft.HostFailures) ft.HostFailures {
	failures.Offline = true
	switch {
	case failures.Count == 0 || d.ago(failures.At) >= failureMemory:
		failures.Count, failures.At = 1, d.now
	case d.ago(failures.At) >= sameFailureWithin:
		failures.Count, failures.At = failures.Count+1, d.now
	}
	return failures
}

// whyHostIsUnproven returns why guests must not return to a host automatically yet, or an empty string if it has been healthy for long
// enough.
func (d *decision) whyHostIsUnproven(host ft.HostID) string {
	health, isHealthy := d.state.Healthy[host]
	if !isHealthy {
		return fmt.Sprintf("%s is not healthy", host)
	}
	wait, cause := d.state.Settings.Auto.Failback-d.ago(health.Since), ""
	if failures := d.state.Ledger.FailuresOf(host); failures.Count > 1 && d.ago(failures.At) < failureMemory {
		wait += failurePenalty(failures.Count)
		cause = fmt.Sprintf(", because it has failed %d times", failures.Count)
	}
	if wait <= 0 {
		return ""
	}
	return fmt.Sprintf("%s must stay healthy for another %v%s", host, max(wait.Round(time.Second), time.Second), cause)
}

// failurePenalty returns the additional wait for a host that has failed count times, which must be at least twice.
func failurePenalty(count int) time.Duration {
	penalty := failurePenaltyFirst
	for range count - 2 {
		penalty = min(2*penalty, failbackDelayMax)
	}
	return penalty
}
