package scenarios

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// This file checks the operations against the events. Each command is run by a user of its own, so the author of an event shows
// which command has caused it.

// userPrefix begins the name of each command's user.
const userPrefix = "user"

// cancelledWithin is how long a cancellation may take to reach the operation, if no fault has occurred.
const cancelledWithin = 2 * time.Second

var (
	// startEvent matches the event with which an operation begins.
	startEvent = regexp.MustCompile(`^the request to .* has begun as operation (\S+)$`)
	// stepEvent matches the events of the steps that have no outcome.
	stepEvent = regexp.MustCompile(`^(drain |\S+ is (started|asked to|switched off|being restored))`)
	// replicaCount matches the number of replicas in the text of a protect operation.
	replicaCount = regexp.MustCompile(`with (\d) replicas`)
	// moves lists the actions that ftctl cancel ends if it is given no ID.
	moves = []string{"drain", "failback", "rebalance", "switchover"}
)

// operations returns the running and the recent operations, oldest first. isKnown is false while there is no leader.
func (p *player) operations() (all []wire.OperationStatus, isKnown bool) {
	r := p.query("operations", "-o", "json", "--timeout", "300ms")
	if r.Code != exit.Done {
		return nil, false
	}
	var list wire.OperationList
	p.fail(json.Unmarshal([]byte(r.Stdout), &list))
	return list.Operations, true
}

func isRunning(o wire.OperationStatus) bool { return o.Ended.IsZero() }

// newestOperation returns the ID of the newest running operation, or else of the newest one that has ended.
func (p *player) newestOperation() string {
	all, _ := p.operations()
	if running := slices.DeleteFunc(slices.Clone(all), func(o wire.OperationStatus) bool { return !isRunning(o) }); len(running) > 0 {
		all = running
	}
	if len(all) == 0 {
		return ""
	}
	return all[len(all)-1].ID
}

// userOf returns the author of an event or an operation, without the host or the certificate that may follow the name.
func userOf(by string) string { return by[:strings.IndexAny(by+" ", "@ ")] }

func (c *command) isAuthor(by string) bool { return userOf(by) == c.user }

// awaits reports whether o is a running operation that the command has requested.
func (c *command) awaits(o wire.OperationStatus) bool { return isRunning(o) && c.isAuthor(o.By) }

// cancels reports whether a command that has exited must have cancelled o, if o was running.
func (c *command) cancels(o wire.OperationStatus) bool {
	switch {
	case c.Code == exit.Interrupted:
		return c.isAuthor(o.By) && !c.isNearFault
	case c.Code != exit.Done, c.args.has("--dry-run"), c.args.has("--switchover"):
		return false
	case c.args[0] == "drain":
		return c.args.has("--abort") && o.Action == "drain" && slices.Contains(strings.Fields(o.Text), c.args[1])
	case c.args[0] != "cancel":
		return false
	case strings.HasPrefix(c.args[1], "-"):
		return slices.Contains(moves, o.Action)
	}
	return c.args[1] == o.ID
}

// checkCancelled checks that the operations which a command has cancelled do not continue, and records from when on they must begin
// no step.
func (p *player) checkCancelled(c *command) {
	if c.Code != exit.Interrupted && c.args[0] != "cancel" && !c.args.has("--abort") {
		return
	}
	sentAt, deadline := c.began, c.began.Add(c.took)
	if c.Code == exit.Interrupted {
		sentAt = c.cancelledAt
	}
	if !c.isNearFault && deadline.Sub(sentAt) > cancelledWithin {
		deadline = sentAt.Add(cancelledWithin)
	}
	all, _ := p.operations()
	p.followCancelledProtects(all)
	for _, o := range all {
		// The leader may accept an operation a moment after its start time.
		if !c.cancels(o) || o.Started.After(sentAt.Add(-submittedWithin/4)) {
			continue
		}
		if o.State == wire.OperationRunning || o.State == wire.OperationWaiting {
			p.fail(found(Cancelled, "operation %s (%s) is %s, although %v", o.ID, o.Text, o.State, c))
		}
		if _, isKnown := p.cancelledAt[o.ID]; !isKnown {
			p.cancelledAt[o.ID] = deadline
		}
	}
}

// followCancelledProtects updates the model for the protect operations that were cancelled. It goes by their states, because a
// cancellation can take effect even if its command has failed.
func (p *player) followCancelledProtects(all []wire.OperationStatus) {
	for _, o := range all {
		isCancelled := o.State == wire.OperationCancelling || o.Error != nil && o.Error.Cause == ft.CauseCancelled
		if o.Action != "protect" || !isCancelled {
			continue
		}
		requested := 0
		if match := replicaCount.FindStringSubmatch(o.Text); match != nil {
			requested, _ = strconv.Atoi(match[1]) // The pattern matches only a digit.
		}
		for _, g := range p.living() {
			if slices.Contains(strings.Fields(o.Text), g.name) {
				g.acceptPartialProtection(o.ID, requested)
			}
		}
	}
}

// awaitOperations checks that all operations end. All hosts must be online, and nothing may be paused.
func (p *player) awaitOperations() {
	p.fail(p.within(endsWithin, func() error {
		all, _ := p.operations()
		p.followCancelledProtects(all)
		if i := slices.IndexFunc(all, isRunning); i >= 0 {
			return found(Ends, "operation %s (%s) is still %s: %s", all[i].ID, all[i].Text, all[i].State, all[i].Progress)
		}
		return nil
	}))
	p.collect()
}

// events returns the cluster's events, oldest first. isKnown is false while there is no leader.
func (p *player) events() (all []ft.Event, isKnown bool) {
	r := p.query("events", "-o", "json")
	for line := range strings.Lines(r.Stdout) {
		var e ft.Event
		p.fail(json.Unmarshal([]byte(line), &e))
		all = append(all, e)
	}
	return all, r.Code == exit.Done
}

// checkEvents checks the events of all operations that have ended, and that no dry run has left an event.
func (p *player) checkEvents() {
	all, hasOperations := p.operations()
	events, hasEvents := p.events()
	if !hasOperations || !hasEvents {
		return
	}
	for _, o := range slices.DeleteFunc(all, isRunning) {
		p.fail(p.checkEventsOf(o, slices.DeleteFunc(slices.Clone(events), func(e ft.Event) bool { return !mayBelongTo(o, e) })))
	}
	for _, c := range p.dryRuns {
		if i := slices.IndexFunc(events, func(e ft.Event) bool { return c.isAuthor(e.By) }); i >= 0 {
			p.fail(found(DryRun, "ftctl %s has left the event %q", c.args, events[i].Text))
		}
	}
}

// mayBelongTo reports whether an event may be one of an operation. The automatic operations have the same author and run at the same
// time, so only their own start and result can be attributed to them.
func mayBelongTo(o wire.OperationStatus, e ft.Event) bool {
	if !strings.HasPrefix(o.By, userPrefix) {
		return strings.HasPrefix(e.Text, "the request to "+o.Text+" ") && e.By == o.By
	}
	return userOf(e.By) == userOf(o.By)
}

// checkEventsOf checks an operation that has ended against the events of its author. A command runs its operations one after another.
func (p *player) checkEventsOf(o wire.OperationStatus, events []ft.Event) error {
	own, starts := eventsOf(o.ID, events)
	results := slices.DeleteFunc(slices.Clone(own), func(e ft.Event) bool {
		return !strings.HasPrefix(e.Text, "the request to "+o.Text+" was ")
	})
	if starts != 1 || len(results) != 1 {
		return found(Recorded, "operation %s (%s) has %d start events and %d result events", o.ID, o.Text, starts, len(results))
	}
	result := results[0]
	if (result.Outcome == ft.OutcomeDone) != (o.State == wire.OperationDone) {
		return found(Recorded, "operation %s is %s, but its event says %q", o.ID, o.State, result.Text)
	}
	deadline, hasDeadline := p.cancelledAt[o.ID]
	for _, e := range own {
		isLate := hasDeadline && e.At.After(deadline) || o.State == wire.OperationCancelled && e.Seq > result.Seq
		if isLate && beginsStep(e) {
			return found(Cancelled, "operation %s (%s) was cancelled before the event %q at %s", o.ID, o.Text, e.Text, e.At.UTC().Format(time.TimeOnly))
		}
	}
	return nil
}

// eventsOf returns the events from the start of an operation to the start of the next one, and the number of its start events.
func eventsOf(id string, events []ft.Event) (own []ft.Event, starts int) {
	current := ""
	for _, e := range events {
		if match := startEvent.FindStringSubmatch(e.Text); match != nil {
			if current = match[1]; current == id {
				starts++
			}
		}
		if current == id {
			own = append(own, e)
		}
	}
	return own, starts
}

// beginsStep reports whether an event marks the beginning of a step, such as a plan, a switchover or the start of a guest.
func beginsStep(e ft.Event) bool {
	return e.Outcome == ft.OutcomeBegun || e.Kind == ft.EventOperator && stepEvent.MatchString(e.Text)
}
