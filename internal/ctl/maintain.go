package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// maintain is one run of the command.
type maintain struct {
	*app
	all, restart, yes bool
	by, between       string
	each, reason      string
	atOnce            int
	wait              time.Duration

	leader Cluster
	others []string        // hosts that --host could name instead
	is     *ft.Maintenance // as last seen
}

const maintainLong = `Works through the hosts in batches. For each batch it

  1. moves their guests to other hosts, without stopping them;
  2. checks that the hosts can be stopped (see "ftctl ok-to-stop");
  3. runs your program on this machine, with the host's name as its last argument, for
     all hosts of the batch at the same time;
  4. waits until all hosts are healthy, reopens those of the batch, and evens out the
     load.

The leader's host comes last. A batch never contains half of the voters, or more members
of a group than the group can spare.

The program (an Ansible play or an ssh command, for example) must exit with 0 when its
work is done, not before. Any failure stops the round before the next batch. "ftctl
maintain status" says why, "resume" continues, and "abort" ends the round. You may close
the terminal. If this machine is lost, the cluster reports that after 20 minutes, and
"resume --here" continues on another one.

Secondaries that no other host can take stay, and their pairs run without them while the
host is away. If guests cannot leave, because their disks are not on shared storage for
example, the round does not begin. --restart-guests lets them go down with their host.
Your program must then start them again and wait until their services work: a member of a
group counts as soon as its guest runs.`

func (a *app) maintainCommand() *cobra.Command {
	m := &maintain{app: a}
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
	f.BoolVar(&m.all, "all", false, "all healthy hosts")
	f.StringVar(&m.each, "each", "", "`PROGRAM` to run on this machine for each host")
	f.StringVar(&m.by, "by", "host", "work on all hosts of one `LEVEL` together: host, chassis or rack")
	f.IntVar(&m.atOnce, "at-once", 0, "work on at most `N` hosts of a fault domain at once (default: 1 by host, else all)")
	f.StringVar(&m.between, "between", "", "start batches only between these hours, local time: `HH:MM-HH:MM`")
	f.BoolVar(&m.restart, "restart-guests", false, "let guests that cannot move go down with their host")
	f.DurationVar(&m.wait, "wait", maintainWait, "stop if a host is not healthy again after this `TIME`")
	f.BoolVarP(&m.yes, "yes", "y", false, "do not ask")
	reasonFlag(c, &m.reason)
	c.AddCommand(m.statusCommand(), m.resumeCommand(),
		m.wordCommand("pause", "Pause the round", `A running program finishes first. Hosts that are being worked on stay closed until
"ftctl maintain resume".`, m.pause),
		m.wordCommand("abort", "End the round, and reopen its hosts", `Hosts that are being worked on take guests again, whether the work is done or not. The
remaining hosts are skipped.`, m.abort))
	return a.runs(c, func(ctx context.Context, args []string) error { return m.run(ctx, c, args) })
}

func (m *maintain) run(ctx context.Context, c *cobra.Command, args []string) error {
	level, err := ft.ParseLevel(m.by)
	switch {
	case err != nil:
		return usage(c, "--by: %v", err)
	case m.each == "":
		return usage(c, "--each is missing: give the program to run for each host")
	case m.all == (len(args) > 0):
		return usage(c, "name hosts or fault domains, or give --all")
	case m.atOnce < 0:
		return usage(c, "--at-once %d: want 1 or more", m.atOnce)
	case m.wait < time.Second:
		return usage(c, "--wait %v: want 1s or more", m.wait)
	}
	if _, err := within24h(m.between, time.Now()); err != nil {
		return usage(c, "--between: %v", err)
	}
	s, is, err := m.look(ctx)
	if err != nil {
		return err
	}
	if m.is = is; !m.is.Over() {
		return &failure{exitRefused, "a maintenance is under way: " + m.is.String(), "ftctl maintain status, resume or abort"}
	}
	hosts, sick, err := m.hosts(ctx, s, args)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(hosts, m.isHere()); i >= 0 {
		return &failure{exitRefused, fmt.Sprintf("this machine is one of the hosts, %s, and its restart would interrupt the round", hosts[i]), "run the command on another machine"}
	}
	next := &ft.Maintenance{Each: m.each, On: here(), Batches: batches(s, hosts, level, m.atOnce), Restart: m.restart, Between: m.between, WaitS: int64(m.wait / time.Second)}
	if err := m.show(ctx, s, next, sick); err != nil {
		return err
	}
	if !m.yes {
		if err := m.confirm(ctx, "Begin?", "nothing was done", "--yes begins without asking"); err != nil {
			return err
		}
	}
	if m.is != nil { // an earlier round
		next.Count = m.is.Count
	}
	m.is = next
	if err := m.write(ctx, func(*ft.Maintenance) {}); errors.Is(err, errChanged) {
		return &failure{exitRefused, "another maintenance has begun meanwhile: " + m.is.String(), "ftctl maintain status"}
	} else if err != nil {
		return err
	}
	return m.carry(ctx)
}

// here identifies this machine and process.
func here() string {
	name, _ := os.Hostname() // without a name, the process id must do
	return fmt.Sprintf("%s, process %d", name, os.Getpid())
}

// isHere returns what reports whether a host is this machine, by its host name or by host.name in its ftagent.toml.
func (m *maintain) isHere() func(ft.HostID) bool {
	var names []string
	if name, err := os.Hostname(); err == nil {
		names = append(names, name)
	}
	if data, err := os.ReadFile(m.o.ConfigFile); err == nil {
		if c, err := config.Parse(m.o.ConfigFile, data); err == nil {
			names = append(names, string(c.Host.Name))
		}
	}
	return func(h ft.HostID) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			short, _, long := strings.Cut(name, ".")
			host, _, full := strings.Cut(string(h), ".")
			return name == string(h) || long != full && short == host
		})
	}
}

// hosts returns the selected hosts. With --all, it leaves out those that are not healthy, and says what is wrong with them.
func (m *maintain) hosts(ctx context.Context, s *ft.Status, args []string) (in []ft.HostID, out []string, err error) {
	var named []ft.HostID
	if !m.all {
		v, err := m.now(ctx)
		if err != nil {
			return nil, nil, err
		}
		if named, err = selected(v, args); err != nil {
			return nil, nil, err
		}
	}
	for i := range s.Hosts {
		h := &s.Hosts[i]
		switch why := sick(h); {
		case !m.all && !slices.Contains(named, h.Name):
		case why != "":
			out = append(out, why)
		default:
			in = append(in, h.Name)
		}
	}
	if len(out) > 0 && (!m.all || len(in) == 0) {
		return nil, nil, &failure{exitRefused, "nothing was done: " + strings.Join(out, "; "), "repair these hosts first, or leave them out"}
	}
	return in, out, nil
}

// show prints what will happen. It refuses if guests would go down without permission. sick says which hosts are left out.
func (m *maintain) show(ctx context.Context, s *ft.Status, next *ft.Maintenance, sick []string) error {
	stays, never, err := m.stuck(ctx, s, next.Batches)
	if err != nil {
		return err
	}
	p := m.page(m.people())
	p.linef("MAINTENANCE of %s in %s", count(len(slices.Concat(next.Batches...)), "host"), countOf(len(next.Batches), "batch", "batches"))
	for i, b := range next.Batches {
		p.parf(8, "%4d  %s", i+1, someHosts(b))
	}
	if len(sick) > 0 {
		p.parf(4, "%s  %s", p.paint(styleWarn, "LEFT OUT"), strings.Join(sick, "; "))
	}
	if len(stays) > 0 {
		p.linef("%s", p.paint(styleWarn, "CANNOT LEAVE: "+count(len(stays), "guest")))
		for _, c := range byCause(stays, func(u *ft.Problem) string { return guestOf(u.Pair) }, func(u *ft.Problem) string { return u.Reason }) {
			p.parf(8, "    %s: %s", strings.Join(c.names, ", "), c.first.Reason)
		}
	}
	if _, err := io.WriteString(m.people(), p.String()); err != nil {
		return err
	}
	for _, pair := range s.Pairs {
		if err := m.noteEmptying(pair, slices.Concat(next.Batches...)); err != nil {
			return err
		}
	}
	if len(never) > 0 {
		return &failure{exitRefused, "nothing was done: " + strings.Join(never, "\n"), "solve this first, or leave these hosts out; --restart-guests does not help"}
	}
	if len(stays) > 0 && !m.restart {
		return &failure{exitRefused, "nothing was done: guests that cannot leave would go down with their hosts",
			"protect them (ftctl protect GUEST --kind mirror), or allow it with --restart-guests"}
	}
	return nil
}

// stuck lists the guests that cannot leave their hosts while running, named as in plans: HOST/GUEST. never are the reasons
// for which hosts cannot be stopped at all.
func (m *maintain) stuck(ctx context.Context, s *ft.Status, batches [][]ft.HostID) (stays []ft.Problem, never []string, err error) {
	now, err := m.now(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, batch := range batches {
		if why := votersLost(s, batch); why != "" {
			never = append(never, someHosts(batch)+": "+why)
		}
		for i := range s.Pairs {
			p := &s.Pairs[i]
			switch {
			case p.Primary == nil || !slices.Contains(batch, p.Primary.Host) || !p.Mechanism.OneGuest():
			case p.Secondary == nil:
				stays = append(stays, ft.Problem{Pair: string(p.Primary.Host) + "/" + p.Primary.Domain, Reason: "it has no secondary to which it could move (ftctl protect gives it one)"})
			case p.Protection != nil && p.Protection.Unready != "":
				never = append(never, fmt.Sprintf("%s cannot leave %s now: %s", p.Name, p.Primary.Host, p.Protection.Unready))
			case p.Protection != nil && slices.Contains([]ft.Protection{ft.ProtectionSeeding, ft.ProtectionUnprotected, ft.ProtectionDegraded}, p.Protection.State):
				never = append(never, fmt.Sprintf("%s cannot leave %s now, because its secondary is not complete: ftctl pairs %s", p.Name, p.Primary.Host, p.Name))
			}
		}
		members, err := membersStay(now, batch)
		if err != nil {
			return nil, nil, err
		}
		stays = append(stays, members...)
		plan, err := m.leaving(ctx, m.leader, batch, true)
		if err != nil {
			return nil, nil, err
		}
		if plan == nil {
			return nil, nil, &failure{exitRefused, "the leader's ftagent is too old to move guests that are in no pair", "upgrade it"}
		}
		stays = append(stays, plan.Unresolved...)
	}
	return stays, never, nil
}

// membersStay lists the members of groups that no plan can move away from hosts.
func membersStay(now ft.Snapshot, hosts []ft.HostID) (out []ft.Problem, err error) {
	if len(membersStaying(ft.Plan{}, now.Groups, hosts)) == 0 {
		return nil, nil // none is there
	}
	o := planner.Options{Approach: ft.ApproachAuto, DrainOnly: true}
	for _, h := range hosts {
		o.Drain = append(o.Drain, string(h))
	}
	plan, err := planner.Plan(now, o)
	if err != nil {
		return nil, err
	}
	for _, m := range membersStaying(plan, now.Groups, hosts) {
		out = append(out, ft.Problem{Pair: string(m.Host) + "/" + m.Domain, Reason: fmt.Sprintf("%s (group %s)", m.Reason, m.group)})
	}
	return out, nil
}

// within24h reports whether a time is within a daily period, such as 22:00-05:00; empty: always.
func within24h(between string, t time.Time) (bool, error) {
	if between == "" {
		return true, nil
	}
	from, to, _ := strings.Cut(between, "-")
	a, err1 := time.Parse("15:04", from)
	b, err2 := time.Parse("15:04", to)
	if err1 != nil || err2 != nil || a.Equal(b) {
		return false, fmt.Errorf("%q: want such as 22:00-05:00", between)
	}
	minute := func(t time.Time) int { return 60*t.Hour() + t.Minute() }
	now, from1, to1 := minute(t), minute(a), minute(b)
	if from1 < to1 {
		return now >= from1 && now < to1, nil
	}
	return now >= from1 || now < to1, nil
}
