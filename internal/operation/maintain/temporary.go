package maintain

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/replicas"
)

// This file handles temporary replicas. During a round of ftctl maintain, one batch of hosts after another is down. A second,
// temporary replica keeps a guest with a single replica protected meanwhile. The guests that may get one are stored in the
// round's state from the start, so any process that ends the round can remove the replicas.

// SingleReplicaPairs returns the pair names of the running guests that have a single disk replica, and that run or have their replica on
// one of the hosts.
func SingleReplicaPairs(s *overview.Status, hosts []ft.HostID) (pairs []string) {
	for i := range s.Pairs {
		p := &s.Pairs[i]
		hasDiskReplica := p.Mechanism.Has(ft.DiskReplica) && !operation.SharesDisks(*p) && len(p.Secondaries) > 0
		if hasDiskReplica && summary.SetOf(p).Wanted == 1 && usesHosts(p, hosts) {
			pairs = append(pairs, p.Name)
		}
	}
	return pairs
}

// addTemporary creates the temporary replicas that a batch needs, and waits for them.
func (t *turn) addTemporary(ctx context.Context) error {
	specs, names := t.temporarySpecs(2, func(p *overview.PairStatus, set summary.Set) bool {
		return usesHosts(p, t.batch) && set.Wanted <= 2 && len(set.InSync()) < 2
	})
	if len(specs) == 0 {
		return nil
	}
	t.Log("creating a temporary replica for %s", phrase.SomeOf(names))
	w, err := t.arrange(ctx, specs)
	if err != nil {
		return err
	}
	var failed []string
	for _, guest := range w.ShortGuests() {
		failed = append(failed, fmt.Sprintf("no temporary replica was created for %s: %s", guest.Name, guest.Why))
	}
	return ReasonsError(failed)
}

func (c *Record) arrange(ctx context.Context, specs []ft.ReplicaSpec) (w *replicas.Watch, err error) {
	var batch replicas.Batch
	for _, spec := range specs {
		batch.Guests = append(batch.Guests, &replicas.Guest{Spec: spec})
	}
	defer quieten(c.Run, c.Log)()
	return replicas.Arrange(ctx, c.Leader, c.Run, batch)
}

// dropTemporary asks the leader to remove the temporary replicas of the guests that use none of the hosts that are still to be
// maintained. It waits for the removal unless the round is over.
func (c *Record) dropTemporary(ctx context.Context) (err error) {
	var toCome []ft.HostID
	if !c.State.Over() {
		toCome = slices.Concat(c.State.Batches[c.State.Done+1:]...)
	}
	specs, names := c.temporarySpecs(1, func(p *overview.PairStatus, set summary.Set) bool { return set.Wanted == 2 && !usesHosts(p, toCome) })
	if len(specs) == 0 {
		return nil
	}
	c.Log("removing the temporary replica of %s", phrase.SomeOf(names))
	if c.State.Over() {
		err = c.persist(ctx, func() error {
			_, err := c.Leader.WantReplicas(ctx, wire.WantReplicas{Specs: specs, By: c.Run.By})
			return err
		})
	} else {
		_, err = c.arrange(ctx, specs)
	}
	if err == nil || errors.Is(err, operation.ErrStopped) {
		return err
	}
	what := fmt.Sprintf("the temporary replica of %s was not removed: %s", text.List(names), firstLine(err))
	return exit.New(exit.Failed, what, text.Command("ftctl protect {} --replicas 1", names[0])+" removes it")
}

// temporarySpecs returns a request for count replicas for each guest in the round's Temporary list for which selected returns
// true. It also returns the display names of these guests.
func (c *Record) temporarySpecs(count int, selected func(*overview.PairStatus, summary.Set) bool) (specs []ft.ReplicaSpec, names []string) {
	byName := c.Run.Status.PairsByName()
	for _, name := range c.State.Temporary {
		if p := byName[name]; p != nil && selected(p, summary.SetOf(p)) {
			specs = append(specs, ft.ReplicaSpec{Pair: name, Count: count, Host: c.replicaToKeep(p)})
			names = append(names, p.Called())
		}
	}
	return specs, names
}

// replicaToKeep returns the host of the replica that a guest should keep after an abort, or an empty string to let the leader
// choose. It avoids the hosts of the aborted batch, because one of them may be about to reboot, or may be down without having
// been detected yet.
func (c *Record) replicaToKeep(p *overview.PairStatus) ft.HostID {
	if c.State.Phase != ft.MaintenanceAborted || p.Primary == nil {
		return ""
	}
	set := summary.SetOf(p)
	batch := c.State.Batches[c.State.Done]
	for _, r := range p.Secondaries {
		if set.On(batch...) && slices.Contains(set.InSync(batch...), r.Host) && r.FaultDomain != p.Primary.FaultDomain {
			return r.Host
		}
	}
	return ""
}
