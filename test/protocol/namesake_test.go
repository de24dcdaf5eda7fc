package protocol

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
)

const sharedName = "web"

var namesakeUUIDs = [2]string{"old", "new"}

// namesakes is the product's ledger, in which two guests on two hosts have the same name. Any entry may come at any time.
type namesakes struct {
	ledger ledger.Ledger
	left   budget

	about    int  // the guest of the last step
	protects bool // that step has begun its protection, and so has taken the name
}

func (n *namesakes) record(guest int) ownership.Guest {
	g, _ := n.ledger.StoredGuest(namesakeUUIDs[guest]) // a guest without a record has no copies
	return g
}

func (n *namesakes) write(entries ...ledger.Entry) bool {
	for _, e := range entries {
		e.Applies = ft.LedgerMinimum
		if n.ledger.Apply(0, e) != nil {
			return false
		}
	}
	n.ledger.Events = nil // states would share its array
	return true
}

func (n *namesakes) protect(g ownership.Guest, host ft.HostID) bool {
	if g.Spec.Protected || g.PrimaryHost != "" && g.PrimaryHost != host {
		return false
	}
	g, err := g.Protect(sharedName, host, ft.PairSettings{}, time.Time{})
	n.protects = true
	return err == nil && spend(&n.left.requests) && n.write(n.ledger.ExportProtect(g)...)
}

func (n *namesakes) unprotect(g ownership.Guest, host ft.HostID) bool {
	if g.PrimaryHost != host {
		return false
	}
	g, err := g.Unprotect(time.Time{})
	return err == nil && n.write(n.ledger.ExportUnprotect(g, nil)...)
}

func (n *namesakes) resync(g ownership.Guest, host ft.HostID) bool {
	seen := ownership.Sighting{Host: host, Role: ft.RoleSecondary, Generation: g.HighestGeneration + 1, InSync: true, Source: g.PrimaryHost, NamedBy: g.PrimaryHost}
	sighted := []ledger.Sighted{{UUID: g.UUID, Sightings: []ownership.Sighting{seen}}}
	return spend(&n.left.resyncs) && n.write(ledger.Entry{Kind: ledger.EntryObserved, Sighted: sighted})
}

func (n *namesakes) goOnAlone(g ownership.Guest, host ft.HostID) bool {
	g.Pair, g.PrimaryHost = sharedName, host
	return n.write(ledger.OutdateAll(g))
}

func (n *namesakes) beginFailover(g ownership.Guest, host ft.HostID) bool {
	f := ft.Failover{Pair: sharedName, UUID: g.UUID, From: g.PrimaryHost, To: host, Generation: g.On(host).Generation, RecordRevision: n.ledger.FailoverRecord(sharedName).Revision}
	return n.write(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f})
}

func (n *namesakes) finishFailover(g ownership.Guest, host ft.HostID) bool {
	f := n.ledger.FailoverRecord(sharedName).Failover
	if f == nil || f.UUID != g.UUID || f.To != host {
		return false
	}
	return n.write(ledger.Entry{Kind: ledger.EntryFailoverResult, Failover: new(f.WithEnd(ft.EndPromoted, ""))})
}

func (n *namesakes) key() string {
	pair := n.ledger.FailoverRecord(sharedName)
	return fmt.Sprintln(n.left, recordKey(n.record(0)), recordKey(n.record(1)), pair.UUID, pair.Host, pair.OutdatedUpTo, pair.FailoverInProgress(), pair.Unprotected)
}

func checkNamesakes(before, after *namesakes) error {
	was, other := before.record(1-after.about), after.record(1-after.about)
	if after.protects && was.PrimaryHost != "" { // the leader gives the name away only if the other guest is gone
		was, _ = was.Abandon(time.Time{})
		was.Spent = other.Spent
	}
	if recordKey(was) != recordKey(other) {
		return fmt.Errorf("the namesake's record has changed from %+v to %+v", was, other)
	}
	for guest := range namesakeUUIDs {
		g := after.record(guest)
		told := after.ledger.Projection(g)
		if told.UUID != g.UUID {
			return errors.New("a host is told the record of a namesake")
		}
		for _, host := range g.HostsWith(ownership.Current) {
			if told.Outdated(g.On(host).Generation) {
				return fmt.Errorf("%s is told that the current replica of the %s guest is outdated", host, g.UUID)
			}
		}
	}
	return nil
}

func TestNothingPassesToANamesake(t *testing.T) {
	tier.Check(t)
	var actions []action[namesakes]
	for _, step := range []struct {
		text  string
		apply func(*namesakes, ownership.Guest, ft.HostID) bool
	}{
		{"is protected on", (*namesakes).protect},
		{"is unprotected on", (*namesakes).unprotect},
		{"gets a replica on", (*namesakes).resync},
		{"asks to go on alone on", (*namesakes).goOnAlone},
		{"begins a failover to", (*namesakes).beginFailover},
		{"has failed over to", (*namesakes).finishFailover},
	} {
		for guest, uuid := range namesakeUUIDs {
			for _, host := range hostNames[:2] {
				actions = append(actions, action[namesakes]{fmt.Sprintf("the %s guest %s %s", uuid, step.text, host), func(n *namesakes) bool {
					n.about, n.protects = guest, false
					return step.apply(n, n.record(guest), host)
				}})
			}
		}
	}
	first := namesakes{ledger: ledger.Ledger{Version: ft.LedgerMinimum}, left: budget{requests: 3, resyncs: 2}}
	states, err := explore(first, actions, (*namesakes).key, checkNamesakes)
	if t.Logf("%d states", states); err != nil {
		t.Error(err)
	}
}
