package operation

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

const (
	// remarksMax is the number of remarks that the leader keeps for one operation.
	remarksMax = 10000
	// viewsInARowMax is the number of consecutive views of a run that the leader keeps. A later view supersedes an earlier one.
	viewsInARowMax = 16
)

// remarks is the Reporter of an operation on the leader. It keeps what is reported for the clients that watch the operation. The
// operator has already confirmed the operation, so it confirms everything.
type remarks struct {
	// onResult is called with the result of each step. It must be set before the run begins.
	onResult func(line string)
	known    []string // known has the lines that the client has got with its request.

	mu      sync.Mutex
	all     []numberedRemark
	last    int // last is the number of the latest remark. The first one has the number 1.
	line    string
	changes int
	added   chan struct{} // added is closed and replaced for each new remark.
}

type numberedRemark struct {
	wire.Remark
	number int
}

func newRemarks(known []string) *remarks { return &remarks{known: known, added: make(chan struct{})} }

func (r *remarks) add(remark wire.Remark) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if remark.Text != "" && remark.Kind != wire.RemarkDetached && !slices.Contains(r.known, remark.Text) {
		r.line = remark.Text
	}
	remark.Changes = r.changes
	r.last++
	r.all = append(r.all, numberedRemark{remark, r.last})
	isNoView := func(n numberedRemark) bool { return n.Kind != wire.RemarkProgress || n.View == nil }
	if oldest := len(r.all) - viewsInARowMax - 1; oldest >= 0 && !slices.ContainsFunc(r.all[oldest:], isNoView) {
		r.all = slices.Delete(r.all, oldest, oldest+1)
	}
	r.all = r.all[max(0, len(r.all)-remarksMax):]
	close(r.added)
	r.added = make(chan struct{})
}

// await returns the remarks that follow the one with a number, and the number of the last one. If there are none, it waits for the
// next remark until ctx ends.
func (r *remarks) await(ctx context.Context, after int) (later []wire.Remark, last int) {
	r.mu.Lock()
	added, mustWait := r.added, r.last <= after
	r.mu.Unlock()
	if mustWait {
		select {
		case <-added:
		case <-ctx.Done():
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.all {
		if n.number > after {
			later = append(later, n.Remark)
		}
	}
	return later, r.last
}

func (r *remarks) latestLine() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.line
}

func (r *remarks) noteChange() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changes++
}

// sayOnce adds a line, unless it is the latest one already.
func (r *remarks) sayOnce(line string) {
	if r.latestLine() != line {
		r.Say("%s", line)
	}
}

func (r *remarks) Say(format string, args ...any) {
	r.add(wire.Remark{Kind: wire.RemarkSay, Text: fmt.Sprintf(format, args...)})
}

func (r *remarks) Warn(format string, args ...any) {
	r.add(wire.Remark{Kind: wire.RemarkWarn, Text: fmt.Sprintf(format, args...)})
}

func (r *remarks) Failure(err error) {
	r.add(wire.Remark{Kind: wire.RemarkFailure, Failure: failureOf(err)})
}

func (r *remarks) ShowPlan(plan ft.Plan, hosts []ft.HostStatus, pause *ft.Pause) {
	r.add(wire.Remark{Kind: wire.RemarkPlan, Plan: &plan, Hosts: hosts, Pause: pause})
}

func (r *remarks) ShowEstimate(_ context.Context, plan ft.Plan, last ft.Run) {
	remark := wire.Remark{Kind: wire.RemarkEstimate, Plan: &plan}
	if last.Plan.ID != "" {
		remark.View = &wire.RunView{Run: last}
	}
	r.add(remark)
}

func (r *remarks) ConfirmPlan(_ context.Context, plan ft.Plan) error {
	r.add(wire.Remark{Kind: wire.RemarkConfirm, Plan: &plan})
	return nil
}

func (r *remarks) Progress() Progress { return r }

func (r *remarks) Show(v wire.RunView) error {
	r.add(wire.Remark{Kind: wire.RemarkProgress, View: &v})
	return nil
}

func (r *remarks) Close() error {
	r.add(wire.Remark{Kind: wire.RemarkProgress})
	return nil
}

func (r *remarks) Detached(_ context.Context, plan string) error {
	r.add(wire.Remark{Kind: wire.RemarkDetached, Text: plan})
	return nil
}

func (r *remarks) ShowDrains(context.Context) { r.add(wire.Remark{Kind: wire.RemarkDrains}) }

func (r *remarks) RunPrograms(context.Context) error {
	r.add(wire.Remark{Kind: wire.RemarkPrograms})
	return nil
}

func (r *remarks) Result(v any, line string) error {
	r.add(wire.Remark{Kind: wire.RemarkResult, Value: json.RawMessage(toJSON(v)), Text: line})
	if line != "" {
		r.onResult(line)
	}
	return nil
}

// replay passes the remarks of an operation to the Reporter of a client.
type replay struct {
	to       Reporter
	progress Progress // progress is nil unless a run is being displayed.
}

func (r *replay) show(ctx context.Context, remark wire.Remark) error {
	switch remark.Kind {
	case wire.RemarkSay:
		r.to.Say("%s", remark.Text)
	case wire.RemarkWarn:
		r.to.Warn("%s", remark.Text)
	case wire.RemarkFailure:
		r.to.Failure(remark.Failure)
	case wire.RemarkPlan:
		r.to.ShowPlan(*remark.Plan, remark.Hosts, remark.Pause)
	case wire.RemarkEstimate:
		r.to.ShowEstimate(ctx, *remark.Plan, cmp.Or(remark.View, &wire.RunView{}).Run)
	case wire.RemarkConfirm:
		return r.to.ConfirmPlan(ctx, *remark.Plan)
	case wire.RemarkProgress:
		return r.showProgress(remark.View)
	case wire.RemarkDetached:
		return r.to.Detached(ctx, remark.Text)
	case wire.RemarkDrains:
		r.to.ShowDrains(ctx)
	case wire.RemarkPrograms:
		return r.to.RunPrograms(ctx)
	case wire.RemarkResult:
		return r.to.Result(remark.Value, remark.Text)
	case wire.RemarkEnd:
	}
	return nil
}

// showProgress displays a view of a run. A nil view ends the display.
func (r *replay) showProgress(view *wire.RunView) (err error) {
	switch {
	case view == nil && r.progress != nil:
		err = r.progress.Close()
		r.progress = nil
	case view != nil:
		if r.progress == nil {
			r.progress = r.to.Progress()
		}
		err = r.progress.Show(*view)
	}
	return err
}
