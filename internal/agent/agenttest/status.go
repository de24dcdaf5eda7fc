package agenttest

import (
	"context"
	"iter"
	"slices"
	"time"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/status"
)

const unsettledReason = "hosts joined or left less than 2s ago"

// Status implements api.Operator.
func (a *Agent) Status(context.Context) (overview.Status, error) {
	a.Lock()
	defer a.Unlock()
	if err := a.leaderFault(); err != nil {
		return overview.Status{}, err
	}
	return a.status(), nil
}

func (a *Agent) status() overview.Status {
	isScripted := isSet(&a.Reported) || len(a.Layout.Hosts) == 0
	s := a.Reported
	if !isScripted {
		s = a.statusOfLayout()
	}
	if a.OnStatus != nil {
		a.OnStatus(&s)
	}
	if isScripted {
		return WithGuestList(s)
	}
	a.listGuests(&s)
	return s
}

// WithGuestList completes a status as a leader does, unless it has its own list of guests.
func WithGuestList(s overview.Status) overview.Status {
	switch {
	case s.GuestCount != nil:
	case s.Guests != nil:
		s.GuestCount = &overview.GuestCount{}
	default:
		s.Pairs, s.Hosts = slices.Clone(s.Pairs), slices.Clone(s.Hosts)
		status.PublishFromPairs(&s)
	}
	return s
}

func (a *Agent) statusOfLayout() overview.Status {
	s := fdmatrix.Status(a.snapshot())
	s.Leader, s.Term = new(a.leader()), term
	s.ViewAgeS = 1.2
	if time.Now().Before(a.UnsettledUntil) {
		s.Settled, s.Unsettled = false, unsettledReason
	}
	controls := a.Ledger.Controls
	hostControls := len(controls.Cordons) + len(controls.Drains) + len(controls.Forgotten) + len(controls.Fenced)
	if controls.Pause != nil || controls.Maintenance != nil || hostControls > 0 {
		s.Controls = &controls
	}
	if a.Ledger.Run != nil {
		s.Run = new(a.Ledger.Run.Summary())
	}
	return s
}

func (a *Agent) listGuests(s *overview.Status) {
	var v ft.View
	for _, g := range a.Unpaired {
		if ft.PairByName(a.Layout.Pairs, ft.PairName(g.Name)) == nil {
			v.Hosts = append(v.Hosts, ft.HostView{Host: g.Host, Known: true, Guests: []ft.Guest{{Name: g.Name, UUID: "uuid-" + g.Name, State: ft.GuestRunning}}})
		}
	}
	status.Publish(s, time.Time{}, leader.State{}, &v)
	for i, g := range s.Guests {
		if g.Kind == ft.MechanismMirror.String() { // Its host would have reported that.
			s.Guests[i].Autostart = new(false)
		}
		if a.unpaired(g.Name) != nil {
			s.Guests[i].UUID = "uuid-" + g.Name // A guest keeps its UUID when it is protected.
		}
	}
}

// Snapshot implements api.Operator.
func (a *Agent) Snapshot(context.Context) (ft.Snapshot, error) {
	a.Lock()
	defer a.Unlock()
	return a.snapshot(), a.leaderFault()
}

// snapshot returns the layout with the hosts that are cordoned or drained.
func (a *Agent) snapshot() ft.Snapshot {
	s := a.Layout
	s.Hosts = slices.Clone(s.Hosts)
	for i := range s.Hosts {
		h := &s.Hosts[i]
		h.Cordoned = h.Cordoned || a.Ledger.Controls.Cordoned(h.Name)
		h.Draining = h.Draining || a.Ledger.Controls.Draining(h.Name, h.Labels)
	}
	return s
}

// Host returns a host of the layout. An unknown host is dead.
func (a *Agent) Host(name ft.HostID) *ft.Host {
	if i := slices.IndexFunc(a.Layout.Hosts, func(h ft.Host) bool { return h.Name == name }); i >= 0 {
		return &a.Layout.Hosts[i]
	}
	return &ft.Host{Name: name, State: ft.StateDead}
}

// pair returns a pair of the layout, or a copy of one that only the scripted answers have.
func (a *Agent) pair(name string) (*ft.Pair, error) {
	if i := slices.IndexFunc(a.Layout.Pairs, func(p ft.Pair) bool { return p.Name == name }); i >= 0 {
		return &a.Layout.Pairs[i], nil
	}
	if i := slices.IndexFunc(a.Reported.Pairs, func(p overview.PairStatus) bool { return p.Name == name }); i >= 0 {
		reported := a.Reported.Pairs[i]
		p := &ft.Pair{Name: name, Mechanism: reported.Mechanism, Primary: &ft.Instance{}}
		if reported.Primary != nil {
			*p.Primary = reported.Primary.Instance
		}
		for _, secondary := range reported.Secondaries {
			p.Secondaries = append(p.Secondaries, secondary.Instance)
		}
		return p, nil
	}
	if p := a.Protecting; name != "" && p.Pair == name {
		return &ft.Pair{Name: name, Mechanism: p.Kind, Primary: &ft.Instance{Domain: name, Host: p.Host}}, nil
	}
	return nil, fault(ft.FaultInput, "ftctl pairs lists them", "no pair %q", name)
}

// Events implements api.Operator. It answers as it would an hour from now.
func (a *Agent) Events(_ context.Context, f wire.EventFilter) iter.Seq2[ft.Event, error] {
	return func(yield func(ft.Event, error) bool) {
		all, err := a.events(f)
		for _, e := range all {
			if !yield(e, nil) {
				return
			}
		}
		if err != nil {
			yield(ft.Event{}, err)
		}
	}
}

func (a *Agent) events(f wire.EventFilter) ([]ft.Event, error) {
	a.Lock()
	defer a.Unlock()
	if a.OnEvents != nil {
		return a.OnEvents(f)
	}
	return slices.DeleteFunc(slices.Clone(a.Ledger.Events), func(e ft.Event) bool { return !f.Wants(e, a.now().Add(time.Hour)) }), nil
}

// History implements api.Operator. It answers as it would a day from now.
func (a *Agent) History(context.Context) (wire.History, error) {
	a.Lock()
	defer a.Unlock()
	h := wire.History{Now: a.now().Add(24 * time.Hour), Record: a.Ledger.Compliance, Runs: a.Ledger.History, FormerPairs: a.Ledger.FormerPairs()}
	h.Record.Pairs, h.Trend = a.Ledger.Uptime.Exposures(h.Record.Pairs, h.Now), a.Ledger.Uptime.Trend(h.Now)
	if a.Ledger.Run != nil {
		h.Runs = append(h.Runs, a.Ledger.Run.Summary())
	}
	return h, a.leaderFault()
}
