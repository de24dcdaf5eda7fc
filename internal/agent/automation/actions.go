package automation

import (
	"context"
	"encoding/json"
	"time"
)

// The names of the actions. They are published, and stored in the ledger.
const (
	actionProtect    = "protect"
	actionUnprotect  = "unprotect"
	actionStart      = "start"
	actionStop       = "stop"
	actionSwitchover = "switchover"
	actionFailover   = "failover"
	actionTakePoint  = "take-restore-point"
)

// resumeWithin is for how long after its request a new leader still resumes a task that starts, stops or fails over a guest. After
// an outage of the whole cluster, the operator no longer expects that, and may no longer vouch that a host is powered off.
const resumeWithin = 10 * time.Minute

// action is a kind of task.
type action struct {
	// check changes nothing. It returns whether the request would change something, or why it is refused.
	check func(*job, context.Context) (changes bool, err error)
	// run brings the guest into the requested state, from any state in which an interrupted run may have left it.
	run func(*job, context.Context) error
	// replaces lists the actions whose running tasks for the same guest end when this one is accepted. refusedDuring lists
	// those that must end first. All others run concurrently, as ftctl commands would.
	replaces, refusedDuring []string
	// atOnce limits how many tasks of this action are executed at the same time, because each one polls the status.
	atOnce int
	// expires is true if resumeWithin applies.
	expires bool
}

func actions() map[string]action {
	protection := []string{actionProtect, actionUnprotect}
	power := []string{actionStart, actionStop}
	switchover := []string{actionSwitchover}
	return map[string]action{
		actionProtect:    {check: checker((*job).checkProtect), run: runner((*job).protect), replaces: protection, refusedDuring: switchover, atOnce: 8},
		actionUnprotect:  {check: (*job).checkUnprotect, run: (*job).unprotect, replaces: protection, refusedDuring: switchover, atOnce: 8},
		actionStart:      {check: checker((*job).checkStart), run: runner((*job).start), replaces: power, atOnce: 16, expires: true},
		actionStop:       {check: checker((*job).checkStop), run: runner((*job).stop), replaces: power, atOnce: 16, expires: true},
		actionSwitchover: {check: checker((*job).checkSwitchover), run: runner((*job).switchOver), refusedDuring: []string{actionSwitchover, actionUnprotect}, atOnce: 4},
		actionFailover:   {check: checker((*job).checkFailover), run: runner((*job).failOver), replaces: []string{actionFailover}, atOnce: 16, expires: true},
		actionTakePoint:  {check: checker((*job).checkTakePoint), run: runner((*job).takePoint), refusedDuring: []string{actionTakePoint}, atOnce: 8},
	}
}

// checker and runner adapt a method that needs the body of the task's request.
func checker[B any](check func(*job, context.Context, B) (bool, error)) func(*job, context.Context) (bool, error) {
	return func(j *job, ctx context.Context) (bool, error) {
		var body B
		if err := json.Unmarshal([]byte(j.task.Request), &body); err != nil {
			return false, err
		}
		return check(j, ctx, body)
	}
}

func runner[B any](run func(*job, context.Context, B) error) func(*job, context.Context) error {
	return func(j *job, ctx context.Context) error {
		var body B
		if err := json.Unmarshal([]byte(j.task.Request), &body); err != nil {
			return err
		}
		return run(j, ctx, body)
	}
}
