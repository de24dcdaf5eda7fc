package ctl

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/config"
	"ftagent/internal/ctl/attend"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/maintain"
)

// maintenance holds the flags of one run of "ftctl maintain", which performs rolling maintenance. One pass over all selected hosts
// is called a round, and the hosts that are worked on together form a batch. The leader drives the round
// (see maintain.Round), and ftctl runs the operator's program.
type maintenance struct {
	*app
	all, restartGuests  bool
	temporaryReplicas   bool
	failback            bool
	batchLevel, between string
	program             string
	atOnce              int
	healthyTimeout      time.Duration
}

const maintainLong = `Performs rolling maintenance, such as an upgrade, on a set of hosts. One run over all these hosts
is called a round. The command works through the hosts in batches. For each batch, it:

  1. moves the guests to other hosts, without stopping them;
  2. checks that the hosts can be stopped (see "ftctl ok-to-stop");
  3. runs your program on this machine, for all hosts of the batch in parallel, with the host's name
     as the last argument;
  4. waits until all hosts are healthy, and reopens the hosts of the batch;
  5. returns the guests that prefer these hosts (see "ftctl failback"), and evens out the replicas.

The leader's host comes last. A batch never contains half or more of the voters, or more members of
a group than the group can spare.

Your program can be an Ansible play or an ssh command, for example. It must not exit until its work
is done, and must then exit with 0. Any failure stops the round before the next batch. "ftctl
maintain status" shows the reason, "resume" continues the round, and "abort" ends it.

You can close the terminal during a round. If this machine is lost, the cluster reports that after
20 minutes, and "ftctl maintain resume --here" continues the round on another machine.

A guest with two or three replicas stays protected throughout. Its replicas stay where they are, and
only the data written in the meantime is copied. If a guest has a single replica, that replica is
copied to another host. A replica that no other host can accept stays, and its guest runs without it
while the host is offline. Before it starts, the command tells you how long each mirrored guest will
be unprotected. --temporary-replicas instead gives each of these guests a second replica, until the
round has finished with the guest's hosts or is aborted. The round does not start if no host could
take such a replica. The command also names the guests that will be degraded because the other hosts
cannot reserve enough memory. That does not stop the round.

The round does not start if some guests cannot be moved, for example because their disks are not on
shared storage. --restart-guests lets such guests go down with their host. Your program must then
start them again and wait until their services work, because a member of a group counts as available
as soon as its guest runs.`

func (a *app) maintainCommand() *cobra.Command {
	m := &maintenance{app: a}
	c := &cobra.Command{
		Use:   "maintain --all|HOST|LEVEL=NAME... --each PROGRAM",
		Short: "Upgrade or repair all hosts in turn, without downtime for guests",
		Long:  maintainLong,
		Example: `  ftctl maintain --all --each ./upgrade.sh
  ftctl maintain --all --by rack --each "ansible-playbook upgrade.yml --limit" --between 22:00-05:00
  ftctl maintain rack=r1 --at-once 2 --each ./firmware.sh --reason "BIOS 2.4"`,
		Args: cobra.ArbitraryArgs,
	}
	f := c.Flags()
	f.SortFlags = false
	f.BoolVar(&m.all, "all", false, "work on all healthy hosts")
	f.StringVar(&m.program, "each", "", "`PROGRAM` to run on this machine for each host")
	f.StringVar(&m.batchLevel, "by", "host", "work on all hosts of one `LEVEL` together: host, chassis or rack")
	f.IntVar(&m.atOnce, "at-once", 0, "work on at most `N` hosts of a fault domain at once (default: 1 by host, else all)")
	f.StringVar(&m.between, "between", "", "start batches only between these hours, local time: `HH:MM-HH:MM`")
	f.BoolVar(&m.restartGuests, "restart-guests", false, "let guests that cannot move shut down with their host")
	f.BoolVar(&m.temporaryReplicas, "temporary-replicas", false, "give guests with one replica a second one while the round needs it")
	leaveSnapshotsFlag(c)
	f.BoolVar(&m.failback, "failback", true, "return guests to their preferred hosts after each batch; --failback=false leaves them")
	f.DurationVar(&m.healthyTimeout, "wait", maintain.DefaultWait, "stop if a host is not healthy again after this `TIME`")
	a.changeFlags(c)
	c.AddCommand(m.statusCommand(), m.resumeCommand(),
		m.controlCommand("pause", "Pause the round", `Pauses the maintenance round. A program that is already running finishes first. The hosts of the
current batch stay closed to guests and replicas until you run "ftctl maintain resume".`, (*attend.Round).Pause),
		m.controlCommand("abort", "End the round, and reopen its hosts", `Ends the maintenance round. The hosts of the current batch accept guests again, whether or not their
work is done. The remaining hosts are skipped, and temporary replicas are removed.`, (*attend.Round).Abort))
	return a.setAction(c, func(ctx context.Context, args []string) error { return m.run(ctx, c, args) })
}

// run validates the flags, shows the batches and their effect on the guests, asks for confirmation, and runs the round.
func (m *maintenance) run(ctx context.Context, c *cobra.Command, args []string) error {
	level, err := ft.ParseLevel(m.batchLevel)
	switch {
	case err != nil:
		return usage(c, "--by: %v", err)
	case m.program == "":
		return usage(c, "--each is missing: give the program to run for each host")
	case m.all == (len(args) > 0):
		return usage(c, "name hosts or fault domains, or give --all")
	case m.atOnce < 0:
		return usage(c, "--at-once %d: want 1 or more", m.atOnce)
	case m.healthyTimeout < time.Second:
		return usage(c, "--wait %v: want 1s or more", m.healthyTimeout)
	}
	if _, err := maintain.IsWithinDailyPeriod(m.between, time.Now()); err != nil {
		return usage(c, "--between: %v", err)
	}
	round, err := m.loadRound(ctx)
	if err != nil {
		return err
	}
	if !round.State.Over() {
		return exit.New(exit.Refused, "maintenance is already in progress: "+round.State.String(), "ftctl maintain status, resume or abort")
	}
	snapshot, err := round.Leader.Snapshot(ctx)
	if err != nil {
		return err
	}
	s := &round.Run.Status
	hosts, skipped, err := m.hosts(snapshot, s, args)
	if err != nil {
		return err
	}
	next := &ft.Maintenance{
		Each: m.program, On: thisProcess(), Batches: maintain.Batches(s, hosts, level, m.atOnce), Restart: m.restartGuests, NoFailback: !m.failback,
		Between: m.between, WaitS: int64(m.healthyTimeout / time.Second),
	}
	if m.temporaryReplicas {
		next.Temporary = maintain.SingleReplicaPairs(s, hosts)
	}
	var preview maintain.Preview
	if err := round.Run.Try(ctx, func() (err error) {
		preview, err = maintain.PreviewOf(ctx, round.Leader, &round.Run.State, snapshot, next, m.leavesSnapshots())
		return err
	}); err != nil {
		return err
	}
	m.Show(func(p *ui.Page) {
		p.Batches(next.Batches, skipped, preview.Staying)
		p.StoppedGuests(summary.StoppedOn(s, hosts))
	})
	for _, remark := range preview.Remarks {
		round.Run.Log(remark)
	}
	m.showForecast(ctx, s, next, preview, snapshot.Policy.SyncBandwidthMiB)
	if preview.Refusal != nil {
		return preview.Refusal
	}
	if m.isDryRun {
		m.Show(func(p *ui.Page) {
			p.TotalWork(preview.Work)
			p.EstimateLine(m.workEstimate(ctx, preview.Work))
		})
		return m.Result(next, ui.DryRun)
	}
	if err := m.Confirm(ctx, preview.Question, nothingDone, "use --yes to start without confirmation"); err != nil {
		return err
	}
	if err := round.Begin(ctx, next); err != nil {
		return err
	}
	return m.runRound(ctx, round)
}

// showForecast prints how the next round affects the protected guests. bandwidthMiB is the limit for resyncs, or 0.
func (m *maintenance) showForecast(ctx context.Context, s *overview.Status, next *ft.Maintenance, preview maintain.Preview, bandwidthMiB int64) {
	ifStuck := "The round stops before the maintenance of such a guest's host."
	if m.restartGuests {
		ifStuck = "Such a guest stays on its host during the maintenance, because of --restart-guests."
	}
	m.Show(func(p *ui.Page) {
		if len(preview.WithoutSpareVoter) > 0 {
			p.NoVoterToSpare(preview.WithoutSpareVoter, len(s.Hosts))
		}
		p.Shortages(preview.Shortages, ifStuck)
		p.Exposures(preview.Exposures, m.lastRun(ctx), bandwidthMiB)
	})
	var names []string
	for _, pair := range next.Temporary {
		names = append(names, s.Called(pair))
	}
	if len(names) > 0 {
		m.Say("TEMPORARY REPLICA for %s: %s", phrase.Count(len(names), "guest"), phrase.SomeOf(names))
	}
}

// loadRound returns the cluster's current or last round. Its State is nil if there has been none.
func (m *maintenance) loadRound(ctx context.Context) (*attend.Round, error) {
	return attend.Load(ctx, attend.Options{
		Contact: m.target.Host, Client: m.client(nil, m.display(m.Progress)), LeaveSnapshots: m.leavesSnapshots(),
		Connect: func(host string) (operation.Cluster, error) { return m.connect(host) },
		Program: func(ctx context.Context, each string, h ft.HostID, concurrent bool) error {
			return runProgram(ctx, each, h, m.TextStream(), concurrent)
		},
	})
}

// hosts returns the hosts to maintain. With --all, it skips unhealthy hosts and describes their problems in skipped. It refuses
// to maintain the machine on which ftctl runs.
func (m *maintenance) hosts(snapshot ft.Snapshot, s *overview.Status, args []string) (hosts []ft.HostID, skipped []string, err error) {
	if !m.all {
		if hosts, err = operation.SelectHosts(snapshot, "", args...); err != nil {
			return nil, nil, err
		}
	}
	hosts, skipped, err = maintain.HealthyHosts(s, hosts)
	if i := slices.IndexFunc(hosts, m.thisMachineMatcher()); i >= 0 {
		err = exit.New(exit.Refused, fmt.Sprintf("this machine is one of the hosts, %s, and its restart would interrupt the round", hosts[i]), "run the command on another machine")
	}
	return hosts, skipped, err
}

// thisProcess identifies this machine and process, so that the cluster can record where a round runs.
func thisProcess() string {
	name, _ := os.Hostname() // Without a host name, the process ID has to suffice.
	return fmt.Sprintf("%s, process %d", name, os.Getpid())
}

// thisMachineMatcher returns a function that reports whether a host is this machine. It compares the host's name with the system's host
// name and with host.name in ftagent.toml. A short name matches the fully qualified name that starts with it.
func (a *app) thisMachineMatcher() func(ft.HostID) bool {
	var names []string
	if name, err := os.Hostname(); err == nil {
		names = append(names, name)
	}
	if data, err := text.ReadFile(a.o.ConfigFile); err == nil {
		if c, err := config.Parse(a.o.ConfigFile, data); err == nil {
			names = append(names, string(c.Host.Name))
		}
	}
	return func(h ft.HostID) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			ownShort, _, ownIsQualified := strings.Cut(name, ".")
			hostShort, _, hostIsQualified := strings.Cut(string(h), ".")
			return name == string(h) || (ownIsQualified != hostIsQualified && ownShort == hostShort)
		})
	}
}

func (m *maintenance) statusCommand() *cobra.Command {
	return m.setAction(&cobra.Command{
		Use: "status", Short: "Show the progress of the round", Args: noArgs,
		Long: `Shows the progress of the maintenance round: which hosts are being worked on, which step they are
in, and, if the round has stopped, the reason.`,
		Example: "  ftctl maintain status",
	}, func(ctx context.Context, _ []string) error {
		round, err := m.loadRound(ctx)
		if err != nil {
			return err
		}
		if round.State == nil {
			return m.Result(struct{}{}, "no maintenance has been run yet")
		}
		return m.Print(round.State, func(p *ui.Page) { p.Maintenance(round.State) })
	})
}

// setControlAction sets the action of a subcommand that controls the current round. The subcommand works from any machine, and
// is refused if no round is in progress.
func (m *maintenance) setControlAction(c *cobra.Command, action func(context.Context, *attend.Round) error) *cobra.Command {
	return m.setAction(m.changeFlags(c), func(ctx context.Context, _ []string) error {
		round, err := m.loadRound(ctx)
		if err != nil {
			return err
		}
		if round.State.Over() {
			return exit.New(exit.Refused, "no maintenance is in progress", "")
		}
		return action(ctx, round)
	})
}

// controlCommand builds a subcommand that controls the current round, and has no arguments or flags of its own.
func (m *maintenance) controlCommand(use, short, long string, do func(*attend.Round, context.Context) error) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Long: long, Example: "  ftctl maintain " + use, Args: noArgs}
	return m.setControlAction(c, func(ctx context.Context, round *attend.Round) error {
		if m.isDryRun {
			return m.printDryRun(round.State, "this would %s the round: %v", use, round.State)
		}
		if err := do(round, ctx); err != nil {
			return err
		}
		return m.Result(round.State, round.State.String())
	})
}

func (m *maintenance) resumeCommand() *cobra.Command {
	takeOver := false
	c := &cobra.Command{
		Use: "resume", Short: "Continue a round that was paused or has stopped", Args: noArgs,
		Long: `Continues a maintenance round. A paused round continues on the machine where it was running. A round
that has stopped after a failure continues on this machine. If the round's machine is lost, use --here
to continue on this machine.

To continue on this machine, the program given with --each must exist here. The program runs again
for each host for which it had not finished.`,
		Example: "  ftctl maintain resume\n  ftctl maintain resume --here",
	}
	c.Flags().BoolVar(&takeOver, "here", false, "continue the round on this machine")
	leaveSnapshotsFlag(c)
	return m.setControlAction(c, func(ctx context.Context, round *attend.Round) error {
		// newProcess stays empty if the round continues in the ftctl process that already runs it.
		newProcess := ""
		switch state := round.State; {
		case takeOver, state.Phase == ft.MaintenanceStopped && !state.Silent(time.Now()):
			newProcess = thisProcess()
		// The round's ftctl process has stopped reporting to the cluster.
		case state.Silent(time.Now()):
			return exit.New(exit.Refused, fmt.Sprintf("%s has not reported since %s", state.On, state.Seen.Format("15:04 (2 Jan)")), "run ftctl maintain resume --here to continue on this machine")
		case state.Phase == ft.MaintenancePaused && m.leavesSnapshots():
			return exit.New(exit.Refused, "--leave-snapshots does not apply to the process on "+state.On, "add --here to continue on this machine")
		// The phases before MaintenancePaused are those of a running round.
		case state.Phase < ft.MaintenancePaused:
			return exit.New(exit.Refused, "the round is already running on "+state.On, "if that machine is lost, use ftctl maintain resume --here")
		}
		if m.isDryRun {
			return m.printDryRun(round.State, "the round would continue on %s", cmp.Or(newProcess, round.State.On))
		}
		if err := round.Resume(ctx, newProcess); err != nil {
			return err
		}
		if newProcess == "" {
			return m.Result(round.State, fmt.Sprintf("%s, on %s", round.State, round.State.On))
		}
		return m.runRound(ctx, round)
	})
}
