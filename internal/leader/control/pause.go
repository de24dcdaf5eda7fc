package control

import (
	"context"
	"fmt"
	"strings"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
)

const (
	// pauseMax is the longest pause that ends automatically. A longer one must be a pause without an end time.
	pauseMax = 365 * 24 * time.Hour
	// pauseRepeatedWithin is for how long a second request for the default pause counts as a repetition, and does not extend it.
	pauseRepeatedWithin = time.Minute
)

// pause stops new moves and automatic failovers, for as long as the request says.
func (l *Controller) pause(ctx context.Context, o wire.Operation) (wire.OperationResponse, error) {
	now := time.Now()
	if o.ForS < 0 || o.ForS > int64(pauseMax/time.Second) {
		return wire.OperationResponse{}, lookup.BadInput("pause for %d s: want more than 0 and at most %v; ftctl pause --forever lasts until you resume", o.ForS, pauseMax)
	}
	if o.Forever && o.ForS != 0 {
		return wire.OperationResponse{}, lookup.BadInput("a pause cannot both have a duration and last forever")
	}
	committed := l.Voter.Ledger()
	if current := committed.Controls.Pause; current != nil && isPausedAsRequested(current, o, now) {
		return wire.OperationResponse{Text: current.String() + " (already)"}, nil
	}
	pause, aboutEnd := requestedPause(o, committed.Version, now)
	if api.IsDryRun(ctx) {
		return wire.OperationResponse{Changed: true, Note: aboutEnd}, nil
	}
	if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryPause, AuditInfo: pause.AuditInfo, Until: pause.Until, EndsAfter: pause.EndsAfter}); err != nil {
		return wire.OperationResponse{}, loop.WriteFault(err, "the cluster is paused")
	}
	var notes []string
	if aboutEnd != "" {
		notes = append(notes, aboutEnd)
	}
	if run := committed.Run; run != nil && run.Outcome == ft.RunRunning {
		notes = append(notes, fmt.Sprintf("plan %s starts no more moves during the pause; %s", run.Plan.ID, describeRunningMigrations(run, "to completion")))
	}
	if l.settings().Failover.Mode == leader.FailoverAuto {
		notes = append(notes, "automatic failover is paused, too: if a host is lost, use ftctl failover")
	}
	return wire.OperationResponse{Changed: true, Text: pause.String(), Note: strings.Join(notes, "\n")}, nil
}

// isPausedAsRequested reports whether a request leaves the current pause as it is. A request that says nothing about the end never
// shortens a pause, because another operator may rely on it.
func isPausedAsRequested(current *ft.Pause, o wire.Operation, now time.Time) bool {
	isEndless := current.End().IsZero()
	switch {
	case o.ForS > 0:
		return false
	case o.Forever:
		return isEndless && o.Reason == ""
	case !current.Until.IsZero() && o.Reason == "":
		return !current.Over(now)
	}
	return isEndless || current.End().After(now.Add(ft.DefaultPause-pauseRepeatedWithin))
}

// requestedPause returns the pause that a request gets in a ledger of the given version. If the request says nothing about the end,
// aboutEnd explains it.
func requestedPause(o wire.Operation, version int, now time.Time) (pause ft.Pause, aboutEnd string) {
	pause.AuditInfo = auditInfo(o)
	now = now.Truncate(time.Second)
	switch {
	case o.Forever:
	case o.ForS > 0:
		pause.Until = now.Add(time.Duration(o.ForS) * time.Second)
	case version < ft.LedgerServing: // With Until instead, the pause would also end while a site is shut down.
		aboutEnd = "this pause does not end automatically, because the cluster's upgrade is not finished; remember to run ftctl resume"
	default:
		pause.EndsAfter = now.Add(ft.DefaultPause)
		aboutEnd = "the pause ends after two hours, but continues while a host is offline, a QEMU hangs or a guest that has a standby is off"
	}
	return pause, aboutEnd
}
