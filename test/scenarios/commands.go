package scenarios

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ctl"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

const (
	// refusedWithin is how long a refusal may take in a calm cluster.
	refusedWithin = 30 * time.Second
	// endsWithin is how long a command may take while all hosts are online.
	endsWithin = 200 * time.Second
	// patience is how long the operator lets a command wait for an offline host or a paused cluster before interrupting it.
	patience = 45 * time.Second
)

// untruthful is the reason for skipping a command that truthful rejects.
const untruthful = "the operator would vouch for something untrue"

// command is one run of ftctl. Its Result and took are set when done is closed.
type command struct {
	Result
	args      Step
	user      string // no other command has the same user
	began     time.Time
	took      time.Duration
	done      chan struct{}
	interrupt context.CancelFunc
	kill      context.CancelFunc
	// cancelledAt is when Ctrl-C was pressed.
	cancelledAt time.Time
	// isNearFault is true if a host was offline while the command ran, or the cluster had no time to notice a fault or a repair.
	isNearFault bool
	// calm is true if the cluster was calm when the command started. overlapped is true if another command, a virsh action or a
	// fault occurred while the command ran.
	calm, overlapped bool
}

// unhelpful matches error output that no command may produce, such as an empty reason, a formatting mistake or a raw libvirt
// error.
var unhelpful = regexp.MustCompile(`\A\s*\z|: *\n\z|: *\nftctl: hint|\(\)|%!|<nil>|libvirt error|context (canceled|deadline exceeded)`)

// stalePlan matches the error about a stale plan. Only ftctl plan apply may fail with it, because other commands make their own
// plans.
var stalePlan = regexp.MustCompile(`plan \S+ is stale`)

func (c *command) summary() string {
	return fmt.Sprintf("exit %d: %s", c.Code, Step(strings.Fields(c.Stdout+c.Stderr)))
}

func (c *command) String() string {
	return fmt.Sprintf("\"ftctl %s\" exited with %d: %s", c.args, c.Code, Step(strings.Fields(c.errorOutput())))
}

// errorOutput returns the errors and hints that the command printed, without its progress messages.
func (c *command) errorOutput() (text string) {
	for line := range strings.Lines(c.Stderr) {
		if strings.HasPrefix(line, "ftctl:") {
			text += line
		}
	}
	return text
}

func (c *command) failed() bool {
	return c.Code != exit.Done && c.Code != exit.Interrupted && c.Code != killed
}

func (c *command) undisturbed() bool { return c.calm && !c.overlapped }

// run runs an ftctl command and waits for it to exit.
func (p *player) run(args Step) *command {
	c := p.begin(args)
	p.end(c)
	return c
}

// request runs the command of a step, and follows the advice in a refusal.
func (p *player) request(args Step) *command {
	mustSucceed := p.mustWork(args)
	c := p.run(args)
	if mustSucceed && c.failed() {
		p.fail(found(Expectation, "nothing justifies a refusal, but %v", c))
	}
	p.last = c
	p.followRefusal(c)
	return c
}

// withFlag returns a command with a further flag.
func withFlag(args Step, flag string) Step {
	end := slices.Index(append(slices.Clone(args), "--"), "--")
	return slices.Concat(args[:end], Step{flag}, args[end:])
}

// begin starts an ftctl command in the background, and adds --yes if the command changes something. If confirming would vouch
// for something untrue (see truthful), it adds --dry-run instead.
func (p *player) begin(args Step) *command {
	p.promises = nil
	on, answer := p.operatorHost(), "--yes"
	if !p.truthful(args) {
		answer = "--dry-run"
	}
	if changes(args) && !args.has(answer) {
		if answer == "--dry-run" {
			p.countSkip(untruthful)
		}
		args = withFlag(args, answer)
	}
	p.joint.begins(args, p.subjects(args))
	for _, g := range p.subjects(args) {
		g.begins(args)
		if args[0] == "standalone" {
			on = g.primaryHost
		}
		if args.has("--outdated") {
			p.noteUnmarkedCopy(g)
		}
	}
	for _, g := range p.guests {
		g.lossAccepted = g.lossAccepted || args[0] == "forget" && args.has(string(g.primaryHost)) && !args.has("--dry-run")
	}
	p.fewerVoters = p.fewerVoters || args[0] == "voters"
	ctx, cancel := context.WithCancel(context.Background())
	alive, kill := context.WithCancel(context.Background())
	p.users++
	c := &command{
		args: args, user: fmt.Sprint(userPrefix, p.users), began: time.Now(),
		done: make(chan struct{}), interrupt: cancel, kill: kill, calm: p.calm(), overlapped: p.isBusy(),
	}
	if args.has("--dry-run") {
		p.dryRuns = append(p.dryRuns, c)
	}
	p.overlap()
	p.running = append(p.running, c)
	go func() {
		defer close(c.done)
		c.Result = p.ftctl(ctx, Process{On: on, User: c.user, Killed: alive.Done()}, args)
		c.took = time.Since(c.began)
	}()
	return c
}

// expect waits for the scenario's last command, and checks that the command's summary matches pattern.
func (p *player) expect(pattern string) {
	if p.last == nil {
		p.skip("expect", "no command has run")
		return
	}
	p.end(p.last)
	if got := p.last.summary(); !regexp.MustCompile(pattern).MatchString(got) {
		p.fail(found(Expectation, "got %q, want %q", got, pattern))
	}
}

// await repeats the scenario's last command until its summary matches pattern. The command must be read-only.
func (p *player) await(pattern string) {
	if p.last == nil || changes(p.last.args) {
		p.skip("await", "no command can be repeated")
		return
	}
	p.until(noticedWithin, func() bool {
		p.last = p.run(p.last.args)
		return regexp.MustCompile(pattern).MatchString(p.last.summary())
	})
	p.expect(pattern)
}

// changes reports whether args is an ftctl command that changes something, rather than a read-only one.
func changes(args Step) bool {
	c, _, err := ctl.Command().Find(args)
	return err == nil && c.Flags().Lookup("yes") != nil && (c.Name() != "points" || slices.ContainsFunc([]string{"--now", "--hold", "--check"}, args.has))
}

// truthful reports whether the facts that an operator vouches for by confirming the command are true. For example, forcing a
// failover vouches that the guest is not running on a host that is merely cut off.
func (p *player) truthful(args Step) bool {
	if args[0] == "forget" && len(args) > 1 {
		return p.isOff(ft.HostID(args[1]))
	}
	if args[0] == "free" { // free vouches that the other hosts are permanently lost, which scenarios do not model
		return false
	}
	insists := args[0] != "stop" && (args.has("--force") || args.has("--outdated"))
	for _, g := range p.subjects(args) {
		switch {
		case args[0] == "standalone":
			return p.healthy(g.primaryHost) && p.calm()
		case insists && !p.healthy(g.primaryHost) && !p.isOff(g.primaryHost):
			if own, _ := p.copyOn(g, g.primaryHost); own.Active || !own.Marked { // Nothing keeps an unprotected guest from starting.
				return false
			}
		}
	}
	return true
}

// subjects returns the guests that a command may change.
func (p *player) subjects(args Step) []*guest {
	if args.has("--dry-run") || isAboutCopies(args) {
		return nil
	}
	if args.has("--all") {
		return p.living()
	}
	var named []*guest
	for _, word := range args {
		if g := p.guest(word); g != nil {
			named = append(named, g)
		}
	}
	if args[0] == "start" || args[0] == "stop" || args[0] == "restore" {
		return named
	}
	return named[:min(len(named), 1)]
}

// end waits for c to exit. It interrupts c if the scenario has failed, or if the scenario itself has blocked c for longer than
// patience.
func (p *player) end(c *command) {
	for began := time.Now(); slices.Contains(p.running, c); p.collect() {
		select {
		case <-c.done:
			continue
		case <-time.After(time.Second):
		}
		p.observe()
		if time.Since(began) > endsWithin {
			p.fail(found(Answer, "ftctl %s did not exit in time", c.args))
		}
		if p.failure != nil || time.Since(began) > patience && c.args[0] != "forget" && p.blocksCommands() {
			p.interrupt(c)
		}
	}
}

// blocksCommands reports whether the scenario has caused a condition that legitimately keeps commands waiting: an impaired
// host, a paused cluster or paused maintenance.
func (p *player) blocksCommands() bool {
	if p.impaired() {
		return true
	}
	controls := p.status().Controls
	if controls == nil {
		return false
	}
	return controls.Pause != nil || controls.Maintenance != nil && controls.Maintenance.Phase == ft.MaintenancePaused
}

// collect checks the commands that have exited, and records the desired states that they requested.
func (p *player) collect() {
	p.running = slices.DeleteFunc(p.running, func(c *command) bool {
		select {
		case <-c.done:
		default:
			return false
		}
		p.observe()
		p.logf("  ftctl %s: exit %d after %.1f s%s", c.args, c.Code, c.took.Seconds(), quote(c.Stdout+c.Stderr))
		p.fail(c.check())
		p.checkRefusalLoses(c)
		p.checkFailback(c)
		c.isNearFault = p.impaired() || c.began.Sub(p.disturbedAt) < noticedWithin
		p.checkCancelled(c)
		p.recordEffects(c)
		if c.mayLeaveOperation() {
			p.unwatched = append(p.unwatched, c)
		}
		return true
	})
	p.collectUnwatched()
}

// recordEffects updates the model with what a command has done, or may have done.
func (p *player) recordEffects(c *command) {
	for _, g := range p.subjects(c.args) {
		g.ended(c)
	}
	p.joint.ended(c, p.subjects(c.args))
	p.followRule(c)
}

// check returns a Finding if the command failed without a useful reason, or took too long to be refused.
func (c *command) check() error {
	switch {
	case c.failed() && unhelpful.MatchString(cmp.Or(c.errorOutput(), c.Stdout)): // ftctl verify gives its reason on standard output
		return found(Answer, "%v", c)
	case c.args[0] != "plan" && stalePlan.MatchString(c.errorOutput()):
		return found(Answer, "%v", c)
	case c.undisturbed() && strings.Contains(c.errorOutput(), "ftagent does not answer"):
		return found(Answer, "although that agent runs, %v", c)
	case c.Code == exit.Refused && c.undisturbed() && c.took > refusedWithin:
		return found(Answer, "only after %v, %v", c.took.Round(time.Second), c)
	}
	return nil
}

// overlap records that something else has happened while the running commands were in progress.
func (p *player) overlap() {
	for _, c := range p.running {
		c.overlapped = true
	}
}

// join waits for all running commands, and for a limited time for the operations that commands have left running.
func (p *player) join() {
	for len(p.running) > 0 {
		p.end(p.running[0])
	}
	p.until(patience, func() bool { return !p.isBusy() || p.blocksCommands() })
}

func (p *player) interruptAll() {
	for _, c := range p.running {
		p.interrupt(c)
	}
	p.join()
}
