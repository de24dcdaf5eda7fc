package automation

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/operation"
)

const (
	pollInterval = 500 * time.Millisecond
	// reportTimeout limits a wait for the hosts' reports to show a change that has already happened.
	reportTimeout = 30 * time.Second
	// protectionReportTimeout limits awaitReportedProtection. It is short, because a request may be waiting for its response.
	protectionReportTimeout = 5 * time.Second
)

// job is a task while it is checked or executed. Its methods in the other files implement the actions.
type job struct {
	*operation.Runner
	service *Service
	task    ledger.Task
	saved   savedState
	// status, guest and pair are the result of the last refresh. pair is nil for a guest that is in no pair.
	status ft.Status
	guest  ft.GuestStatus
	pair   *ft.PairStatus
}

// savedState is what a job stores in ledger.Task.State, for itself and for the next leader.
type savedState struct {
	// WasProtected is true if the guest was protected when the task was accepted.
	WasProtected bool `json:"was_protected,omitempty"`
	// Shared is set while a guest on shared storage is without protection because of its switchover.
	Shared        *operation.SharedSwitch  `json:"shared,omitempty"`
	RestorePoints []published.RestorePoint `json:"restore_points,omitempty"`
}

// newJob returns the job of a task. It passes the workflows' remarks to say.
func (s *Service) newJob(task ledger.Task, say func(line string)) *job {
	j := &job{service: s, task: task, saved: savedStateOf(task)}
	j.Runner = &operation.Runner{Cluster: s.Cluster, Report: operation.Unattended(say), By: task.By, Reason: task.Reason, Timeout: reportTimeout}
	return j
}

func savedStateOf(task ledger.Task) (saved savedState) {
	_ = json.Unmarshal([]byte(task.State), &saved) // An empty text means that nothing was saved.
	return saved
}

// save commits j.saved to the ledger.
func (j *job) save(ctx context.Context) error {
	j.task.State = toJSON(j.saved)
	return j.service.ledger.StoreTasks(ctx, j.task)
}

// toJSON encodes a request's body or a savedState.
func toJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic("automation: a value that is not JSON: " + err.Error()) // these are our own types
	}
	return string(text)
}

// refresh reads the status, and finds the task's guest in it. It never uses the guest's name, which another guest may have taken.
func (j *job) refresh(ctx context.Context) error {
	status, err := j.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(status.Guests, func(g ft.GuestStatus) bool {
		// A failover makes another guest the primary of a replicated pair, and the UUID of a lost primary may be unknown.
		if g.Kind == ft.MechanismReplicated.String() || j.task.UUID == "" {
			return g.Pair != "" && g.Pair == j.task.Pair
		}
		return g.Pair != "" && g.UUID == j.task.UUID
	})
	if i >= 0 {
		j.setGuest(status, status.Guests[i])
		return nil
	}
	g, err := onlyUnprotected(&status, j.task.UUID)
	if ft.CauseOf(err) == published.CauseNotFound {
		return &ft.Fault{Code: ft.FaultFailed, Text: fmt.Sprintf("%s was deleted, or its host is lost", j.task.Guest), Hint: "see ftctl guests"}
	} else if err != nil {
		return err
	}
	j.setGuest(status, g)
	return nil
}

func (j *job) setGuest(status ft.Status, g ft.GuestStatus) {
	j.status, j.guest = status, g
	j.pair = operation.PairOf(status, g.Pair)
}

// await refreshes the job until a condition holds, for at most the given time. The caller continues either way, so it returns only
// the error of the last refresh.
func (j *job) await(ctx context.Context, limit time.Duration, holds func() bool) error {
	for began := time.Now(); ; {
		err := j.refresh(ctx)
		if err == nil && holds() || time.Since(began) > limit {
			return err
		}
		if err := clock.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// awaitReportedProtection waits until the status shows a protection that has only just begun or ended in the ledger. Otherwise an
// unprotect that directly follows a protect would find nothing to do, and leave the guest protected.
func (j *job) awaitReportedProtection(ctx context.Context) error {
	isReported := func() bool {
		showsProtection := j.pair != nil && j.pair.Protection != nil
		return showsProtection == j.service.ledger.IsProtected(j.guest.UUID)
	}
	if isReported() {
		return nil
	}
	if err := j.await(ctx, protectionReportTimeout, isReported); err != nil || isReported() || j.pair != nil {
		return err
	}
	return &ft.Fault{Code: ft.FaultUnavailable, Text: "the host of " + j.guest.Name + " has not reported its protection yet", Hint: "try again", NotApplied: true}
}

// requirePair returns an error if the guest is not protected.
func (j *job) requirePair() error {
	if j.pair != nil {
		return nil
	}
	return &ft.Fault{Code: ft.FaultRefused, Text: j.guest.Name + " is not protected", Hint: "protect it first"}
}
