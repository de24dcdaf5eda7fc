package protect

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/notes"
	"ftagent/internal/operation/replicas"
)

// Survey finds the guests that ftctl protect --all protects. Call Find first, and then Goal.
type Survey struct {
	Leader Leader
	Status *overview.Status
	Log    operation.Log
	// Request is the template for each guest's request, without the guest's name and host.
	Request wire.ProtectRequest
	// Replicas is the number of replicas that each guest should have, including guests that are already protected. 0 keeps the
	// current number.
	Replicas int
	// Stopped includes the guests that are shut off.
	Stopped bool
	// ShowCheckProgress displays the progress of the checks. It is called with the number of guests to check. The function that it
	// returns is called after each response, from any goroutine, and finally once with end set.
	ShowCheckProgress func(of int) func(end bool)
	// All holds the state of each guest. After Find it says what can be done.
	All wire.ProtectAll

	checks map[string]wire.Protecting // checks has the leader's answer about each guest, by the guest's name.
}

// Find finds out which guests can be protected, and where their replicas would go. target is a host or fault domain, or empty for the
// whole cluster. If hosts refuse some guests, Find plans again without those guests, so that they do not use up capacity that others need.
func (v *Survey) Find(ctx context.Context, target string) (err error) {
	request := wire.ProtectAllRequest{Target: target, Stopped: v.Stopped, Kind: v.Request.Kind, Separation: v.Request.Separation, SeparateBy: v.Request.SeparateBy}
	request.AllowedHosts = v.Request.Hosts.AllowedHosts()
	v.checks = map[string]wire.Protecting{}
	refused := map[string]wire.Protectable{}
	// Repeat until a survey finds no more guests that their hosts refuse.
	for excludedBefore := -1; excludedBefore < len(request.Without); {
		excludedBefore = len(request.Without)
		if v.All, err = v.Leader.ProtectAll(ctx, request); err != nil {
			return err
		}
		var todo []*wire.Protectable
		for i := range v.All.Guests {
			g := &v.All.Guests[i]
			if earlier, isRefused := refused[g.Guest]; isRefused && g.State == wire.Ineligible { // Keep the host's reason.
				g.Why = earlier.Why
				g.Common = earlier.Common
				g.Own = earlier.Own
				g.Remedy = earlier.Remedy
			}
			if _, isChecked := v.checks[g.Guest]; !isChecked && g.State == wire.Eligible {
				todo = append(todo, g)
			}
		}
		v.checkWithHosts(ctx, todo)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		for _, g := range todo {
			if g.State == wire.Ineligible {
				refused[g.Guest] = *g
				request.Without = append(request.Without, g.Guest)
			}
		}
	}
	v.showNotes()
	for _, g := range v.Guests(wire.Eligible) {
		if g.Paired {
			notes.NewReplica(v.Log, *v.Status, g.Guest, g.To)
		}
	}
	if slices.ContainsFunc(v.Status.Pairs, func(pair overview.PairStatus) bool { return v.needsCountChange(&pair) }) {
		return v.addCountChanges(ctx, target)
	}
	return nil
}

// CheckListed checks the guests that the caller has put into All with their hosts, and marks those that cannot be protected.
func (v *Survey) CheckListed(ctx context.Context) {
	v.checks = map[string]wire.Protecting{}
	v.checkWithHosts(ctx, v.Guests(wire.Eligible))
	v.showNotes()
}

// showNotes shows each distinct note once, together with all guests that it applies to.
func (v *Survey) showNotes() {
	eligible := v.Guests(wire.Eligible)
	shared := notes.Shared{All: len(eligible)}
	for _, g := range eligible {
		shared.Add(g.Guest, v.checks[g.Guest].Notes)
	}
	shared.Show(v.Log.Note)
}

// checkWithHosts asks each guest's host whether the guest can be protected without a restart. If not, it marks the guest as
// ineligible, with the reason.
func (v *Survey) checkWithHosts(ctx context.Context, guests []*wire.Protectable) {
	answered := v.ShowCheckProgress(len(guests))
	defer answered(true)
	answers, errs := make([]wire.Protecting, len(guests)), make([]error, len(guests))
	operation.InParallel(len(guests), func(i int) {
		request := v.requestFor(guests[i])
		request.Check = true
		answers[i], errs[i] = v.Leader.Protect(ctx, request)
		answered(false)
	})
	for i, g := range guests {
		v.checks[g.Guest] = answers[i]
		switch answer := answers[i]; {
		case errs[i] != nil:
			g.Why, g.Remedy = reasonOf(errs[i])
		case v.Replicas > 1 && !g.Kind.Has(ft.DiskReplica):
			g.Why = replicas.OnlyMirrors
		case answer.Restart:
			g.Why = "it needs a new QEMU process: " + answer.Why
			g.Remedy = text.Command("ftctl protect {} --restart", g.Guest)
			if answer.Migrate != "" {
				g.Remedy = text.Command("ftctl protect {} --migrate "+string(answer.Migrate), g.Guest)
			}
		default:
			continue
		}
		g.State = wire.Ineligible
		g.To = ""
		g.ToDomain = ""
	}
}

func (v *Survey) requestFor(g *wire.Protectable) wire.ProtectRequest {
	r := v.Request
	r.Guest = g.Guest
	r.Host = g.Host
	r.Kind = g.Kind
	return r
}

// reasonOf splits an error into the reason and what to do about it.
func reasonOf(err error) (why, remedy string) {
	if f, ok := errors.AsType[*ft.Fault](err); ok {
		return f.Text, f.Hint
	}
	return err.Error(), ""
}

// addCountChanges adds to All the protected guests in target whose number of replicas has to change.
func (v *Survey) addCountChanges(ctx context.Context, target string) error {
	snapshot, err := v.Leader.Snapshot(ctx)
	var hosts []ft.HostID
	if err == nil && target != "" {
		hosts, err = operation.SelectHosts(snapshot, "", target)
	}
	if err != nil {
		return err
	}
	byName := v.Status.PairsByName()
	listed := map[ft.Instance]bool{}
	for _, g := range v.All.Guests {
		listed[ft.Instance{Domain: g.Guest, Host: g.Host}] = true
	}
	for i := range snapshot.Pairs {
		pair := &snapshot.Pairs[i]
		status := byName[pair.Name]
		if !v.needsCountChange(status) {
			continue
		}
		primary := status.Primary
		outsideTarget := target != "" && !operation.IsOn(primary, hosts)
		if outsideTarget || listed[ft.Instance{Domain: primary.Domain, Host: primary.Host}] {
			continue
		}
		g := wire.Protectable{Guest: primary.Domain, Host: primary.Host, Domain: primary.FaultDomain, Kind: status.Mechanism, MemoryMiB: pair.GuestMiB(), Paired: true}
		if set := summary.SetOf(status); cmp.Or(v.Replicas, set.Wanted) > len(set.All) {
			g.DiskGiB = pair.CopyGiB
		}
		v.All.Guests = append(v.All.Guests, g)
	}
	return nil
}

// needsCountChange reports whether a pair is a running mirrored guest whose number of replicas differs from the desired one. pair may
// be nil.
func (v *Survey) needsCountChange(pair *overview.PairStatus) bool {
	if pair == nil || !pair.Mechanism.Has(ft.DiskReplica) {
		return false
	}
	return pair.Primary != nil && len(pair.Secondaries) > 0 && replicas.NeedsCountChange(pair, v.Replicas)
}

// Guests returns the guests that are in the given state. They are sorted largest first, so that the guests of one batch have
// similar sizes.
func (v *Survey) Guests(state wire.Eligibility) (out []*wire.Protectable) {
	for i := range v.All.Guests {
		if v.All.Guests[i].State == state {
			out = append(out, &v.All.Guests[i])
		}
	}
	slices.SortStableFunc(out, func(a, b *wire.Protectable) int { return cmp.Compare(replicas.SyncMiB(b), replicas.SyncMiB(a)) })
	return out
}

// Goal returns the goal of protecting the eligible guests. Its guests are in the order of Guests.
func (v *Survey) Goal() *Many {
	goal := &Many{Survey: v.All, Replicas: v.Replicas}
	goal.Survey.Guests = nil
	reported := v.reported()
	for _, g := range v.Guests(wire.Eligible) {
		goal.Guests = append(goal.Guests, cmp.Or(reported[ft.Instance{Domain: g.Guest, Host: g.Host}], operation.Guest{Name: g.Guest}))
		goal.Survey.Guests = append(goal.Survey.Guests, *g)
		goal.Requests = append(goal.Requests, v.requestFor(g))
	}
	return goal
}

// reported returns the guests of the status by their names and hosts.
func (v *Survey) reported() map[ft.Instance]operation.Guest {
	all := map[ft.Instance]operation.Guest{}
	for i := range v.Status.Guests {
		g := &v.Status.Guests[i]
		all[ft.Instance{Domain: g.Name, Host: g.Host}] = operation.Guest{UUID: g.UUID, Name: g.Name, Pair: g.Pair}
	}
	return all
}

// OnLocalNetworks names the eligible guests whose clients would lose them in a failover. It returns nil if the request already says
// whether they have clients.
func (v *Survey) OnLocalNetworks() (names []string) {
	for _, g := range v.Guests(wire.Eligible) {
		if len(v.checks[g.Guest].LocalNetworks) > 0 && v.Request.Hosts.NoClients == nil {
			names = append(names, g.Guest)
		}
	}
	return names
}

// StateNoClients adds to the survey's goal that no client needs the addresses of the guests that OnLocalNetworks returns.
func (v *Survey) StateNoClients(goal *Many) {
	for i := range goal.Requests {
		if request := &goal.Requests[i]; len(v.checks[request.Guest].LocalNetworks) > 0 {
			request.Hosts.NoClients = new(true)
		}
	}
}

// Volume returns the total MiB of one replica for each eligible guest. serial is the part that determines the duration: the sum of the
// largest guest of each batch. further has the copies of the second and third replicas.
func (v *Survey) Volume() (total, serial int64, further []ft.Work) {
	reported, pairs := v.reported(), replicas.PairsIn(v.Status)
	for todo := v.Guests(wire.Eligible); len(todo) > 0; {
		var batch []*wire.Protectable
		batch, todo = nextBatch(todo, v.All.Limits)
		serial += replicas.SyncMiB(batch[0]) // The first guest is the largest.
		for _, g := range batch {
			total += replicas.SyncMiB(g)
			if g.Kind.Has(ft.DiskReplica) {
				pair := pairs.Of(reported[ft.Instance{Domain: g.Guest, Host: g.Host}])
				further = append(further, replicas.CopiesOfGuest(g, replicas.Missing(v.Status, pair, v.Replicas)-1)...)
			}
		}
	}
	return total, serial, further
}

// nextBatch splits todo into the guests that can be synced concurrently within the migration limits, and the rest.
func nextBatch(todo []*wire.Protectable, l ft.Limits) (batch, rest []*wire.Protectable) {
	outgoing := map[ft.HostID]int{}
	incoming := map[ft.HostID]int{}
	for i, g := range todo {
		if len(batch) > 0 && len(batch) >= l.Cluster {
			return batch, append(rest, todo[i:]...)
		}
		if len(batch) > 0 && (outgoing[g.Host] >= l.HostOut || incoming[g.To] >= l.HostIn) {
			rest = append(rest, g)
			continue
		}
		outgoing[g.Host]++
		incoming[g.To]++
		batch = append(batch, g)
	}
	return batch, rest
}
