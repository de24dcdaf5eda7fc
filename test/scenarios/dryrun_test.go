package scenarios

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// This file compares the dry run of each command with its real run. What the real run does is observed on the hosts, and not
// taken from ftctl.

// quietFor is how long the cluster must have had no event before all work of a command counts as done.
const quietFor = 8 * time.Second

// promisedCopies matches the amounts of data that a dry run announces.
var promisedCopies = regexp.MustCompile(`up to (\d+) GiB (?:to copy|are copied)`)

// everyKindOfWork has commands that copy data or move guests, in situations in which they do.
const everyKindOfWork = `
with confirm
guest g1 host-a
guest g2 host-a
guest g3 host-c
ftctl protect g1 --to host-c --replicas 2
ftctl protect g2
ftctl protect g3 --to host-a
ftctl stop --all --wait 40s
ftctl start --all
ftctl stop g2 --wait 40s
ftctl drain host-a --primaries
ftctl drain host-a --abort
ftctl start g2
ftctl failback --all
ftctl protect g3 --allowed-hosts rack=fd1,rack=fd3
ftctl rebalance
ftctl unprotect g3
ftctl protect --all --replicas 3
`

// lossAndMaintenance has the other commands that copy data.
const lossAndMaintenance = `
with confirm
guest g1 host-a
guest g2 host-c
ftctl rule set g* --delay 10s
ftctl switch g1 --to host-b
ftctl protect g2 --to @g2.free --move
ftctl maintain host-b --each true --wait 30s
ftctl maintain @g1 --each true --wait 30s --temporary-replicas
off @g1
wait 25
ftctl failover g1
`

// movesGuests has the choices that cause several steps of work, which are rare among all choices.
var movesGuests = []choice{
	{30, "ftctl drain NEAR --primaries; release"},
	{10, "ftctl drain rack=fd1|rack=fd2 -|--primaries; release"},
	{10, "ftctl maintain NEAR --each true --wait 30s -|--temporary-replicas"},
	{10, "ftctl protect --all --replicas 1|2|3"},
}

func TestDryRunsMatchRealRuns(t *testing.T) {
	tally := countSkips(t)
	for name, text := range map[string]string{"every kind of work": everyKindOfWork, "loss and maintenance": lossAndMaintenance} {
		list, err := Parse(text)
		must(t, err)
		t.Run(name, func(t *testing.T) { compareRuns(t, list) })
	}
	// These scenarios take about three times as long as other random ones.
	for seed := *from; seed < *from+max(*count/3, 1); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { tally.add(compareRuns(t, drawCommands(seed))) })
	}
}

// drawCommands returns a random scenario from the choices that consist only of commands.
func drawCommands(seed uint64) List {
	hasOtherSteps := regexp.MustCompile(`(^|; |\.\.\. )(virsh|off|cut|halt|kill|restart|mend|prove|advice|sweep|guest|&)`)
	choices := slices.DeleteFunc(slices.Concat(anything, movesGuests), func(c choice) bool { return hasOtherSteps.MatchString(c.steps) })
	d := generator{random: rand.New(rand.NewPCG(seed, 1))}
	for _, guest := range []string{"g1", "g2", "g3"} {
		d.add(d.fill("guest G host-a|host-a|ANY", guest))
	}
	d.add("ftctl protect --all --replicas 1|1|2")
	for range 5 {
		d.add(strings.ReplaceAll(d.fill(d.choose(choices), d.oneOf("g1|g2|g3")), " ... ", "; "))
	}
	return d.list
}

// compareRuns plays a scenario, and precedes each of its commands with a dry run. The step "release" ends all drains.
func compareRuns(t *testing.T, list List) (progress Progress) {
	tier.Check(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var story transcript
		world := newSimWorld(t, list, agentsLog(&story))
		world.copyGiB = 1
		p := newPlayer(world, SkipsPass, &story)
		defer p.interruptAll()
		p.awaitLeader()
		for _, step := range list {
			p.step = step
			p.logf("> %s", step)
			switch resolved, ok := p.resolve(step); {
			case !ok || p.failure != nil:
			case step[0] == "release":
				p.endPauses()
				p.liftControls()
			case step[0] == "ftctl" && changes(resolved[1:]) && !step.has("--dry-run"):
				p.compare(resolved[1:])
			default:
				p.play(resolved)
			}
		}
		p.checkEvents()
		progress = Progress{list, p.skipped}
		outcome{progress, story.String(), p.failure}.report(t)
	})
	return progress
}

// compare runs a command as a dry run and then for real, and checks the prediction.
func (p *player) compare(args Step) {
	if !p.truthful(args) {
		p.countSkip(untruthful)
		return
	}
	if args[0] == "standalone" {
		p.countSkip("the dry run of standalone would run on another host than the real command")
		return
	}
	p.until(noticedWithin, func() bool { return len(p.status().Guests) >= len(p.guests) })
	before, events := p.placement(), p.lastEvent()
	dry := p.run(withFlag(args, "--dry-run"))
	if !maps.Equal(before, p.placement()) || p.lastEvent() != events {
		p.fail(found(DryRun, "ftctl %s has changed something", dry.args))
	}
	var actual *command
	copies := p.countCopies(func() {
		actual = p.run(args)
		p.awaitQuiet()
	})
	p.fail(checkPrediction(dry, actual))
	promised := 0
	for _, match := range promisedCopies.FindAllStringSubmatch(dry.Stdout, -1) {
		gib, _ := strconv.Atoi(match[1])
		promised += gib
	}
	// Each guest has 1 GiB of data.
	if copies > promised || copies < promised && !actual.failed() {
		p.fail(found(DryRun, "ftctl %s announced %d GiB, and the real run copied %d GiB", dry.args, promised, copies))
	}
	after := p.placement()
	for _, g := range p.guests {
		if before[g.uuid] != after[g.uuid] && !strings.Contains(dry.Stdout+dry.Stderr, g.name) {
			p.fail(found(DryRun, "ftctl %s does not name %s, which changed from %s to %s", dry.args, g.name, before[g.uuid], after[g.uuid]))
		}
	}
}

// placement describes, by UUID, where each guest and its replicas are.
func (p *player) placement() map[string]string {
	all := map[string]string{}
	for _, g := range p.guests {
		for _, c := range p.world.Copies(g.uuid) {
			all[g.uuid] += fmt.Sprintf("%s(replica=%v)", c.Host, c.Replica)
		}
	}
	return all
}

// lastEvent returns the newest event, other than a change of status. The leader records those with a delay.
func (p *player) lastEvent() string {
	events := p.query("events", "-o", "json", "--kind", "operator", "--kind", "plan", "--kind", "move", "--kind", "failover")
	lines := strings.Split(strings.TrimSpace(events.Stdout), "\n")
	return lines[len(lines)-1]
}

// awaitQuiet waits until the leader has finished all work, including the rebuilds that it has postponed.
func (p *player) awaitQuiet() {
	for last := ""; p.failure == nil && last != p.lastEvent(); {
		last = p.lastEvent()
		p.sleep(quietFor)
		p.until(repairedWithin, func() bool { return !slices.ContainsFunc(p.status().Guests, awaitsReplica) })
	}
}

// awaitsReplica reports whether the leader is going to create a replica for a guest, after a delay or because of a standing rule.
func awaitsReplica(g overview.GuestStatus) bool {
	if g.Rule != nil && g.State == overview.ServiceRunning {
		return g.Rule.Stage == ft.RuleWaiting || g.Rule.Stage == ft.RuleCopying
	}
	return g.Recovery == overview.RecoveryResync
}

// countCopies returns how often a guest has appeared on another host while do was running.
func (p *player) countCopies(do func()) int {
	type place struct {
		uuid string
		host ft.HostID
	}
	places := func() map[place]bool {
		all := map[place]bool{}
		for _, g := range p.guests {
			for _, c := range p.world.Copies(g.uuid) {
				all[place{g.uuid, c.Host}] = true
			}
		}
		return all
	}
	ctx, stop := context.WithCancel(context.Background())
	result := make(chan int)
	previous := places()
	go func() {
		n := 0
		for ; ctx.Err() == nil; time.Sleep(writeEvery) {
			current := places()
			for at := range current {
				if !previous[at] {
					n++
				}
			}
			previous = current
		}
		result <- n
	}()
	do()
	stop()
	return <-result
}
