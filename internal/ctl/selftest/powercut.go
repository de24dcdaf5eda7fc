package selftest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// This file implements ftctl selftest --power-cut. The operator cuts the power of the host on which the test guest runs, and
// the test measures how long the failover takes and checks that no acknowledged write was lost. It refuses if the power cut
// would affect a real guest.

const (
	// operatorTimeout is how long the test waits for the operator to cut the power, and again for the host to return.
	operatorTimeout = 15 * time.Minute
	// readingInterval is the interval between readings of the guest while the test waits for the power cut. It is shorter than
	// the interval between the guest's writes.
	readingInterval = 20 * time.Millisecond
	// probeTimeout limits each request while the test waits for the power cut. It is also the interval at which the leader is
	// asked about the host.
	probeTimeout = time.Second
)

// planPowerCut plans the single round of a --power-cut test. usable lists the hosts that can take part.
func (t *Test) planPowerCut(ctx context.Context, s ft.Snapshot, usable []ft.HostID) error {
	host := t.o.PowerCut
	if !slices.ContainsFunc(s.Hosts, func(h ft.Host) bool { return h.Name == host }) {
		return exit.New(exit.Usage, fmt.Sprintf("--power-cut: there is no host %q", host), "see ftctl hosts")
	}
	agentInfo, err := t.cluster.Version(ctx)
	if err != nil {
		return err
	}
	talksToHost := agentInfo.Host == host
	runsOnHost := strings.HasSuffix(t.o.By, "@"+string(host)) // By has the form user@host.
	if talksToHost || runsOnHost {
		return exit.New(exit.Refused, fmt.Sprintf("this command runs on %s or talks to its agent, so the power cut would interrupt it", host), "run it on another host")
	}
	if err := t.checkHarmless(ctx); err != nil {
		return err
	}
	if !slices.Contains(usable, host) {
		return nil // No round is planned. admit has already recorded in the result why the host cannot take part.
	}
	// Choose a host for the replica. If the planner allows none, record its objection as a failure of the host.
	round, err := firstAllowed(s, []ft.HostID{host}, usable)
	if err != nil {
		t.addRounds(nil, map[ft.HostID]error{host: err})
	} else {
		t.addRounds([]Round{round}, nil)
	}
	return nil
}

// checkHarmless returns an error if the power cut would affect anything other than the test guest.
func (t *Test) checkHarmless(ctx context.Context) error {
	// t.o.Cluster is the plain client. Its status omits test guests, unlike that of t.cluster.
	s, err := t.o.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	return checkHarmlessIn(s, t.o.PowerCut)
}

// checkHarmlessIn returns an error if cutting the host's power would affect guests or replicas, or would leave the voters
// without a majority.
func checkHarmlessIn(s overview.Status, host ft.HostID) error {
	if victims := guestsThatNeed(s, host); len(victims) > 0 {
		what := fmt.Sprintf("a power cut of %s would affect the guests or replicas of %s", host, phrase.SomeOf(victims))
		// The drain moves the guests away. Aborting it afterwards lets the host accept the test guest.
		return exit.New(exit.Refused, what, fmt.Sprintf("move them away with ftctl drain %s --primaries, and then run ftctl drain --abort %[1]s", host))
	}
	failoverSettings := cmp.Or(s.Failover, &overview.FailoverTerms{})
	remaining := 0
	for _, h := range s.Hosts {
		if h.Name != host && h.State == ft.StateAlive && slices.Contains(failoverSettings.Voters, h.Name) {
			remaining++
		}
	}
	if remaining <= len(failoverSettings.Voters)/2 {
		return exit.New(exit.Refused, fmt.Sprintf("without %s the voters have no majority, so no guest could be failed over", host), "see ftctl voters")
	}
	return nil
}

// guestsThatNeed returns the names of the guests that run or have a copy on the host. It omits only guests that are both shut
// off and unprotected.
func guestsThatNeed(s overview.Status, host ft.HostID) (names []string) {
	pairs := s.PairsByName()
	for _, g := range s.Guests {
		// The guest is shut off, and is not protected.
		if g.State == overview.ServiceOff && g.Pair == "" {
			continue
		}
		// Collect the guest's own host, the host of its replica, the hosts that have its current data while it is shut off
		// (Copies), and the hosts of any further replicas (SecondaryHosts).
		hosts := append([]ft.HostID{g.Host, g.Replica}, g.Copies...)
		if p := pairs[g.Pair]; p != nil {
			hosts = append(hosts, p.SecondaryHosts()...)
		}
		if slices.Contains(hosts, host) {
			names = append(names, g.Name)
		}
	}
	return names
}

// cutPower is the power-cut step. It asks the operator to cut the power of the guest's host, waits for the failover, and checks
// that no acknowledged write was lost. It is a method of round, the running state of the Round in the test's result.
func (r *round) cutPower(ctx context.Context) (string, error) {
	if err := r.checkHarmless(ctx); err != nil {
		return "", err
	}
	r.o.Say("Cut the power of %s now, by unplugging it or with its management controller. Do not shut it down.", r.primaryHost)
	lastResponseAt, err := r.awaitCut(ctx)
	if err != nil {
		r.o.Say("The test has stopped waiting. Do not cut the power of %s.", r.primaryHost)
		return "", err
	}
	acknowledged := r.lastReading.Written
	if err := r.awaitTakeover(ctx); err != nil {
		return "", err
	}
	// This call fails if a write was lost. It also swaps the two hosts, so from here on r.primaryHost is the guest's new host.
	booted, err := r.verifyRebootOnStandby(ctx)
	if !booted.IsZero() {
		// DownS is the downtime in seconds.
		r.Figures.DownS = new(seconds(booted.Sub(lastResponseAt)))
	}
	if err != nil {
		return "", err
	}
	if err := r.command(ctx, wire.SelftestWrite); err != nil {
		return "", err
	}
	return fmt.Sprintf("the guest was running again on %s after %.1f s, and lost none of its %d writes", r.primaryHost, *r.Figures.DownS, acknowledged), r.awaitWrites(ctx)
}

// awaitCut keeps reading the guest's counters until the leader has declared its host dead. It returns the time of the guest's
// last response.
func (r *round) awaitCut(ctx context.Context) (lastResponseAt time.Time, _ error) {
	lastResponseAt = time.Now()
	leaderAskedAt := time.Now()
	for began := time.Now(); time.Since(began) < operatorTimeout; {
		if err := clock.Sleep(ctx, readingInterval); err != nil {
			return lastResponseAt, err
		}
		readCtx, cancel := context.WithTimeout(ctx, probeTimeout)
		reading, readErr := r.read(readCtx)
		cancel()
		if readErr == nil {
			lastResponseAt = time.Now()
			if err := r.accept(reading); err != nil {
				return lastResponseAt, blame(r.primaryHost, err)
			}
		}
		if time.Since(leaderAskedAt) < probeTimeout {
			continue
		}
		leaderAskedAt = time.Now()
		if cut, err := r.isCut(ctx); cut || err != nil {
			return lastResponseAt, err
		}
	}
	return lastResponseAt, blame(r.primaryHost, &finding{code: codeTimeout, cause: fmt.Sprintf("the power of %s was not cut within %v", r.primaryHost, operatorTimeout), remedy: "repeat the command"})
}

// isCut reports whether the leader has declared the guest's host dead. It returns an error if the power cut has become harmful
// meanwhile, for example because another guest has moved to the host.
func (r *round) isCut(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	s, _ := r.o.Cluster.Status(ctx) // There is no status while the other hosts elect a new leader.
	if s.Leader == nil {
		return false, nil
	}
	if h := s.HostsByName()[r.primaryHost]; h == nil || h.State == ft.StateDead {
		return true, nil
	}
	return false, checkHarmlessIn(s, r.primaryHost)
}

// awaitTakeover waits until the leader has failed the guest over. If the failover needs an operator's confirmation, the test
// gives it.
func (r *round) awaitTakeover(ctx context.Context) error {
	return await(ctx, stepTimeout, func() error {
		return r.awaitStatus(ctx, func(g overview.GuestStatus, _ *overview.PairStatus) error {
			if g.Host == r.standbyHost {
				return nil
			}
			// In these states, the leader waits for an operator to run ftctl failover, in the last one with --force.
			needsOperator := slices.Contains([]overview.Recovery{overview.RecoveryConfirm, overview.RecoveryCheck, overview.RecoveryForce}, g.Recovery)
			if !needsOperator {
				return notYet{fmt.Errorf("the test guest was not failed over; %s", cmp.Or(g.Detail, g.Reason))}
			}
			r.o.Say("A real guest would now stay down until you run ftctl failover. The test does this for its own guest.")
			return r.orderFailover(ctx, g.Recovery == overview.RecoveryForce)
		})
	})
}

// awaitPower waits until the powered-off host is online again, because it still has the guest's old copy. If it stays offline,
// the removal of the guest reports that.
func (r *round) awaitPower(ctx context.Context) {
	prompted := false
	_ = await(ctx, operatorTimeout, func() error {
		s, err := r.cluster.Status(ctx)
		if err != nil {
			return notYet{err}
		}
		// r.Host is the host on which the guest started, whose power was cut. Settled means that the leader has a report from
		// every live host, and therefore knows about the old copy.
		if h := s.HostsByName()[r.Host]; h != nil && h.State == ft.StateAlive && s.Settled {
			return nil
		}
		if !prompted {
			r.o.Say("Power %s on again. The test waits for it, and then removes its guest there.", r.Host)
		}
		prompted = true
		return notYet{errors.New("the host is offline")}
	})
}
