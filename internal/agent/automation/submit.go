package automation

import (
	"context"
	"encoding/json"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
	"ftagent/internal/operation/engine"
	"ftagent/internal/operation/goals"
)

// preview is a request for a change while its goal is being worked out.
type preview struct {
	// run shows the side effects of the change, which become the notes of its task.
	run    *operation.Run
	status overview.Status
	guest  overview.GuestStatus
	pair   *overview.PairStatus // pair is nil for a guest that is in no pair.
	notes  []string
}

func (s *Service) newPreview(ctx context.Context, status overview.Status) *preview {
	p := &preview{status: status}
	note := func(line string) { p.notes = append(p.notes, line) }
	p.run = operation.Local(s.Cluster.Status, operation.Previewing, ft.AuditInfo{By: api.Author(ctx)}, operation.Lines(note))
	p.run.Status = status
	return p
}

// noteEffect plans a goal, and adds the remarks of its effect to the notes.
func (s *Service) noteEffect(ctx context.Context, p *preview, goal operation.Goal) error {
	effect, err := p.run.Plan(ctx, goals.Planner(goal, s.Cluster))
	for _, remark := range effect.Remarks {
		p.run.Log(remark)
	}
	return err
}

// requirePair returns an error if the guest is not protected.
func (p *preview) requirePair() error {
	if p.pair == nil {
		return operation.NotProtected(p.guest.Name)
	}
	return nil
}

// submitFor submits the goal that describe returns for the guest of a request. complete may be nil. See submit.
func submitFor[B any, G operation.Goal](ctx context.Context, s *Service, r published.GuestChange[B], describe func(operation.Scope, *preview) G, complete func(G, *preview) error) (published.Task, error) {
	status, guest, err := s.findGuest(ctx, r.Guest)
	if err != nil {
		return published.Task{}, err
	}
	p := s.newPreview(ctx, status)
	p.guest, p.pair = guest, operation.PairOf(status, guest.Pair)
	scope := operation.ScopeOfGuests(guest)
	scope.Named = r.Guest != guest.UUID
	return submit(ctx, s, p, r.ChangeOptions, r.Body, describe(scope, p), complete)
}

// submit submits a goal, unless the request is a dry run or would change nothing. If an equal request already has a task, it returns
// that one. Otherwise it first calls complete, if that is not nil, to fill in the goal and to note its side effects.
func submit[G operation.Goal](ctx context.Context, s *Service, p *preview, options published.ChangeOptions, body any, goal G, complete func(G, *preview) error) (published.Task, error) {
	encoded, err := json.Marshal(body)
	if err != nil {
		return published.Task{}, err
	}
	// This comes first, because complete may refuse a guest that is in the middle of the equal task.
	if equal := s.Operations.FindRepeated(goal, string(encoded)); equal != nil {
		return s.respond(*equal, equal.Running(), options)
	}
	if complete != nil {
		if err := complete(goal, p); err != nil {
			return published.Task{}, faultOf(err)
		}
	}
	request := engine.Request{Goal: goal, AuditInfo: ft.AuditInfo{By: p.run.By, Reason: options.Reason}, Body: string(encoded), Notes: p.notes}
	task, changes, err := s.Operations.Admit(withOptions(ctx, options), request)
	if err != nil {
		return published.Task{}, faultOf(err)
	}
	return s.respond(task, changes, options)
}

// respond returns the response to a request for a change. The task has no ID if it was not stored.
func (s *Service) respond(task ledger.Task, changes bool, options published.ChangeOptions) (published.Task, error) {
	switch {
	case task.Error != nil:
		return published.Task{}, faultOf(s.Operations.StatusOf(task).Error)
	case task.ID != "" && !options.DryRun:
		return s.publish(task), nil
	}
	response := finishedTask(task.Action, task.Text, changes, options)
	response.Guest = task.Guest
	if changes {
		response.Notes = task.Notes
	}
	return response, nil
}

// flagsInAPI says what a caller of the API does instead of using a flag or a command of ftctl.
var flagsInAPI = []struct{ flag, hint string }{
	{"--overcommit", `in the API, set "overcommit" to true`},
	{"--force", `in the API, request a failover with "from" set to the guest's host and "force" set to true`},
	{"--kind mirror", `in the API, set "kind" to "mirror"`},
	{"only ftctl failback", `in the API, set "overwrite" to true`},
	{"--leave-snapshots", `in the API, set "leave_snapshots" to true`},
	{"--no-undo", `in the API, set "no_undo" to true`},
}

// faultOf converts an error, which must not be nil, into the API's error object.
func faultOf(err error) *ft.Fault {
	fault := operation.FaultOf(err)
	fault.Text = text.Line(text.Unchained(fault.Text))
	advice := fault.Text + fault.Hint
	for _, f := range flagsInAPI {
		if strings.Contains(advice, f.flag) && !strings.Contains(advice, "ftctl stop") {
			fault.Hint = strings.TrimPrefix(fault.Hint+"; "+f.hint, "; ")
		}
	}
	return fault
}

func notFound(what string) error {
	return &ft.Fault{Code: ft.FaultInput, Cause: ft.CauseNotFound, Text: what, NotApplied: true}
}

func refused(what, hint string) error {
	return &ft.Fault{Code: ft.FaultRefused, Text: what, Hint: hint, NotApplied: true}
}
