package control

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// missingPair returns the pair of the guest with a UUID if only its replicas are left, or "".
func missingPair(v *ft.View, uuid string) string {
	if i := slices.IndexFunc(v.Deleted, func(g ft.DeletedGuest) bool { return g.UUID == uuid }); i >= 0 {
		return v.Deleted[i].Pair
	}
	if i := slices.IndexFunc(v.Protected, func(c ft.PairView) bool { return c.UUID == uuid && c.DeletedOn != "" }); i >= 0 {
		return v.Protected[i].Pair
	}
	return ""
}

// lastCopy refuses to end the pair of a guest that is missing. Only a request that names the guest's
// UUID removes its replicas, so that no script does that by accident.
func lastCopy(v *ft.View, pair string) error {
	c, name := v.ProtectedPair(pair), v.Snapshot.Called(pair)
	if g := v.DeletedPair(pair); g != nil && len(g.Replicas) > 0 {
		c, name = &ft.PairView{UUID: g.UUID, DeletedOn: g.Host}, g.Name
	}
	if c == nil || c.DeletedOn == "" {
		return nil
	}
	return &ft.Fault{
		Code: ft.FaultInput, Text: fmt.Sprintf("%s is no longer defined on %s, so its replica may be its last copy", name, c.DeletedOn),
		Hint: fmt.Sprintf("ftctl failover %s --force starts it from there; ftctl unprotect %s removes the replica", text.Shell(name), text.Shell(c.UUID)),
	}
}

// removeReplicas removes the replicas of a missing guest, or only that on one host. Its record goes with the last one.
func (l *Controller) removeReplicas(ctx context.Context, v *ft.View, pair, uuid string, only ft.HostID) error {
	if w := l.record(pair); w.Failing() {
		return &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s is being started on %s", v.Snapshot.Called(pair), w.Failover.To)}
	}
	removals := leader.Removals(new(l.Voter.Ledger()), v, uuid)
	removals = slices.DeleteFunc(removals, func(h leader.HalfRequest) bool { return only != "" && h.At != only })
	for _, h := range removals {
		if isAway(v, h.At) {
			what := fmt.Sprintf("nothing was removed, because %s has a replica and does not answer", h.At)
			return &ft.Fault{Code: ft.FaultUnavailable, Text: what, Hint: "try again when that host is back", NotApplied: true}
		}
	}
	if err := l.remove(ctx, removals...); err != nil {
		return err
	}
	if !leader.Vanished(new(l.View()), pair) {
		return nil
	}
	return l.Write(ctx, ledger.Entry{Kind: ledger.EntryForget, Target: pair})
}

// inTheWay returns the deleted namesake whose replica must go so that a new guest gets one, and the host of that replica; "": none must,
// or that would not help. to is as for noPlace.
func inTheWay(v *ft.View, guest ft.Pair, to ft.HostID) (oldest ft.DeletedGuest, at ft.HostID) {
	taken := leader.NamesakeHosts(v, guest.Called())
	fitsWithout := func(uuid string, replica ft.HostID) bool {
		then := *v
		then.Snapshot.Hosts = slices.Clone(v.Snapshot.Hosts)
		for i := range then.Snapshot.Hosts {
			if h := &then.Snapshot.Hosts[i]; h.Name == replica {
				h.Free = h.Free.Add(v.Host(replica).Guest(uuid).Demand).Clamp(h.Capacity)
			} else if slices.Contains(taken, h.Name) {
				h.Cordoned = true
			}
		}
		return hasPlace(&then, guest, to) == nil
	}
	if len(taken) == 0 || fitsWithout("", "") {
		return oldest, ""
	}
	for _, g := range v.Deleted {
		for _, h := range g.Replicas {
			if g.Name == guest.Called() && (at == "" || g.At.Before(oldest.At)) && fitsWithout(g.UUID, h) {
				oldest, at = g, h
			}
		}
	}
	return oldest, at
}
