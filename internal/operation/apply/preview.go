package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/desired"
	"ftagent/internal/operation/notes"
	"ftagent/internal/operation/protect"
	"ftagent/internal/operation/replicas"
)

// Before a file is confirmed, each of its requests is sent as a dry run, so that a mistake at the end of the file is found before the
// beginning has been applied. The admission then only checks that the differences are the same.

// Preview is what ftctl shows about a file.
type Preview struct {
	// Applied has the changes, the warnings and the skipped lines. In a dry run, it also has the lines that would fail.
	desired.Applied
	// Notes are the side effects of the changes, such as the replicas and old copies that they delete. They follow the changes.
	Notes []wire.Remark
	// Copied is the number of guests whose replicas are requested. Copies has those replicas, in a dry run.
	Copied int
	Copies []ft.Work
}

// preview completes the goal's Preview. It returns an error if the leader would refuse one of the lines.
func (w *work) preview(ctx context.Context, s *operation.State) error {
	if err := operation.ErrorIfPaused(operation.PauseOf(s.Status)); err != nil && w.protectsNewGuests() {
		return err
	}
	guestNotes, err := w.check(ctx, s)
	if err != nil {
		return err
	}
	pairs := replicas.PairsIn(&s.Status)
	w.goal.Preview.Copied = len(w.requestingSteps())
	w.noteSideEffects(ctx, s, pairs, guestNotes)
	if s.IsDryRun {
		w.predictFailures(ctx, s, pairs)
		w.predictCopies(ctx, s, pairs)
	}
	return nil
}

func (w *work) warn(format string, args ...any) {
	w.goal.Preview.Warnings = append(w.goal.Preview.Warnings, fmt.Sprintf(format, args...))
}

const needsHelp = "line %d fails unless the other changes help; %s"

// check sends all requests as dry runs, and returns the notes about each guest whose protection begins, by UUID.
func (w *work) check(ctx context.Context, s *operation.State) (guestNotes map[string][]string, _ error) {
	guestChecks, err := w.protectedGuestChecks(ctx, s)
	if err != nil {
		return nil, err
	}
	rules := w.ruleRequests(s, slices.Concat(w.Exemptions, w.RemovedRules, w.SetRules))
	checks := slices.Concat(w.settingRequests(s), rules, w.replicaChecks(), guestChecks, w.groupAndPairRequests())
	remarks, errs := make([][]string, len(checks)), make([]error, len(checks))
	operation.InParallel(len(checks), func(i int) { remarks[i], errs[i] = checks[i].send(api.DryRun(ctx)) })
	guestNotes = map[string][]string{}
	changesPlacement := w.changesPlacement()
	var problems desired.Problems
	for i, c := range checks {
		guestNotes[c.guest.UUID] = append(guestNotes[c.guest.UUID], remarks[i]...)
		if errs[i] == nil {
			continue
		}
		switch problem, isAboutLine := problemOf(c.line, errs[i]); {
		case !isAboutLine:
			return nil, errs[i]
		case c.mayBeHelped, problem.IsRefusal && c.placesReplica && changesPlacement:
			w.warn(needsHelp, c.line, problem.Text)
		default:
			problems = append(problems, problem)
		}
	}
	if len(problems) > 0 {
		return nil, Invalid(w.goal.Name, problems.Sorted())
	}
	w.goal.Preview.Warnings = append(w.goal.Preview.Warnings, guestNotes[""]...)
	return guestNotes, nil
}

// changesPlacement reports whether the work changes the placement policy or frees capacity. A dry run then cannot tell whether a new
// replica will find a host.
func (w *work) changesPlacement() bool {
	freesCapacity := len(w.Unprotected) > 0 || slices.ContainsFunc(w.Guests, desired.GuestStep.RemovesReplicas)
	return freesCapacity || w.changesPolicy()
}

func (w *work) changesPolicy() bool { return w.changesSetting("policy.") }

func (w *work) changesSetting(prefix string) bool {
	return slices.ContainsFunc(w.Changes, func(c desired.Change) bool { return c.Type == "setting" && strings.HasPrefix(c.Name, prefix) })
}

// warnOfUnlistedMatches names the guests that a rule will protect although the file does not mention them.
func (w *work) warnOfUnlistedMatches(preview wire.RuleChanged) []string {
	if len(preview.Guests) == 0 {
		return nil
	}
	isListed := map[string]bool{}
	for _, c := range w.Changes {
		isListed[c.Name] = isListed[c.Name] || c.Type != "rule"
	}
	var names []string
	for _, g := range preview.Guests {
		if !isListed[g.Guest] && !w.ExemptPatterns.Matches(g.Guest) {
			names = append(names, g.Guest)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%v also matches %s, which the file does not list", preview.Rule, phrase.SomeOf(names))}
}

// protectedGuestChecks returns the checks for changingProtectedGuests. It sends the dry run of the request in bulk itself.
func (w *work) protectedGuestChecks(ctx context.Context, s *operation.State) ([]request, error) {
	steps := protectedSteps(w.Plan)
	for i := range steps {
		steps[i].Hosts = checkedHosts(steps[i])
		steps[i].Start.After = nil // Compare has validated these guests, which may not be protected yet.
	}
	changes := w.changesFor(s, steps)
	results, err := w.sendInBulk(api.DryRun(ctx), s, changes.bulk)
	all, changesPolicy := changes.metadata, w.changesPolicy()
	for i, result := range results {
		send := func(context.Context) ([]string, error) { return nil, errorOf(result) }
		all = append(all, request{line: changes.bulk[i].line, placesReplica: changesPolicy, send: send})
	}
	return all, err
}

// replicaChecks returns the checks of the requests that begin or end a protection, or change a number of replicas.
func (w *work) replicaChecks() (all []request) {
	for _, step := range w.Unprotected {
		all = append(all, request{line: step.Entry.Line, send: func(ctx context.Context) ([]string, error) {
			_, err := w.leader.Unprotect(ctx, wire.UnprotectRequest{Pair: step.Current.Pair})
			return nil, err
		}})
	}
	for _, step := range w.requestingSteps() {
		if !step.Current.IsProtected() {
			send := func(ctx context.Context) ([]string, error) { return w.checkProtection(ctx, step) }
			all = append(all, request{line: step.Entry.Line, guest: w.refOf(step), placesReplica: true, send: send})
			continue
		}
		all = append(all, request{line: cmp.Or(step.Entry.Replicas.Line, step.Entry.Line), send: func(ctx context.Context) ([]string, error) {
			_, err := w.leader.WantReplicas(ctx, wire.WantReplicas{Specs: []ft.ReplicaSpec{replicaSpec(step)}})
			if operation.IsPermanent(err) {
				return nil, err
			}
			return nil, nil // The response to a successful dry run is not a list of requests, so it causes an error too.
		}})
	}
	return all
}

// checkedHosts returns the hosts of a step for a dry run. The leader validates no inherited values, so the preferred host is then
// omitted. Compare has already validated the preferred host.
func checkedHosts(step desired.GuestStep) ft.HostsSpec {
	if step.Hosts.Inherited {
		step.Hosts.Preferred = nil
		step.Hosts.Inherited = false
	}
	return step.Hosts
}

func checkedRequest(step desired.GuestStep) wire.ProtectRequest {
	request := protectRequest(step)
	request.Hosts = checkedHosts(step)
	return request
}

// checkProtection checks that a guest can be protected without a restart, and returns the side effects of protecting it.
func (w *work) checkProtection(ctx context.Context, step desired.GuestStep) ([]string, error) {
	request := checkedRequest(step)
	if _, err := w.leader.Protect(ctx, request); err != nil {
		return nil, err
	}
	request.Check = true // Only such a request has a meaningful response.
	resp, err := w.leader.Protect(ctx, request)
	if err == nil && resp.Restart {
		err = replicas.NeedsNewProcess(request.Guest, resp)
	}
	return resp.Notes, err
}

func (w *work) noteSideEffects(ctx context.Context, s *operation.State, pairs replicas.Pairs, guestNotes map[string][]string) {
	log := operation.Log(func(remark wire.Remark) { w.goal.Preview.Notes = append(w.goal.Preview.Notes, remark) })
	var removed []overview.PairStatus
	for _, step := range w.Unprotected {
		removed = append(removed, *pairOf(pairs, step))
	}
	notes.Restarts(log, removed...)
	protect.NoteRemovals(ctx, w.leader, log, &s.Status, removed...)
	var shared notes.Shared
	for _, step := range w.Guests {
		shared.Add(step.Current.Name, guestNotes[step.Current.UUID])
		if note := replicas.TooFewHosts(s.Status, step.Entry.Replicas.Value); note != "" && step.RequestsReplicas {
			shared.Add(step.Current.Name, []string{note})
		}
	}
	shared.Show(log.Note)
	for _, step := range w.requestingSteps() {
		if step.RemovesReplicas() {
			replicas.NoteShrinking(log, pairOf(pairs, step))
		} else {
			notes.KeptCopies(log, s.Status, step.Current.Name, "")
		}
	}
}

// predictFailures lists the lines that would fail because no host can take a guest's second or third replica. If the run may succeed
// nevertheless, it adds a warning instead. Each guest is checked separately.
func (w *work) predictFailures(ctx context.Context, s *operation.State, pairs replicas.Pairs) {
	steps := w.requestingSteps()
	if w.changesSetting("protect.replicas") { // The status still has the old default number of replicas.
		steps = slices.DeleteFunc(steps, func(step desired.GuestStep) bool { return !step.Entry.Replicas.IsSet() })
	}
	shortfalls := make([]*wire.ReplicaShortfall, len(steps))
	operation.InParallel(len(steps), func(i int) {
		shortfalls[i] = replicas.Shortfall(ctx, w.leader, &s.Status, pairOf(pairs, steps[i]), checkedRequest(steps[i]), steps[i].Entry.Replicas.Value)
	})
	changesPlacement := w.changesPlacement()
	var failures desired.Problems
	for i, shortfall := range shortfalls {
		if shortfall == nil {
			continue
		}
		entry := steps[i].Entry
		switch text := replicas.DescribeShortfall(entry.Name, shortfall); {
		case changesPlacement:
			w.warn(needsHelp, entry.Line, text)
		case w.goal.Detach: // The run only requests the replicas, so it does not fail.
			w.warn("line %d: %s", entry.Line, text)
		default:
			failures = append(failures, desired.Problem{Line: entry.Line, Text: text, Hint: shortfall.Remedy})
		}
	}
	w.goal.Preview.Failed = failures.Sorted()
}

// predictCopies lists the replicas that a run would create. The list is only informative, so it is incomplete after an error.
func (w *work) predictCopies(ctx context.Context, s *operation.State, pairs replicas.Pairs) {
	steps := w.requestingSteps()
	if len(steps) == 0 {
		return
	}
	snapshot, _ := w.leader.Snapshot(ctx)
	survey, _ := w.leader.ProtectAll(ctx, wire.ProtectAllRequest{Stopped: true})
	planned, surveyed := map[string]*ft.Pair{}, map[ft.Instance]wire.Protectable{}
	for i := range snapshot.Pairs {
		planned[snapshot.Pairs[i].Name] = &snapshot.Pairs[i]
	}
	for _, g := range survey.Guests {
		surveyed[ft.Instance{Domain: g.Guest, Host: g.Host}] = g
	}
	copies := &w.goal.Preview.Copies
	for _, step := range steps {
		count := step.Entry.Replicas.Value
		if pair := pairOf(pairs, step); pair != nil {
			*copies = append(*copies, replicas.CopiesOfPair(planned[pair.Name], replicas.Missing(&s.Status, pair, count))...)
		} else if guest, isSurveyed := surveyed[ft.Instance{Domain: step.Current.Name, Host: step.Current.Host}]; isSurveyed {
			guest.Kind = cmp.Or(step.Kind, guest.Kind)
			*copies = append(*copies, replicas.CopiesOfGuest(&guest, replicas.Wanted(&s.Status, nil, guest.Kind, count))...)
		}
	}
}
