package selftest

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// hostsAtOnce is how many hosts are queried concurrently.
const hostsAtOnce = 8

// plan decides what a self-test will do, before anything is changed. It fills in the hosts of the result, and its rounds, each
// of which tests one guest on two hosts. It adds a failure for each selected host that cannot take part.
func (t *Test) plan(ctx context.Context) error {
	status, err := t.cluster.Status(ctx)
	if err != nil {
		return err
	}
	if err := checkClusterReady(status); err != nil {
		return err
	}
	if err := t.checkNoPlan(ctx, status); err != nil {
		return err
	}
	snapshot, err := t.cluster.Snapshot(ctx)
	if err != nil {
		return err
	}
	selected, err := t.selectHosts(snapshot)
	if err != nil {
		return err
	}
	queryErrs := t.queryHosts(ctx, status)
	var usable []ft.HostID
	for _, h := range status.Hosts {
		if slices.Contains(selected, h.Name) && t.admit(h, queryErrs[h.Name]) {
			usable = append(usable, h.Name)
		}
	}
	if t.o.PowerCut != "" {
		return t.planPowerCut(ctx, snapshot, usable)
	}
	if len(usable) < 2 && len(t.result.Failures) > 0 { // The failures already explain why there are too few hosts.
		return nil
	}
	if len(usable) < 2 {
		return exit.New(exit.Usage, "a self-test needs two hosts that take guests, in different fault domains", "see ftctl hosts")
	}
	rounds, unpaired := pairUp(snapshot, usable)
	t.addRounds(rounds, unpaired)
	return nil
}

// checkClusterReady returns an error if the cluster would delay the test's requests, or has more important work to do.
func checkClusterReady(s overview.Status) error {
	switch {
	case !s.Settled:
		return exit.New(exit.Unavailable, "not every host has reported to the leader: "+s.Unsettled, "try again in a moment")
	// The leader stops moving and creating replicas when many hosts fail at once.
	case s.Brake != "":
		return exit.New(exit.Refused, "replicas cannot be created right now: "+s.Brake, "see ftctl status")
	case s.Controls != nil && !s.Controls.Maintenance.Over():
		return exit.New(exit.Refused, "maintenance is in progress", "try again when ftctl maintain status shows that it has finished")
	}
	return operation.ErrorIfPaused(operation.PauseOf(s))
}

// checkNoPlan returns an error if the test would interfere with a plan for other guests. The test's moves would join a running
// plan, and would replace the record of one that has ended.
func (t *Test) checkNoPlan(ctx context.Context, s overview.Status) error {
	if s.Run == nil || s.Run.Outcome == ft.RunDone {
		return nil
	}
	v, err := t.cluster.Run(ctx, operation.CurrentRun)
	if err != nil || v.Run.Plan.OnlySelftests() {
		return err
	}
	if v.Run.Outcome == ft.RunRunning || !v.RepairedUntil.IsZero() {
		return exit.New(exit.Unavailable, "the leader is still working on plan "+v.Run.Plan.ID, "try again when ftctl plan show reports that it has finished")
	}
	if s.Controls != nil && len(s.Controls.Drains) > 0 && v.Run.HoldsDrains(*s.Controls) {
		hint := "finish it, or end it with ftctl drain --abort " + text.Shell(s.Controls.Drains[0].Target)
		return exit.New(exit.Refused, "a drain was cancelled, and would continue after the test's first copy", hint)
	}
	return nil
}

// selectHosts returns the hosts that the options select, or all hosts if the options name none.
func (t *Test) selectHosts(s ft.Snapshot) (selected []ft.HostID, err error) {
	if len(t.o.Hosts) > 0 {
		selected, err = operation.SelectHosts(s, "--hosts: ", t.o.Hosts...)
		return append(selected, t.o.PowerCut), err
	}
	for _, h := range s.Hosts {
		selected = append(selected, h.Name)
	}
	return selected, nil
}

// queryHosts updates t.hostReports from every live host except witnesses. It includes hosts that are not selected, because they
// may hold the remains of an earlier test. It returns the error of each query by host.
func (t *Test) queryHosts(ctx context.Context, s overview.Status) map[ft.HostID]error {
	t.hostReports = map[ft.HostID]wire.SelftestHost{}
	queryErrs := map[ft.HostID]error{}
	var mu sync.Mutex
	for batch := range slices.Chunk(s.Hosts, hostsAtOnce) {
		var queries sync.WaitGroup
		for _, h := range batch {
			if h.State != ft.StateAlive || h.IsWitness() {
				continue
			}
			queries.Go(func() {
				offer, err := t.cluster.SelftestHost(ctx, h.Name)
				mu.Lock()
				defer mu.Unlock()
				queryErrs[h.Name] = err
				if err == nil {
					t.hostReports[h.Name] = offer
				}
			})
		}
		queries.Wait()
	}
	return queryErrs
}

// admit adds a selected host to the result, and reports whether the host can take part. queryErr is the host's error from
// queryHosts.
func (t *Test) admit(h overview.HostStatus, queryErr error) bool {
	listed := Host{Name: h.Name}
	if offer, ok := t.hostReports[h.Name]; ok {
		listed.Hardware = &offer.Hardware
	}
	named := slices.Contains(t.o.Hosts, string(h.Name)) || h.Name == t.o.PowerCut
	if !named {
		listed.Skipped = whyNoGuests(h)
	}
	t.result.Hosts = append(t.result.Hosts, listed)
	if listed.Skipped != "" {
		return false
	}
	err := t.checkHost(h, queryErr)
	if err != nil {
		t.fail(failureOf(stepPrepare, err, h.Name))
	}
	return err == nil
}

// whyNoGuests returns "witness", "cordoned" or "draining" for a host that deliberately accepts no guests, and an empty string
// for any other host.
func whyNoGuests(h overview.HostStatus) string {
	switch {
	case h.IsWitness():
		return "witness"
	case h.Cordoned:
		return "cordoned"
	case h.Draining:
		return "draining"
	}
	return ""
}

// checkHost returns an error if a host cannot run the test guest or its replica.
func (t *Test) checkHost(h overview.HostStatus, queryErr error) error {
	switch {
	case whyNoGuests(h) != "":
		return &finding{code: ft.RefusedDestination, cause: fmt.Sprintf("%s does not accept guests (%s)", h.Name, whyNoGuests(h)), remedy: "choose another host; see ftctl hosts"}
	case h.State != ft.StateAlive:
		return &finding{code: ft.RefusedUnreachable, cause: fmt.Sprintf("%s is %v", h.Name, h.State), remedy: "start that host and its agent, or select the others with --hosts"}
	case queryErr != nil:
		return queryErr
	case t.hostReports[h.Name].Hardware.Accelerator == "":
		return &finding{code: ft.RefusedMachine, cause: fmt.Sprintf("%s has no QEMU for x86, which the test guest needs", h.Name), remedy: "install qemu-system-x86 on that host"}
	}
	if refusal := h.Unable.Refusal(h.Name, ft.MechanismMirror); refusal != nil {
		return refusal
	}
	_, err := t.poolOn(h.Name)
	return err
}

// poolOn returns the storage pool for a test guest that starts on the host.
func (t *Test) poolOn(host ft.HostID) (wire.SelftestPool, error) {
	for _, pool := range t.hostReports[host].Pools {
		if t.o.Pool == "" || pool.Name == t.o.Pool {
			return pool, nil
		}
	}
	cause := fmt.Sprintf("%s has no active storage pool on its own disks", host)
	if t.o.Pool != "" {
		cause = fmt.Sprintf("%s has no active storage pool %q on its own disks", host, t.o.Pool)
	}
	return wire.SelftestPool{}, &finding{code: codePool, cause: cause}
}

// addRounds adds the planned rounds to the result, and a failure for each host in unpaired.
func (t *Test) addRounds(rounds []Round, unpaired map[ft.HostID]error) {
	for _, r := range rounds {
		pool, _ := t.poolOn(r.Host) // checkHost has confirmed that the pool exists.
		r.Outcome = NotRun
		r.Pool = pool.Name
		r.PoolType = pool.Type
		t.result.Rounds = append(t.result.Rounds, r)
	}
	for _, h := range t.result.Hosts {
		if err := unpaired[h.Name]; err != nil {
			t.fail(failureOf(stepPrepare, err, h.Name))
		}
	}
}

func (t *Test) fail(f Failure) { t.result.Failures = append(t.result.Failures, f) }
