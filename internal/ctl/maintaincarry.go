package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ledger"
	"ftagent/internal/planner"
	"ftagent/internal/wire"
)

const (
	// lookAgain is how often the cluster is checked during a wait.
	lookAgain = 2 * time.Second
	// wellFor is how long a host must have been healthy. A host that is restarting leaves the cluster within that time.
	wellFor = 20 * time.Second
	// lastWord is how long an interrupted ftctl tries to tell the cluster.
	lastWord = 20 * time.Second
	// maintainWait is the default of --wait.
	maintainWait = 30 * time.Minute
)

// careless is an output that may vanish: the terminal may be closed.
type careless struct{ io.Writer }

func (c careless) Write(b []byte) (int, error) {
	_, _ = c.Writer.Write(b)
	return len(b), nil
}

// brokenPipes is read by nobody: if signals of closed output go to a channel, they do not end us. To ignore them would also
// make the operator's program ignore them.
var brokenPipes = make(chan os.Signal, 1)

// carry continues the round from its present phase, until it is complete or needs a person.
func (m *maintain) carry(ctx context.Context) error {
	signal.Ignore(syscall.SIGHUP) // the program must not get it either
	signal.Notify(brokenPipes, syscall.SIGPIPE)
	defer signal.Stop(brokenPipes)
	quiet := *m.app
	quiet.o.Stdout, quiet.o.Stderr = careless{quiet.o.Stdout}, careless{quiet.o.Stderr}
	m.app = &quiet
	on := m.is.On
	working, end := context.WithCancel(ctx)
	var signs sync.WaitGroup
	signs.Go(m.alive(working))
	defer signs.Wait()
	defer end()
	for !m.is.Over() {
		var err error
		switch m.is.Phase {
		case ft.MaintenanceEmptying:
			err = m.empty(ctx)
		case ft.MaintenanceWorking:
			err = m.work(ctx)
		case ft.MaintenanceReturning:
			err = m.takeBack(ctx)
		case ft.MaintenancePaused:
			err = m.idle(ctx)
		case ft.MaintenanceStopped:
			return &failure{exitFailed, "the maintenance has stopped: " + m.is.Detail, "solve the problem, then use ftctl maintain resume, or end it with ftctl maintain abort"}
		case ft.MaintenanceDone, ft.MaintenanceAborted:
		}
		if err != nil && !errors.Is(err, errChanged) {
			if ctx.Err() != nil {
				return m.interrupted(ctx, on)
			}
			if err := m.stop(ctx, on, err); err != nil {
				return err
			}
		}
		if m.is.On != on {
			return errTaken
		}
	}
	m.tell("%s", m.is)
	return nil
}

func (m *maintain) tell(format string, args ...any) {
	_ = tellf(m.people(), time.Now().Format("15:04:05 ")+format+"\n", args...) // the terminal may be gone
}

// stop stops the round, unless it was ended or taken over meanwhile.
func (m *maintain) stop(ctx context.Context, on string, why error) error {
	for {
		err := m.write(ctx, func(n *ft.Maintenance) {
			if n.Phase != ft.MaintenancePaused {
				n.Before = n.Phase
			}
			n.Phase, n.Detail = ft.MaintenanceStopped, firstLine(why)
		})
		if !errors.Is(err, errChanged) {
			return err
		}
		if m.is.Over() || m.is.Phase == ft.MaintenanceStopped || m.is.On != on {
			return nil
		}
	}
}

// interrupted stops the round on our way out, so that ftctl maintain resume can continue it anywhere.
func (m *maintain) interrupted(ctx context.Context, on string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWord)
	defer cancel()
	resume := "resume"
	if m.stop(ctx, on, errors.New("ftctl was interrupted")) != nil {
		resume = "resume --here" // the cluster does not know that we have gone
	}
	return &failure{exitInterrupted, "interrupted: " + m.is.String(), "ftctl maintain " + resume + " continues, ftctl maintain abort ends it"}
}

func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line[:min(len(line), 1000)]
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}

// idle waits while the round is paused.
func (m *maintain) idle(ctx context.Context) error {
	m.tell("%s", m.is)
	return m.until(ctx, func(*ft.Status, error) (bool, error) { return false, nil })
}

// untilOpen waits for the hours of --between.
func (m *maintain) untilOpen(ctx context.Context) error {
	told := false
	return m.until(ctx, func(*ft.Status, error) (bool, error) {
		open, err := within24h(m.is.Between, time.Now())
		if err == nil && !open && !told {
			told = true
			m.tell("waits for %s", m.is.Between)
		}
		return open, err
	})
}

// empty closes the hosts of a batch, and moves their guests away.
func (m *maintain) empty(ctx context.Context) error {
	if err := m.untilOpen(ctx); err != nil {
		return err
	}
	m.tell("%s", m.is)
	if err := m.healthy(ctx, 0); err != nil {
		return err
	}
	batch := m.is.Batch()
	if later, err := m.leaderLater(ctx, batch); later || err != nil {
		return err
	}
	stay, err := m.evacuate(ctx, batch)
	if errors.Is(err, errChanged) && m.is.Phase == ft.MaintenanceAborted {
		return errors.Join(err, m.open(ctx, batch)) // a drain may have closed them again
	}
	if err != nil {
		return err
	}
	if why, err := m.against(ctx, batch); err != nil || len(why) > 0 {
		return errors.Join(err, reasons(append(why, stay...)))
	}
	return m.write(ctx, func(n *ft.Maintenance) { n.Phase, n.Worked = ft.MaintenanceWorking, nil })
}

// leaderLater puts off a batch if the leader is on one of its hosts now and other batches are left: the fewer leaders have
// to go, the better.
func (m *maintain) leaderLater(ctx context.Context, batch []ft.HostID) (later bool, err error) {
	var s *ft.Status
	if err := m.insist(ctx, func() error { s, err = m.sees(ctx); return err }); err != nil {
		return false, err
	}
	rest := m.is.Batches[m.is.Done:]
	if len(rest) == 1 || s.Leader == nil || !slices.Contains(batch, *s.Leader) {
		return false, nil
	}
	m.tell("%s leads now: its batch comes last", *s.Leader)
	if err := m.open(ctx, batch); err != nil { // the round may have been stopped after they were closed
		return false, err
	}
	return true, m.write(ctx, func(n *ft.Maintenance) { n.Batches = slices.Concat(n.Batches[:n.Done], rest[1:], rest[:1]) })
}

// evacuate drains hosts. If guests may go down with their host, it returns why some have stayed.
func (m *maintain) evacuate(ctx context.Context, batch []ft.HostID) (why []string, err error) {
	for _, h := range batch { // all, so that no guest moves from one to the next
		err := m.insist(ctx, func() error {
			_, err := m.say(ctx, m.leader, wire.Operation{Do: ledger.EntryDrain, Target: string(h), Reason: "maintenance"})
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	for _, h := range batch {
		began := time.Now()
		var left []ft.Problem
		err := m.insist(ctx, func() error {
			d := &drain{rebalance: rebalance{app: m.quiet()}, target: string(h), guests: true, reason: "maintenance"}
			d.yes, d.wait = true, true
			err := d.everything(ctx)
			left = d.stay
			return explained(err) // its output is not shown
		})
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err := m.insist(ctx, func() error { _, err := m.sees(ctx); return err }); err != nil {
			return nil, err
		}
		for _, u := range left {
			why = append(why, guestOf(u.Pair)+" stays: "+u.Reason)
			m.tell("%s stays: %s", guestOf(u.Pair), u.Reason)
		}
		var stay *stayed
		switch {
		case err == nil && len(left) > 0:
		case err == nil:
			m.tell("%s is empty, after %v", h, time.Since(began).Round(time.Second))
		case errors.As(err, &stay): // with one host in a rack, a secondary there can often go nowhere
			why = append(why, stay.text)
			m.tell("%s has guests that no other host can take: their pairs run without them meanwhile", h)
		case !m.is.Restart:
			return nil, err
		default:
			why = append(why, firstLine(err))
			m.tell("%s is not empty: %s", h, firstLine(err))
		}
	}
	return why, nil
}

// quiet returns an app that prints nothing: ftctl plan list shows the plans.
func (m *maintain) quiet() *app {
	quiet := *m.app
	quiet.o.Stdout, quiet.o.Stderr = io.Discard, io.Discard
	quiet.noted = m.tell
	return &quiet
}

// takeBack waits until the hosts of a batch are healthy, lets them take guests again, and evens out the load.
func (m *maintain) takeBack(ctx context.Context) error {
	m.tell("%s", m.is)
	began := time.Now()
	if err := m.healthy(ctx, wellFor); err != nil {
		return err
	}
	if err := m.open(ctx, m.is.Batch()); err != nil {
		return err
	}
	m.tell("%s: healthy, and open to guests again, after %v", someHosts(m.is.Batch()), time.Since(began).Round(time.Second))
	m.even(ctx)
	return m.write(ctx, func(n *ft.Maintenance) {
		if n.Done++; n.Done == len(n.Batches) {
			n.Phase = ft.MaintenanceDone
		} else {
			n.Phase = ft.MaintenanceEmptying
		}
		n.Worked = nil
	})
}

// healthy waits until all hosts of the round have been healthy for some time: what was done to earlier ones may only show
// now, and the guests need the later ones.
func (m *maintain) healthy(ctx context.Context, lasting time.Duration) error {
	began, well, told := time.Now(), time.Time{}, ""
	hosts := slices.Concat(m.is.Batches...)
	return m.until(ctx, func(s *ft.Status, err error) (bool, error) {
		var why string
		if err != nil {
			why = err.Error() // the leader's own host may be among them
		} else {
			why = unwell(s, hosts)
		}
		switch {
		case why == "" && well.IsZero():
			well = time.Now()
		case why != "":
			well = time.Time{}
		}
		if why != "" && why != told {
			told = why
			m.tell("waits: %s", why)
		}
		if why != "" && time.Since(began) > m.waitMax() {
			return false, fmt.Errorf("not healthy after %v: %s", m.waitMax(), why)
		}
		return why == "" && time.Since(well) >= lasting, nil
	})
}

// waitMax is how long a host may take to come back, and the load to be evened out.
func (m *maintain) waitMax() time.Duration {
	return cmp.Or(time.Duration(m.is.WaitS)*time.Second, maintainWait)
}

// unwell says what is wrong with hosts; empty if nothing is.
func unwell(s *ft.Status, hosts []ft.HostID) string {
	for i := range s.Hosts {
		if h := &s.Hosts[i]; slices.Contains(hosts, h.Name) && sick(h) != "" {
			return sick(h)
		}
	}
	if !s.Settled {
		return s.Unsettled
	}
	return ""
}

// sick says what is wrong with a host; empty if nothing is.
func sick(h *ft.HostStatus) string {
	switch {
	case h.State != ft.StateAlive:
		return fmt.Sprintf("%s is %v", h.Name, h.State)
	case h.Detail != "":
		return fmt.Sprintf("%s: %s", h.Name, h.Detail)
	}
	return ""
}

// open lets hosts take guests again.
func (m *maintain) open(ctx context.Context, hosts []ft.HostID) error {
	for _, h := range hosts {
		err := m.insist(ctx, func() error {
			_, err := m.say(ctx, m.leader, wire.Operation{Do: ledger.EntryUndrain, Target: string(h), Reason: "maintenance"})
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// even balances the load after a batch, whose hosts are nearly idle. It moves no more secondaries than this takes, and
// breaks no pair. The round goes on without it if it is not possible now.
func (m *maintain) even(ctx context.Context) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, m.waitMax()) // the moves then end while the next batch is emptied
	defer cancel()
	plan, err := m.leader.Propose(ctx, wire.PlanRequest{Even: planner.DefaultEven, By: m.o.By})
	if err == nil && len(plan.Moves) > 0 {
		err = m.quiet().carryOut(ctx, m.leader, plan, carry{yes: true, wait: true})
	}
	switch {
	case err != nil:
		m.tell("the load is not evened out: %s", firstLine(err))
	case len(plan.Moves) > 0:
		m.tell("the load is evened out by %s, after %v", count(len(plan.Moves), "move"), time.Since(began).Round(time.Second))
	}
}
