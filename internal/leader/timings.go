package leader

import "time"

// These fixed timings are shared by the agents and the simulator. Configurable timings, such as failover.promote_after, are in
// config/keys.go. failoverwait.go computes how long the guests of a lost host wait.
const (
	// SettleFor is how long the set of hosts must not have changed before a plan is made.
	SettleFor = 2 * time.Second
	// SettleWithin is the longest time for which plans wait while hosts keep joining and leaving.
	SettleWithin = 30 * time.Second
	// ProposeTimeout is the time limit for a commit to the ledger. After a timeout, the outcome is
	// unknown, and the next Step starts from what was committed.
	ProposeTimeout = 5 * time.Second
	// OrderTimeout is the time limit for sending an order. After a timeout, it is sent again.
	OrderTimeout = 5 * time.Second
	// StepEvery is the maximum time between two Steps, because some decisions depend only on the clock.
	StepEvery = time.Second
	// LookEvery is how often a view is built while no plan is running and no request needs one.
	LookEvery = 5 * time.Second
	// LookCloselyFor is how long after the loss of a host a view is built every StepEvery. A failover can then become safe without an
	// urgent report, for example when gossip declares the host dead.
	LookCloselyFor = 15 * time.Second
	// MissedReports is how many report intervals a host may miss before it counts as not responding.
	MissedReports = 3

	// ReportGap is the minimum time between two reports, so that a burst of changes, such as the progress
	// of a migration, is combined into one.
	ReportGap = 250 * time.Millisecond
	// ReportTimeout is the time limit for sending a report.
	ReportTimeout = 3 * time.Second
	// ReportMissing is the time between two reports while a replica has just begun to miss heartbeats.
	ReportMissing = 400 * time.Millisecond
	// ReportAgain is the delay before a report that did not arrive is repeated.
	ReportAgain = time.Second
)

// ComplianceInterval is the minimum time between two ledger entries with the pairs' compliance.
const ComplianceInterval = 5 * time.Second

// ReportLagMax is how long the reports of a guest's host and its replica's host may disagree about a change, such as the
// replica becoming in sync.
const ReportLagMax = 5 * time.Second

const (
	// HostReturnTimeout is how long a host that has shut down may stay offline before the guests that it has left behind are
	// failed over. It is long enough for a server to reboot.
	HostReturnTimeout = 10 * time.Minute
	// ShutdownDurationMax is how long a host may stay up, as part of its shutdown, after its last heartbeat or report. While its
	// agent reports, a shutdown has no time limit. After that, the leader relies on systemd, which kills all processes 30 minutes
	// after the shutdown began, and allows ten more minutes for the final steps.
	ShutdownDurationMax = 45 * time.Minute
	// RecentShutdownFor is how long after a host has gone offline its shutdown may still be the first of many, as on a UPS.
	RecentShutdownFor = 2 * time.Minute
)

// ResendInterval is the delay before a request that has had no effect is sent again, such as an order that its host does not
// know.
const ResendInterval = 3 * time.Second

// LostTimeout is how long a guest must be missing on both hosts of its move before it counts as moved or stopped by hand.
// Both hosts report at least twice in that time.
const LostTimeout = 30 * time.Second

// AgentRestartGrace is how long the guests of a host count as running after its agent has left the cluster cleanly. An agent that is
// being upgraded returns within this time. Afterwards the host counts as dead like any other unreachable host, because it may
// have been powered off.
const AgentRestartGrace = 2 * time.Minute
