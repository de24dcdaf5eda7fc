package control

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/planner"
)

// Controls are the standing instructions that operators store in the ledger (the replicated cluster state). This file sets and
// ends two of them. A cordon closes a host to new replicas. A drain does the same for a host or a whole fault domain, such as a
// rack, and also moves the existing replicas away.

// activeControls returns the operators' controls for the status, without a pause that has expired. It returns nil if none is set.
func activeControls(s ft.Controls, now time.Time) *ft.Controls {
	if s.Pause != nil && s.Pause.Over(now) {
		s.Pause = nil
	}
	hostControls := len(s.Cordons) + len(s.Drains) + len(s.Forgotten) + len(s.Fenced) + len(s.SwitchOffs)
	if s.Pause == nil && hostControls == 0 && s.Maintenance == nil {
		return nil
	}
	return &s
}

// canonicalTarget resolves an operator's target to the form that the ledger stores: a host's name, or LEVEL=PATH with the full
// path of a fault domain.
func canonicalTarget(s ft.Snapshot, target string) (string, error) {
	hosts, err := planner.Select(s, target)
	if err != nil {
		return "", err
	}
	key, _, isDomain := strings.Cut(target, "=")
	h := s.Hosts[hosts[0]]
	if !isDomain || key == ft.LevelHost.String() {
		return string(h.Name), nil
	}
	for _, level := range ft.Levels() {
		if key == level.String() {
			return key + "=" + string(h.Domain(level)), nil
		}
	}
	return target, nil // The key is a custom label, and Select has found hosts with it.
}

// controlsOf returns the list of drains or cordons that an operation changes, and the adjective that messages use for a target
// on that list.
func controlsOf(s ft.Controls, do ledger.EntryKind) (list []ft.Control, state string) {
	if do == ledger.EntryDrain || do == ledger.EntryUndrain {
		return s.Drains, "draining"
	}
	return s.Cordons, "cordoned"
}

// setControl cordons a host, or starts to drain a host or fault domain.
func (l *Controller) setControl(ctx context.Context, o wire.Operation) (wire.OperationResponse, error) {
	v := l.View()
	target, err := canonicalTarget(v.Snapshot, o.Target)
	if err == nil && o.Do == ledger.EntryCordon && strings.Contains(target, "=") {
		err = fmt.Errorf("%q is not a host: cordon hosts one by one, or drain the fault domain", o.Target)
	}
	if err != nil {
		return wire.OperationResponse{}, lookup.BadInput("%v: %v", o.Do, err)
	}
	list, state := controlsOf(l.Voter.Ledger().Controls, o.Do)
	if i := slices.IndexFunc(list, func(s ft.Control) bool { return s.Target == target }); i >= 0 {
		return wire.OperationResponse{Target: target, Text: fmt.Sprintf("%s is already %s%s", target, state, describeAudit(list[i].AuditInfo))}, nil
	}
	if err := l.Write(ctx, ledger.Entry{Kind: o.Do, Target: target, AuditInfo: auditInfo(o)}); err != nil {
		return wire.OperationResponse{}, loop.WriteFault(err, target+" is "+state)
	}
	return wire.OperationResponse{Changed: true, Target: target, Text: fmt.Sprintf("%s is %s: no replica will be moved to it", target, state)}, nil
}

// describeAudit returns the end of a sentence that says who set a control, when and why.
func describeAudit(s ft.AuditInfo) string {
	description := byWhom(s.By)
	if !s.At.IsZero() {
		description += " since " + ft.ZonedDate(s.At)
	}
	if s.Reason != "" {
		description += ": " + text.Verbatim(s.Reason)
	}
	return description
}

// endControl ends a cordon or a drain. Ending a drain also cancels the plan that is running for it. The leader then makes a new
// plan for the remaining drains.
func (l *Controller) endControl(ctx context.Context, o wire.Operation) (wire.OperationResponse, error) {
	v := l.View()
	list, state := controlsOf(l.Voter.Ledger().Controls, o.Do)
	target, err := findControl(list, v.Snapshot, o.Target)
	if err != nil {
		return wire.OperationResponse{}, lookup.BadInput("%v: %v", o.Do, err)
	}
	resp := wire.OperationResponse{Target: target, Text: fmt.Sprintf("%s is not %s (nothing to do)", target, state)}
	if slices.ContainsFunc(list, func(s ft.Control) bool { return s.Target == target }) {
		if err := l.Write(ctx, ledger.Entry{Kind: o.Do, Target: target, AuditInfo: auditInfo(o)}); err != nil {
			return wire.OperationResponse{}, loop.WriteFault(err, target+" is "+state)
		}
		resp.Changed = true
		resp.Text = fmt.Sprintf("%s is no longer %s", target, state)
	}
	if domain := drainCovering(list, v.Snapshot, target); domain != "" && o.Do == ledger.EntryUndrain {
		resp.Text = fmt.Sprintf("%s is still draining, as part of %s: ftctl drain --abort %s", target, domain, domain)
	}
	if o.Do == ledger.EntryUncordon {
		resp.Note = l.whyStillClosed(ft.HostID(target)).String()
		return resp, nil
	}
	if run := l.Voter.Ledger().Run; run != nil && run.Outcome == ft.RunRunning && slices.Contains(run.Drain, target) {
		if o.Reason == "" {
			o.Reason = "the drain of " + target + " is aborted"
		}
		o.Target = run.Plan.ID
		ended, err := l.cancel(ctx, o, target)
		if err != nil {
			return resp, err
		}
		resp.Changed = resp.Changed || ended.Changed
		resp.Note = ended.Text + "\n" + ended.Note
		if committed := l.Voter.Ledger(); len(committed.Controls.Drains) > 0 && !committed.Run.HoldsDrains(committed.Controls) {
			resp.Note += "\nthe other drains continue with a new plan"
		}
	}
	if drainCovering(list, v.Snapshot, target) == "" {
		resp.Note = strings.TrimSpace(resp.Note + "\n" + l.failbackAdvice(&v, target))
	}
	return resp, nil
}

// drainCovering returns the target of a drain that covers the fault domain of a host. It returns an empty string if there is none.
func drainCovering(drains []ft.Control, s ft.Snapshot, host string) string {
	for _, h := range s.Hosts {
		for _, d := range drains {
			if string(h.Name) == host && d.Target != host && (ft.Controls{Drains: []ft.Control{d}}).Draining(h.Name, h.Labels) {
				return d.Target
			}
		}
	}
	return ""
}

// whyStillClosed returns why a host accepts no guests according to its own report, whatever the ledger says. It returns no
// reason if the host does accept them.
func (l *Controller) whyStillClosed(h ft.HostID) ft.Reason {
	switch r := l.ReportOf(h); {
	case r.IsWitness():
		return reasons.ClosedAsWitness.With(h)
	case r.ShutsDown:
		return reasons.ClosedForShutdown.With(h)
	case r.Cordoned:
		return reasons.ClosedByConfiguration.With(h)
	}
	return ft.Reason{}
}

// findControl returns the stored target of the cordon or drain that an operator means, even if its host is gone or the labels
// have changed. It tries the exact text first, then the current labels, and finally the last element of a fault domain's path.
func findControl(list []ft.Control, s ft.Snapshot, target string) (string, error) {
	if slices.ContainsFunc(list, func(o ft.Control) bool { return o.Target == target }) {
		return target, nil
	}
	canonical, err := canonicalTarget(s, target)
	if err == nil {
		return canonical, nil
	}
	level, name, isDomain := strings.Cut(target, "=")
	if !isDomain {
		return "", err
	}
	for _, o := range list {
		storedLevel, path, ok := strings.Cut(o.Target, "=")
		lastElement := path[strings.LastIndexByte(path, '/')+1:]
		if ok && storedLevel == level && lastElement == name {
			return o.Target, nil
		}
	}
	return "", err
}
