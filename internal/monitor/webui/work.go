package webui

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// operation is an entry in the list of operations, which is that of ftctl operations.
type operation struct {
	wire.OperationStatus
	Offers []offer
	Tasks  []task // Tasks are those of the operation's guest. They provide its progress bars.
}

// task is work in progress that the status shows, such as a plan, a resync or a backup. It need not belong to an operation.
type task struct {
	Subject link
	Text    string
	Percent int // Percent is the progress, or -1 if it is unknown.
	Offers  []offer
	Stopped bool   // Stopped is true if the task makes no progress until a user acts.
	guest   string // guest is the key of the affected guest. It is empty if the task affects several.
}

const (
	tasksShown = 8
	// endedShown is how many ended operations are listed. All others are listed in any case.
	endedShown = 5
)

// showWork fills in the operations and the tasks of a guest, or all of them if g is nil. A task that a running operation accounts for
// is shown only as the progress of that operation.
func (s *site) showWork(ctx context.Context, v *view, g *overview.GuestStatus) {
	list, err := s.source.Operations(ctx)
	if err != nil {
		v.NoOperations = err.Error()
	}
	operations, tasks := slices.Clone(list.Operations), slices.Clone(v.work)
	if g != nil {
		operations = summary.OperationsOn(operations, g)
		tasks = slices.DeleteFunc(tasks, func(t task) bool { return t.guest != keyOf(g, v.sharedNames) })
	}
	running, ended := summary.SplitOperations(operations)
	for _, o := range running {
		row := operation{OperationStatus: o, Offers: v.actions.permitted(v.actions.operationOffers(o))}
		isOwn := func(t task) bool { return o.State != wire.OperationWaiting && t.guest != "" && t.guest == o.Guest }
		row.Tasks = slices.DeleteFunc(slices.Clone(tasks), func(t task) bool { return !isOwn(t) })
		tasks = slices.DeleteFunc(tasks, isOwn)
		v.Running = append(v.Running, row)
	}
	for _, o := range ended[:min(len(ended), endedShown)] {
		v.Ended = append(v.Ended, operation{OperationStatus: o})
	}
	v.MoreEnded = len(ended) - len(v.Ended)
	v.Work = tasks[:min(len(tasks), tasksShown)]
	v.MoreWork = len(tasks) - len(v.Work)
}

// findWork returns all tasks: the running plan, maintenance, restores, and the work on individual guests.
func (v *view) findWork() (all []task) {
	s := &v.S
	if planRuns(s) {
		offers := append(pauseOffers(s), cancelOffer(s))
		all = append(all, task{
			Subject: link{Name: "The running plan", To: "./?tab=placement"}, Percent: 100 * s.Run.Done / max(1, s.Run.Moves),
			Text: fmt.Sprintf("has completed %d of %s", s.Run.Done, phrase.Count(s.Run.Moves, "move")), Offers: v.actions.permitted(offers),
		})
	}
	if s.Controls != nil && !s.Controls.Maintenance.Over() {
		m := s.Controls.Maintenance
		all = append(all, task{Text: m.String(), Percent: 100 * m.Done / max(1, len(m.Batches))})
	}
	for _, r := range s.Restores {
		if r.Stage != ft.RestoreDone {
			all = append(all, v.restoreTask(r))
		}
	}
	if len(s.Rehearsal) > 0 {
		all = append(all, task{Text: "A rehearsal has " + phrase.Rehearsal(s.Rehearsal), Percent: -1})
	}
	pairs := s.PairsByName()
	for i := range s.Guests {
		g := &s.Guests[i]
		for _, t := range tasksOf(g, pairs[g.Pair]) {
			t.Subject = v.Link(g)
			t.guest = keyOf(g, v.sharedNames)
			all = append(all, t)
		}
	}
	return all
}

func (v *view) restoreTask(r ft.RestoreProgress) task {
	g := &overview.GuestStatus{Name: r.Guest, UUID: r.UUID, Host: r.Host} // The guest may not exist in the cluster yet.
	t := task{Subject: v.Link(g), Text: "is being restored; " + phrase.RestoreStage(r), Percent: -1, guest: keyOf(g, v.sharedNames)}
	t.Stopped = isStopped(r)
	t.Offers = v.actions.permitted(restoreOffers(r))
	if r.Halted {
		t.Text = "was not restored, because the restore has stopped (" + r.Error + ")"
	} else if r.LeftBytes > 0 {
		t.Percent = int(100 * float64(r.DoneBytes) / (float64(r.DoneBytes) + float64(r.LeftBytes)))
	}
	return t
}

// isStopped reports whether a restore's host waits for another request.
func isStopped(r ft.RestoreProgress) bool { return r.Halted || r.Stage == ft.RestoreReady }

// tasksOf returns the work in progress on a guest. p may be nil.
func tasksOf(g *overview.GuestStatus, p *overview.PairStatus) (all []task) {
	if g.SwitchingTo != "" {
		all = append(all, task{Text: "is moving to " + string(g.SwitchingTo), Percent: -1})
	}
	if g.Sync != nil {
		all = append(all, task{Text: fmt.Sprintf("is getting a replica, %d %%", g.Sync.Percent), Percent: g.Sync.Percent})
	}
	if p != nil && p.Protection != nil && p.Protection.Verifying.Running() {
		all = append(all, task{Text: "is being verified", Percent: p.Protection.Verifying.Percent()})
	}
	for _, archived := range g.Archived {
		if archived.Pull != nil {
			all = append(all, task{Text: text.Unchained("is getting a restore point; " + summary.PullProgress(archived.Pull)), Percent: -1})
		}
	}
	return all
}

// WorkOf returns the tasks that show the progress of a job. These are the tasks of the job's guests, or all tasks if the job has
// no guest.
func (v *view) WorkOf(j *job) []task {
	hasGuests := j.guest != "" || len(j.Selected) > 0
	own := slices.DeleteFunc(slices.Clone(v.work), func(t task) bool { return hasGuests && !j.concerns(t.guest) })
	return own[:min(len(own), tasksShown)]
}
