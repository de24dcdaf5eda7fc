package agenttest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/planner"
)

// Operate implements api.Operator.
func (a *Agent) Operate(ctx context.Context, o wire.Operation) (wire.OperationResponse, error) {
	a.Lock()
	defer a.Unlock()
	if err := a.receive(ctx, o); err != nil {
		return wire.OperationResponse{}, err
	}
	if err := a.checkOperation(o); err != nil {
		return wire.OperationResponse{}, err
	}
	e := ledger.Entry{Kind: o.Do, Target: o.Target, Abort: o.Abort, Maintenance: o.Maintenance, AuditInfo: auditInfo(o.By, o.Reason)}
	if o.ForS > 0 {
		e.Until = a.now().Add(time.Duration(o.ForS) * time.Second)
	}
	if o.Do == ledger.EntryCancel {
		if !a.isPlanRunning() {
			return wire.OperationResponse{Text: "no plan is running"}, nil
		}
		e.RunName = a.Ledger.Run.Name()
	}
	before := fmt.Sprintf("%+v", a.Ledger.Controls)
	err := a.Write(ctx, e)
	if errors.Is(err, ledger.ErrMaintenance) {
		err = &ft.Refusal{Code: ft.RefusedBusy, Detail: err.Error()}
	}
	if err != nil || api.IsDryRun(ctx) {
		return wire.OperationResponse{Changed: err == nil}, err
	}
	response := wire.OperationResponse{Target: o.Target, Text: strings.TrimSpace(fmt.Sprintf("%v %s", o.Do, o.Target))}
	response.Changed = o.Do == ledger.EntryCancel || fmt.Sprintf("%+v", a.Ledger.Controls) != before
	if !response.Changed {
		response.Text += " (already)"
	}
	return response, nil
}

func (a *Agent) checkOperation(o wire.Operation) (err error) {
	switch {
	case slices.Contains([]ledger.EntryKind{ledger.EntryCordon, ledger.EntryUncordon, ledger.EntryDrain, ledger.EntryUndrain}, o.Do):
		_, err = planner.Select(a.Layout, o.Target)
	case o.Do == ledger.EntryMaintain:
		err = o.Maintenance.Check()
	case o.Do == ledger.EntryCancel && o.Target != "" && a.Ledger.Stored(o.Target) == nil:
		return unknownPlan(o.Target)
	case o.Do == ledger.EntryForgetHost:
		if !slices.ContainsFunc(a.Layout.Hosts, func(h ft.Host) bool { return string(h.Name) == o.Target && h.State == ft.StateDead }) {
			return fault(ft.FaultRefused, "ftctl cordon", "%s is alive: only a host that is dead can be forgotten", o.Target)
		}
	}
	if err != nil {
		return fault(ft.FaultInput, "", "%v: %v", o.Do, err)
	}
	return nil
}

// Leader implements api.Operator.
func (a *Agent) Leader(context.Context) (wire.LeaderInfo, error) {
	a.Lock()
	defer a.Unlock()
	return wire.LeaderInfo{Leadership: ft.Leadership{Leader: a.leader(), Term: term}, Voters: a.VoterHosts}, a.leaderFault()
}

// Transfer implements api.Operator. The default successor is host-c.
func (a *Agent) Transfer(ctx context.Context, r wire.TransferRequest) (wire.LeaderInfo, error) {
	if r.To == "" {
		r.To = "host-c"
	}
	if !slices.Contains(a.VoterHosts, r.To) {
		return wire.LeaderInfo{}, fault(ft.FaultInput, "the voters are host-a, host-c, host-e", "%s does not vote, so it cannot lead", r.To)
	}
	return accept(ctx, a, r, wire.LeaderInfo{Leadership: ft.Leadership{Leader: r.To, Term: term + 1}, Voters: a.VoterHosts})
}

// Voters implements api.Operator. A cluster of three hosts chooses its voters.
func (a *Agent) Voters(context.Context) (wire.Voters, error) {
	a.Lock()
	defer a.Unlock()
	v := wire.Voters{Version: 1, Leader: a.leader(), Term: term, Needed: 2, Settled: true, Auto: len(a.Layout.Hosts) == 3}
	add := func(host ft.HostID, domain ft.Domain) {
		v.Voters = append(v.Voters, wire.Voter{Host: host, Domain: domain, Votes: true, Wanted: true, Leads: host == v.Leader})
	}
	if v.Auto {
		for _, h := range a.Layout.Hosts {
			add(h.Name, h.Domain(ft.LevelRack))
		}
	} else {
		for _, host := range a.VoterHosts {
			add(host, "fd1")
		}
	}
	return v, a.leaderFault()
}

// ChangeVoters implements api.Operator.
func (a *Agent) ChangeVoters(ctx context.Context, c wire.VotersChange) (wire.Voters, error) {
	v, _ := a.Voters(ctx) // accept returns the same error.
	v.Voters = slices.DeleteFunc(v.Voters, func(voter wire.Voter) bool { return slices.Contains(c.Remove, voter.Host) })
	for _, h := range c.Add {
		v.Voters = append(v.Voters, wire.Voter{Host: h, Domain: "fd2", Votes: true, Wanted: true})
	}
	return accept(ctx, a, c, v)
}

// FinishUpgrade implements api.Operator.
func (a *Agent) FinishUpgrade(ctx context.Context, r wire.UpgradeRequest) (wire.OperationResponse, error) {
	response, err := accept(ctx, a, r, wire.OperationResponse{Text: "the upgrade is finished, and the ledger has version 7"})
	response.Changed = err == nil
	return response, err
}

// TestNotify implements api.Operator. It reaches nobody but the pager.
func (*Agent) TestNotify(context.Context, wire.NotifyTest) ([]wire.NotifyResult, error) {
	return []wire.NotifyResult{{Name: "pager"}, {Name: "chat", Error: "404 Not Found"}}, nil
}
