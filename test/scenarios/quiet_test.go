package scenarios

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// This file checks that ordinary actions on a healthy cluster raise no warning, however briefly. A pause, a suspension of mirroring and
// a change of disks are not among them, because they really take a guest's protection away.

const quiet Check = "an ordinary action on a healthy cluster raises no warning"

// sampleEvery is how often the status is read. It is no divisor of the agents' intervals, so the samples drift against them.
const sampleEvery = 130 * time.Millisecond

// everydayActions has each kind of ordinary action once, for a guest with one replica and for one with two.
const everydayActions = `
guest g1 host-a
guest g2 host-a
ftctl protect g1
ftctl protect g2 --replicas 2
ftctl stop --all --wait 40s
ftctl start --all
ftctl switch g2
ftctl leader transfer
virsh g1 suspend
wait 1
virsh g1 resume
ftctl protect g2 --to @g2.free --move
virsh g1 shutdown
wait 1
virsh g1 start
wait 2
ftctl resize g2 vda +8MiB
wait 1
ftctl stop g2 --wait 40s
ftctl start g2
wait 1
ftctl stop g2 --wait 40s
ftctl switch g2
ftctl start g2
ftctl unprotect g1
`

// ordinary lists the actions that must raise no warning. Each leaves the guest running and protected.
//
// A switchover of a guest with two replicas to the one in its own rack is missing. It outdates the other replica, so the loss of
// that rack would really lose writes until the resync is complete.
var ordinary = []choice{
	{4, "ftctl unprotect G; wait 0|4; ftctl protect G --replicas 1|1|2"},
	{3, "ftctl protect G --replicas 1|2"},
	{2, "ftctl protect G --to @G.free --move"},
	{4, "ftctl switch G"},
	{2, "ftctl protect G --replicas 1; ftctl switch G --to ANY"},
	{4, "ftctl stop G --wait 40s -|--force; wait 0|4; ftctl start G"},
	{1, "ftctl stop --all --wait 40s; wait 0|4; ftctl start --all"},
	{1, "ftctl stop G --wait 40s; ftctl unprotect G; ftctl protect G; ftctl start G"},
	{3, "virsh G shutdown|destroy|managedsave; wait 2|4; virsh G start; wait 2"},
	{1, "virsh G suspend; wait 2|4; virsh G resume"},
	{1, "ftctl reboot G"},
	{1, "ftctl autostart G on|off"},
	{1, "ftctl resize G vda +8MiB"},
	{1, "ftctl verify G"},
	{2, "ftctl drain @G|@G.1 --primaries; release; ftctl failback --all"},
	{1, "ftctl rebalance -|--switch"},
	{1, "ftctl stop G --wait 40s; ftctl switch G; wait 0|8|35; ftctl start G"},
	{1, "ftctl leader transfer"},
}

// stopAfterReturn stops a guest on a host that remembers an older definition of it.
const stopAfterReturn = `
guest g1 host-e
ftctl protect g1 --replicas 2
ftctl stop g1 --wait 40s
ftctl unprotect g1
ftctl protect g1
ftctl start g1
wait 1
ftctl switch g1
wait 2
ftctl switch g1
wait 1
virsh g1 destroy
wait 2
`

func TestOrdinaryActionsRaiseNoWarning(t *testing.T) {
	tally := countSkips(t)
	for name, steps := range map[string]string{"everyday actions": everydayActions, "a stop after a return": stopAfterReturn} {
		list, err := Parse(steps)
		must(t, err)
		t.Run(name, func(t *testing.T) { playQuietly(t, list) })
	}
	for seed := *from; seed < *from+*count/4; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { tally.add(playQuietly(t, drawOrdinary(seed))) })
	}
}

// drawOrdinary returns a random scenario without faults.
func drawOrdinary(seed uint64) List {
	d := generator{random: rand.New(rand.NewPCG(seed, 2))}
	for _, guest := range []string{"g1", "g2"} {
		d.add(d.fill("guest G ANY; ftctl protect G --replicas 1|2", guest))
	}
	for range 5 {
		d.add(d.fill(d.choose(ordinary), d.oneOf("g1|g2")) + "; wait 1|1|8")
	}
	return d.list
}

// playQuietly plays a scenario, and fails if the status shows a problem at any time. The step "release" ends all drains.
func playQuietly(t *testing.T, list List) (progress Progress) {
	tier.Check(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var story transcript
		world := newSimWorld(t, list, agentsLog(&story))
		p := newPlayer(world, SkipsPass, &story)
		defer p.interruptAll()
		p.awaitLeader()
		client, err := world.hosts[Hosts[0]].client(time.Second)
		must(t, err)
		defer client.Close()
		ctx, stop := context.WithCancel(t.Context())
		result := make(chan error)
		go func() { result <- p.watchForProblems(ctx, client.Status) }()
		for _, step := range append(list, Step{"wait", "2"}) {
			p.step = step
			p.logf("> %s", step)
			switch resolved, ok := p.resolve(step); {
			case !ok || p.failure != nil:
			case step[0] == "release":
				p.liftControls()
			default:
				p.play(resolved)
			}
		}
		stop()
		p.fail(<-result)
		progress = Progress{list, p.skipped}
		outcome{progress, story.String(), p.failure}.report(t)
	})
	return progress
}

// watchForProblems reads the status until ctx ends, and returns an error that lists its problems and its degraded guests. While the
// status is unavailable or not settled, it also asks ftctl check, which otherwise only repeats the problems.
func (p *player) watchForProblems(ctx context.Context, status func(context.Context) (overview.Status, error)) error {
	var all []string
	seen, samples := map[string]bool{}, 0
	note := func(problem string) {
		if !seen[problem] {
			p.logf("  %s", problem)
			all = append(all, problem)
		}
		seen[problem] = true
	}
	for ; ctx.Err() == nil; time.Sleep(sampleEvery) {
		s, err := status(ctx)
		if ctx.Err() == nil && (err != nil || !s.Settled) {
			if check := p.world.Ftctl(context.Background(), Process{On: Hosts[0]}, []string{"check"}); check.Code != 0 {
				note(check.Stdout)
			}
		}
		if err != nil {
			continue
		}
		samples++
		for _, c := range summary.Conditions(&s, time.Now()) {
			note(fmt.Sprintf("%v: %s", c.Severity, c.Text))
		}
		for _, g := range summary.Where(&s, func(g *overview.GuestStatus) bool { return summary.DisplayStateOf(g) == summary.Degraded }) {
			note(g.Name + " is shown as degraded")
		}
	}
	switch {
	case samples == 0:
		return found(quiet, "the status could never be read")
	case len(all) > 0:
		return found(quiet, "%s", strings.Join(all, "\n"))
	}
	return nil
}
