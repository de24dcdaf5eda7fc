package ctl

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ledger"
	"ftagent/internal/wire"
)

var (
	// errChanged means that somebody else has changed the round: m.is is what it is now.
	errChanged = errors.New("the maintenance was changed from elsewhere")
	// errTaken means that another machine has taken over the round.
	errTaken = errors.New("the maintenance was taken over by another machine")
)

// look asks for the status, and for the progress of the round; nil if there was never one. If the host of --host does not
// answer, another one becomes our contact, because the host may be the one that is being worked on.
func (m *maintain) look(ctx context.Context) (*ft.Status, *ft.Maintenance, error) {
	s, err := m.ask(ctx)
	if err != nil && leaderAway(err) && len(m.others) > 0 {
		was := m.target
		m.target.Host, m.others = m.others[0], slices.Concat(m.others[1:], m.others[:1])
		if is, failed := m.ask(ctx); failed == nil {
			s, err = is, nil
		} else {
			m.target = was
		}
	}
	if err != nil || s.Controls == nil {
		return s, nil, err
	}
	return s, s.Controls.Maintenance, nil
}

// ask asks our contact for the status, and notes which hosts could take its place.
func (m *maintain) ask(ctx context.Context) (*ft.Status, error) {
	c, err := m.cluster()
	if err != nil {
		return nil, err
	}
	s, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	m.leader = c
	if m.target.Host == "" { // a socket leads to no other host
		return &s, nil
	}
	m.others = nil
	_, port, err := net.SplitHostPort(m.target.Host)
	for i := range s.Hosts {
		name := string(s.Hosts[i].Name)
		if err == nil {
			name = net.JoinHostPort(name, port)
		}
		if s.Hosts[i].State == ft.StateAlive && name != m.target.Host {
			m.others = append(m.others, name)
		}
	}
	return &s, nil
}

// sees asks for the status. The error is errChanged if an operator has changed the round since the last step.
func (m *maintain) sees(ctx context.Context) (*ft.Status, error) {
	s, is, err := m.look(ctx)
	switch {
	case err != nil:
		return nil, err
	case is == nil:
		return nil, errors.New("the cluster no longer knows of the maintenance")
	case is.Count != m.is.Count:
		m.is = is
		return nil, errChanged
	}
	return s, nil
}

// write changes the round, unless somebody else has changed it meanwhile: then the error is errChanged. Without a leader
// it tries again: the leader's host may be the one that is being worked on.
func (m *maintain) write(ctx context.Context, change func(*ft.Maintenance)) error {
	next := *m.is
	next.Count++
	change(&next)
	for {
		_, err := m.leader.Operate(ctx, wire.Operation{Do: ledger.EntryMaintain, Maintenance: &next, Reason: m.reason, By: m.o.By})
		if err == nil {
			m.is = &next
			return nil
		}
		if ctx.Err() != nil {
			return err
		}
		away := leaderAway(err)
		if away {
			m.tell("%s: tried again", firstLine(err))
			if err := sleep(ctx, lookAgain); err != nil {
				return err
			}
		}
		switch _, is, looked := m.look(ctx); {
		case looked == nil && is != nil && is.Count == next.Count && is.On == next.On && is.Phase == next.Phase && len(is.Worked) == len(next.Worked):
			m.is = is // the change was written, and only the answer was lost
			return nil
		case looked == nil && is != nil && is.Count != m.is.Count:
			m.is = is
			return errChanged
		case !away:
			return err
		}
	}
}

// leaderAway reports whether an error means that no leader has answered.
func leaderAway(err error) bool {
	if f := new(ft.Fault); errors.As(err, &f) {
		return f.Code == ft.FaultUnavailable
	}
	f := new(failure)
	return errors.As(err, &f) && f.code == exitUnavailable
}

// insist repeats a step until a leader answers and has heard the hosts, as after the death of the last one.
func (m *maintain) insist(ctx context.Context, step func() error) error {
	told := ""
	for began := time.Now(); ; {
		err := step()
		waits := unsettled(err) && time.Since(began) < m.waitMax()
		if err == nil || ctx.Err() != nil || !waits && !leaderAway(err) {
			return err
		}
		if line := firstLine(err); line != told {
			told = line
			m.tell("%s: tried again", line)
		}
		if err := sleep(ctx, lookAgain); err != nil {
			return err
		}
		if !waits {
			_, _, _ = m.look(ctx) // our contact may have gone
		}
	}
}

// until looks at the cluster again and again until ready says that the wait is over. The error is errChanged if an operator
// has changed the round meanwhile.
func (m *maintain) until(ctx context.Context, ready func(*ft.Status, error) (bool, error)) error {
	for {
		s, err := m.sees(ctx)
		if errors.Is(err, errChanged) {
			return err
		}
		if over, err := ready(s, err); over || err != nil {
			return err
		}
		if err := sleep(ctx, lookAgain); err != nil {
			return err
		}
	}
}

// against returns the reasons why hosts cannot be stopped now.
func (m *maintain) against(ctx context.Context, hosts []ft.HostID) (why []string, err error) {
	err = m.insist(ctx, func() error {
		s, err := m.sees(ctx)
		if err != nil {
			return err
		}
		if !s.Settled {
			return &ft.Fault{Cause: ft.CauseUnsettled, Text: "the view is not settled: " + s.Unsettled}
		}
		run, err := m.underWay(ctx, *s)
		why = judgeStop(s, hosts, run, m.is.Restart).Why
		return err
	})
	return why, err
}

// aliveEvery is how often the cluster is told that a round is being worked on.
const aliveEvery = 5 * time.Minute

// alive returns a function that tells the cluster until ctx ends that the round is being worked on. It shares nothing with m.
func (m *maintain) alive(ctx context.Context) func() {
	own := maintain{app: m.quiet(), others: m.others}
	on := m.is.On
	return func() {
		for sleep(ctx, aliveEvery) == nil {
			if _, is, err := own.look(ctx); err == nil && !is.Over() && is.On == on {
				_, _ = own.leader.Operate(ctx, wire.Operation{Do: ledger.EntryMaintain, Maintenance: is, By: own.o.By}) // the next one may succeed
			}
		}
	}
}
