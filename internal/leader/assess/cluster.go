package assess

import (
	"slices"
	"sort"
	"strings"
	"time"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// Cluster is the cluster at one moment, as the leader knows it. Its methods answer questions, and remember the results that are
// expensive. It must therefore not be used with another view or ledger, or by two goroutines.
type Cluster struct {
	Now   time.Time
	View  *ft.View
	State leader.State

	// These are built on first use.
	table    *fdmatrix.Table
	groups   *fdmatrix.Groups
	index    *reported.Index
	assessed map[string]*Assessment
	memory   *StartMemory
}

// Assess returns the assessment of a pair's guest. It is made once, and all callers share it.
func (c *Cluster) Assess(pair string) *Assessment {
	if a := c.assessed[pair]; a != nil {
		return a
	}
	a := &Assessment{now: c.Now, state: &c.State, view: c.View, memory: c.startMemory(), record: c.Record(pair), pair: pair, pairInView: c.PairNow(pair)}
	if a.IsReplicatedPair() {
		a.findReplicatedInstances(c.pairInstances(pair))
	} else {
		a.findInstances(c.Instances(pair))
	}
	if c.assessed == nil {
		c.assessed = make(map[string]*Assessment, len(c.View.Snapshot.Pairs))
	}
	c.assessed[pair] = a
	return a
}

// Ago returns the time that has passed since a timestamp in the ledger. A timestamp in the future comes from a leader whose
// clock was ahead. ago returns the absolute difference, so that nothing waits until that future time.
func (c *Cluster) Ago(at time.Time) time.Duration { return c.Now.Sub(at).Abs() }

// FormatTime formats a time in the leader's time zone.
func (c *Cluster) FormatTime(at time.Time) string {
	return ft.ZonedTime(at.In(c.Now.Location()).Round(time.Second))
}

// pairInstances returns the reported instances of a pair of any kind.
func (c *Cluster) pairInstances(pair string) []reported.Instance {
	return c.Index().Instances(pair)
}

// Instances returns the reported instances of a pair that belong to a mirrored guest or a COLO pair.
func (c *Cluster) Instances(pair string) []reported.Instance {
	all := c.pairInstances(pair)
	if reported.AreAllSameGuest(all) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(s reported.Instance) bool { return !reported.IsMirroredOrCOLO(s.Guest) })
}

// PairNow returns a pair as it is in the current view, or nil if the view does not have it.
func (c *Cluster) PairNow(name string) *ft.Pair {
	pairs := c.View.Snapshot.Pairs
	i, found := sort.Find(len(pairs), func(i int) int { return strings.Compare(name, pairs[i].Name) })
	if !found {
		return nil
	}
	return &pairs[i]
}

// IsCopiedOff reports whether a guest is shut off, and its replica on the given host can take over.
func (c *Cluster) IsCopiedOff(p *ft.Pair, host ft.HostID) bool {
	if p.Off == nil || !p.HasSecondaryOn(host) {
		return false
	}
	instance := reported.Find(c.Instances(p.Name), ft.Instance{Host: host, UUID: p.Off.UUID})
	return instance.IsReported() && instance.State(c.Record(p.Name)).CanTakeOver()
}

// IsProtected reports whether a guest has a replica in sync, whether it runs or is off.
func (c *Cluster) IsProtected(pairView *ft.PairView) bool {
	if p := c.PairNow(pairView.Pair); p.Off != nil && len(p.Secondaries) > 0 {
		return c.IsCopiedOff(p, p.FirstSecondary().Host)
	}
	return pairView.Protection.State == ft.ProtectionProtected
}

// Index returns the ownership index for the cluster's ledger and view. It builds one unless that of the view fits.
func (c *Cluster) Index() *reported.Index {
	if c.index != nil {
		return c.index
	}
	c.index, _ = c.View.Index.(*reported.Index)
	if c.index == nil || !c.index.IsFor(&c.State.Ledger, c.View.Hosts) {
		c.index = reported.NewIndex(&c.State.Ledger, c.View.Hosts)
	}
	return c.index
}

// Record returns the records of a pair, which the caller must not modify.
func (c *Cluster) Record(pair string) *reported.Record { return c.Index().Record(pair) }

// MissesHost reports whether any host that membership considers alive has not responded since an unanswered probe. Planning
// waits in that case, because it could place a guest's next replica on the host that has just failed.
func (c *Cluster) MissesHost() bool {
	for h := range c.State.Probes {
		a := Assessment{now: c.Now, state: &c.State, view: c.View, primaryHost: h}
		if reported.HasReported(c.View.Host(h)) && c.State.Probes[h].UnansweredAt.After(a.lastHeard()) {
			return true
		}
	}
	return false
}

// OfLedger returns a Cluster for questions that need neither the time nor the leader's memory.
func OfLedger(l *ledger.Ledger, v *ft.View) *Cluster {
	return &Cluster{State: leader.State{Ledger: *l}, View: v}
}

// OpenRequest returns the open request for a pair's replicas, or else the zero value.
func (c *Cluster) OpenRequest(pair string) ft.ReplicaRequest {
	if request := c.State.Ledger.Request(pair); request.Open() {
		return request
	}
	return ft.ReplicaRequest{}
}

// IsForgotten reports whether an operator has declared a host gone for good.
func (c *Cluster) IsForgotten(h ft.HostID) bool { return c.State.Ledger.Controls.Forgot(h) }

// PauseText describes the operator's pause of the cluster, or returns no reason if it is not paused.
func (c *Cluster) PauseText() ft.Reason {
	if p := c.State.Ledger.Controls.Pause; p != nil && !p.Over(c.Now) {
		return reasons.PausedByOperator.With(p.String())
	}
	return ft.Reason{}
}
