package agent

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

const (
	// lastStatusFile keeps the last status across a restart, such as after a power failure of the whole site.
	lastStatusFile = "last-status.json"
	// lastStatusSaveInterval is how often an unchanged status is saved. After a restart, its age is overstated by at most this.
	lastStatusSaveInterval = 10 * time.Minute
	// lastStatusPace is the average time between two requests of all hosts together. It limits the leader's load in a large cluster.
	lastStatusPace = 200 * time.Millisecond
)

// lastStatusAPI remembers the state of the cluster's guests, so that this agent can show it while there is no leader. The leader
// takes it from its status, and all other agents ask the leader for what it remembers.
type lastStatusAPI struct {
	agent *Agent
	last  atomic.Pointer[wire.LastStatus] // last is never nil, and its value is never modified.
}

func newLastStatusAPI(a *Agent) *lastStatusAPI {
	m := &lastStatusAPI{agent: a}
	saved, _ := statefile.Load[wire.LastStatus](statefile.Dir(a.cfg.Cluster.DataDir), lastStatusFile) // A leader replaces an unreadable file.
	m.last.Store(&saved)
	return m
}

// run renews the remembered status until ctx is cancelled.
func (m *lastStatusAPI) run(ctx context.Context) error {
	a := m.agent
	saved := m.last.Load()
	for {
		pause := max(a.cfg.Cluster.Interval, time.Duration(len(a.Gossip.Members()))*lastStatusPace)
		if clock.Sleep(ctx, pause) != nil {
			return nil //nolint:nilerr // The only error is the end of ctx.
		}
		next, found := m.fetch(ctx, pause)
		if !found {
			continue
		}
		m.last.Store(&next)
		if reflect.DeepEqual(next.Guests, saved.Guests) && next.At.Sub(saved.At) < lastStatusSaveInterval {
			continue
		}
		saved = &next
		if err := statefile.Save(statefile.Dir(a.cfg.Cluster.DataDir), lastStatusFile, saved); err != nil {
			a.log.Debug().Err(err).Msg("the last status was not saved")
		}
	}
}

// fetch returns the current leader's status. It finds none while the leader's view is not settled, because that view may omit guests.
func (m *lastStatusAPI) fetch(ctx context.Context, timeout time.Duration) (_ wire.LastStatus, found bool) {
	a := m.agent
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch leader := a.Leadership().Leader; leader {
	case "":
		return wire.LastStatus{}, false
	case a.Host:
		s, err := a.lead.API().ReadOnlyStatus(ctx)
		return wire.LastStatus{Leader: leader, At: time.Now(), Guests: summary.LastGuests(&s)}, err == nil && s.Settled
	default:
		last, err := a.peers.To(leader).LastStatus(ctx)
		at := time.Now().Add(-time.Duration(last.AgeS * float64(time.Second))) // The clocks of two hosts are never compared.
		return wire.LastStatus{Leader: leader, At: at, Guests: last.Guests}, err == nil && last.Leader == leader
	}
}

// LastStatus returns the remembered status, together with what this host observes now.
func (m *lastStatusAPI) LastStatus(ctx context.Context) (wire.LastStatus, error) {
	a := m.agent
	last := *m.last.Load()
	last.Host = a.Host
	if last.Leader != "" {
		last.AgeS = max(0, time.Since(last.At).Seconds())
	}
	if a.lead.Leading() {
		return last, nil
	}
	last.Unreachable = unreachableHosts(a.Cluster)
	own := m.ownDoubts(ctx)
	last.Guests = slices.Clone(last.Guests)
	for i, g := range last.Guests {
		last.Guests[i].Doubt = m.doubt(g, own)
	}
	slices.SortStableFunc(last.Guests, func(x, y wire.LastGuest) int { return cmp.Compare(min(1, len(y.Doubt)), min(1, len(x.Doubt))) })
	return last, nil
}

// doubt returns the reason to believe that a guest that was running is no longer serving. own is the result of ownDoubts.
func (m *lastStatusAPI) doubt(g wire.LastGuest, own map[string]string) string {
	a := m.agent
	lostReplicas := slices.DeleteFunc(slices.Clone(g.Replicas), a.IsAlive)
	switch {
	case g.State != overview.ServiceRunning:
		return ""
	case g.Host == a.Host:
		return own[g.UUID]
	case !a.IsAlive(g.Host):
		return fmt.Sprintf("probably down, because %s does not answer", g.Host)
	case len(lostReplicas) > 0:
		return fmt.Sprintf("probably blocked, because its replica on %s does not answer", phrase.SomeHosts(lostReplicas))
	}
	return ""
}

// ownDoubts describes the guests on this host that are not serving, by UUID.
func (m *lastStatusAPI) ownDoubts(ctx context.Context) map[string]string {
	doubts := map[string]string{}
	guests, _ := m.agent.o.Hypervisor.Guests(ctx) // Without libvirt, nothing more is known.
	for _, g := range guests {
		if g.State != ft.GuestRunning {
			doubts[g.UUID] = g.State.String()
		}
	}
	for _, w := range m.agent.guests.waits() {
		if w.Why != "" {
			doubts[w.Guest.UUID] = "blocked by a lost replica"
		}
	}
	return doubts
}
