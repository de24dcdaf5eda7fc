package operationtest

import (
	"cmp"
	"context"
	"slices"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// Protections answers the requests that begin and end protections for a Leader. Like the real leader, it adds or deletes one replica of
// each guest in a plan until the guest has its number, even if the request was withdrawn. The Leader's lock guards it.
type Protections struct {
	operation.Cluster
	// Counts has the number of replicas of each guest that has been given one.
	Counts map[string]int
	// Handled counts the calls of Protect, including checks and dry runs.
	Handled int
	// Unfinished is how many further requests a host needs to convert its guest to an ordinary one.
	Unfinished int

	leader     *Leader
	requests   map[string]ft.ReplicaRequest
	lastCancel *ft.Cancel
	runs       uint64
}

// WithProtections makes a leader answer the requests about protections.
func WithProtections(l *Leader) *Protections {
	p := &Protections{leader: l, Counts: map[string]int{}, requests: map[string]ft.ReplicaRequest{}}
	l.Cluster, l.Describe = p, p.describe
	l.Report()
	return p
}

// describe adds the numbers of replicas to a status. The leader's next attempts begin when it has seen the hosts' reports.
func (p *Protections) describe(s *overview.Status) {
	for i := range s.Pairs {
		pair := &s.Pairs[i]
		pair.Protection.Wanted = p.countOf(p.leader.Guest(pair.Name))
		for _, host := range pair.SecondaryHosts() {
			pair.Protection.Replicas = append(pair.Protection.Replicas, ft.ReplicaStatus{Host: host, InSync: true})
		}
	}
	p.attempt()
}

func (p *Protections) countOf(g *Guest) int { return cmp.Or(p.Counts[g.Name], max(1, len(g.Replicas))) }

// closeRequests closes the requests that are met, and those whose plan was cancelled.
func (p *Protections) closeRequests() {
	run := p.leader.plans.run
	isCancelled := run != nil && run.Cancel != p.lastCancel && run.Cancel != nil
	for name, request := range p.requests {
		switch g := p.leader.Guest(name); {
		case !request.Open():
		case isCancelled:
			request.State = ft.RequestWithdrawn
		case len(g.Replicas) == p.countOf(g):
			request.State = ft.RequestMet
		}
		p.requests[name] = request
	}
	if isCancelled {
		p.lastCancel = run.Cancel
	}
}

// attempt begins a plan for the guests that do not have their numbers of replicas, unless one is running.
func (p *Protections) attempt() {
	l := p.leader
	p.closeRequests()
	var moves []ft.Move
	for _, g := range l.Guests {
		isFree := func(h overview.HostStatus) bool { return h.Name != g.Host && !slices.Contains(g.Replicas, h.Name) }
		switch has := len(g.Replicas); {
		case !g.IsProtected, has == 0 && !p.requests[g.Name].Open():
		case has < p.countOf(g):
			moves = append(moves, ft.Move{Pair: g.Name, Kind: ft.KindProtect, To: l.Hosts[slices.IndexFunc(l.Hosts, isFree)].Name})
		case has > p.countOf(g):
			moves = append(moves, ft.Move{Pair: g.Name, From: g.Replicas[has-1]})
		}
	}
	if len(moves) > 0 && !l.IsPlanRunning() {
		l.Execute(l.Store(moves...))
		p.runs++
		l.plans.run.Number = p.runs
	}
}

// Protect implements operation.Cluster.
func (p *Protections) Protect(ctx context.Context, r wire.ProtectRequest) (wire.Protecting, error) {
	p.leader.Lock()
	defer p.leader.Unlock()
	p.Handled++
	g := p.leader.Guest(r.Guest)
	response := wire.Protecting{Pair: g.Name, Kind: ft.MechanismMirror, Host: g.Host}
	if len(g.Replicas) > 0 {
		response.Secondary = &ft.Instance{Domain: g.Name, Host: g.Replicas[0]}
	}
	if !g.IsProtected && !r.Check && !api.IsDryRun(ctx) {
		g.IsProtected = true
		p.leader.Begin("%s is a primary", g.Name)
	}
	return response, nil
}

// WantReplicas implements operation.Cluster.
func (p *Protections) WantReplicas(ctx context.Context, r wire.WantReplicas) (all []wire.ReplicaProgress, _ error) {
	p.leader.Lock()
	defer p.leader.Unlock()
	if api.IsDryRun(ctx) {
		return nil, nil
	}
	p.closeRequests()
	for _, spec := range r.Specs {
		g := p.leader.Guest(spec.Pair)
		if !g.IsProtected {
			return nil, &ft.Fault{Code: ft.FaultInput, Cause: ft.CauseNoPair, Text: "no pair " + spec.Pair}
		}
		record := p.leader.Change
		if spec.Count > p.countOf(g) {
			record = p.leader.Begin
		}
		p.Counts[g.Name] = cmp.Or(spec.Count, p.countOf(g))
		request := ft.ReplicaRequest{ReplicaSpec: spec, State: ft.RequestOpen, AuditInfo: ft.AuditInfo{At: time.Now()}}
		if run := p.leader.plans.run; run != nil {
			request.After = ft.MoveRef{Run: run.Number, Move: len(run.Moves)}
		}
		p.requests[g.Name] = request
		record("%s is to have %d", g.Name, p.Counts[g.Name])
	}
	p.attempt()
	for _, spec := range r.Specs {
		all = append(all, p.progressOf(spec.Pair))
	}
	return all, nil
}

// ReplicaProgress implements operation.Cluster.
func (p *Protections) ReplicaProgress(_ context.Context, q wire.ReplicaQuery) (all []wire.ReplicaProgress, _ error) {
	p.leader.Lock()
	defer p.leader.Unlock()
	p.closeRequests()
	for _, pair := range q.Pairs {
		all = append(all, p.progressOf(pair))
	}
	return all, nil
}

func (p *Protections) progressOf(pair string) wire.ReplicaProgress {
	progress := wire.ReplicaProgress{ReplicaRequest: p.requests[pair]}
	progress.Pair, progress.State = pair, cmp.Or(progress.State, ft.RequestWithdrawn)
	run := p.leader.plans.run
	if i := run.NewReplica(pair); i >= 0 && (!run.Moves[i].Phase.Ended() || run.Ref(i).Follows(progress.After)) {
		progress.Plan, progress.Move = run.Plan.ID, run.Ref(i)
	}
	return progress
}

// UnsetPair implements operation.Cluster.
func (p *Protections) UnsetPair(_ context.Context, name string) error {
	p.leader.Lock()
	defer p.leader.Unlock()
	p.end(name)
	p.leader.Change("the pair of %s is removed", name)
	return nil
}

func (p *Protections) end(name string) {
	g := p.leader.Guest(name)
	g.IsProtected, g.Replicas = false, nil
	delete(p.requests, name)
	delete(p.Counts, name)
}

// Unprotect implements operation.Cluster.
func (p *Protections) Unprotect(ctx context.Context, r wire.UnprotectRequest) (wire.Unprotected, error) {
	p.leader.Lock()
	defer p.leader.Unlock()
	response := wire.Unprotected{Pair: r.Pair, UUID: r.Pair}
	if api.IsDryRun(ctx) {
		return response, nil
	}
	if r.UUID == "" {
		p.end(r.Pair)
		p.leader.Begin("%s is unprotected", r.Pair)
	}
	if p.Unfinished > 0 {
		p.Unfinished--
		response.Unfinished = "it is busy"
	}
	return response, nil
}

// Configuration implements operation.Cluster.
func (p *Protections) Configuration(context.Context) (c wire.Configuration, _ error) {
	p.leader.Lock()
	defer p.leader.Unlock()
	p.closeRequests()
	for _, g := range p.leader.Guests {
		guest := wire.ConfiguredGuest{Name: g.Name, UUID: g.Name, Host: g.Host, Pair: g.Ref().Pair}
		if g.IsProtected {
			guest.Kind, guest.Replicas = ft.MechanismMirror, p.countOf(g)
			guest.Unrequested = len(g.Replicas) == 0 && !p.requests[g.Name].Open()
		}
		c.Guests = append(c.Guests, guest)
	}
	return c, nil
}

// Snapshot implements operation.Cluster. It has only the limit of one copy at a time.
func (*Protections) Snapshot(context.Context) (s ft.Snapshot, _ error) {
	s.Policy.Limits.Cluster = 1
	return s, nil
}
