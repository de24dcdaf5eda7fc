package ctl

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/help"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/client"
	"ftagent/internal/operation/protect"
	"ftagent/internal/operation/replicas"
)

const protectLong = `Protects a guest against the loss of its host, by giving it a replica on a host in another fault
domain, such as another rack. The guest keeps running, or stays off, and its definition does not
change. ftagent chooses the replica's host, unless you use --to. If you name several guests, they are
protected one after another with the same flags, and the first failure ends the command.

By default, the guest's disks are mirrored: QEMU writes each block to both hosts. If the guest's host is
lost, the guest boots on the other host with all the data that it had written.

--replicas gives a mirrored guest up to three replicas, each in a separate fault domain if there are
enough fault domains. The guest is protected as long as one replica is in sync. The flag also changes
the number of replicas of a guest that is already protected or, with --all, of all protected guests.

--priority and --after set the order of guests that start together, after a failover or a power
failure. "ftctl drill" shows the order.

--allowed-hosts keeps the guest and its replicas on the hosts that match one of the names or labels.
If a copy is on another host, "ftctl rebalance" moves it. --prefer sets the host on which the guest
should normally run. By default, that is the host on which it is protected.

A guest on a NAT or routed network is degraded until it has an address hook, because its clients
would lose it in a failover. --no-clients states that no client needs its address. The command asks
for that statement on a terminal, and --yes does not make it.

For a guest that is already protected, you can change --priority, --after, --allowed-hosts, --prefer,
--no-clients, --separation and --separate-by, and you can add --require-watchdog.

The leader creates the replica, and retries if an attempt fails. Ctrl-C only stops the progress
display; to end the attempts, run "ftctl cancel" or "ftctl unprotect". A cancelled command keeps the
copies that have finished, and leaves a guest that has got none unprotected, as before. Run the command
again to watch the progress, or if the guest has lost its replica.

--all protects every guest that has no replica, in the whole cluster, on one host, or in one fault
domain such as rack=fd2. It skips guests that are shut off, unless you add --stopped. It first lists
where each replica will go, and then syncs a few guests at a time, within policy.limits. After Ctrl-C,
the cluster finishes the syncs in progress, but no new ones start; run the command again to continue.
The exit code is 0 if every running guest is protected, and 1 if some could not be protected.

--kind colo runs a second instance of the guest in lock-step, which takes over with the guest's
memory, disks and TCP connections. This slows the guest down, and needs twice the guest's memory on
the other host. A guest whose network uses vhost first needs a new QEMU process. In that case, the
command tells you so, and changes nothing until you choose a method. --migrate HOST live-migrates the
guest to HOST (and back again, with --back). --restart shuts the guest down and starts it again.
--dry-run shows what is needed.`

func (a *app) protectCommand() *cobra.Command {
	var request wire.ProtectRequest
	var spec ft.ReplicaSpec
	var replicaHost, migrateTo, separation, kind string
	var back, all, move, stopped bool
	c := &cobra.Command{
		Use:     "protect GUEST... | --all [HOST|LEVEL=NAME]",
		Short:   "Protect a guest against the loss of its host",
		Long:    protectLong,
		Example: "  ftctl protect web\n  ftctl protect web --replicas 2\n  ftctl protect web --to host-c --yes\n  ftctl protect --all --dry-run\n  ftctl protect --all rack=fd2 --yes\n  ftctl protect web --kind colo --migrate host-b --back",
		Args:    someOrAll("GUEST", &all),
	}
	f := c.Flags()
	f.SortFlags = false
	f.StringVar(&kind, "kind", "", "`KIND` of protection: mirror replicates the disks; colo runs a second instance in lock-step (default: mirror, or protect.kind)")
	f.IntVar(&spec.Count, "replicas", 0, "`NUMBER` of replicas of a mirrored guest, 1 to 3 (default: as before, or protect.replicas of the leader)")
	f.BoolVar(&all, "all", false, "protect every guest without a replica, or those on a host or in a fault domain")
	f.BoolVar(&stopped, "stopped", false, "with --all: also protect guests that are shut off, including templates")
	f.BoolVar(&spec.Restart, "restart", false, "if a new QEMU process is needed, shut the guest down and start it")
	f.StringVar(&migrateTo, "migrate", "", "if a new QEMU process is needed, live-migrate the guest to this `HOST`")
	f.BoolVar(&back, "back", false, "with --migrate: return to the guest's own host afterwards")
	f.StringVar(&replicaHost, "to", "", "`HOST` for the replica (default: the one that balances the load best)")
	f.BoolVar(&move, "move", false, "with --to: move a replica of a mirrored guest there, while it stays protected")
	f.BoolVar(&request.Strict, "strict", false, "in later moves, pause the guest while memory is copied, so that it is never unprotected")
	f.BoolVar(&request.RequireWatchdog, "require-watchdog", false, "start the mirrored guest elsewhere only after a watchdog or a fence device has stopped its host, or when you confirm")
	f.StringVar((*string)(&request.ActivityLog), "activity-log", "", "`WHEN` the mirrored guest keeps an activity log, which avoids a full comparison after a crash: auto, always or never (default: replication.activity_log)")
	f.StringVar(&separation, "separation", "", "`LEVEL` at which guest and replica must differ, if wider than the policy's")
	separateByFlag(c, &request.SeparateBy, "`LABELS` in which guest and replica must differ, instead of policy.separation: host, or rack,power")
	help.SetApart(c, "Flags for COLO pairs:", "restart", "migrate", "back", "strict")
	start := a.startFlags(c)
	hosts := hostsFlags(c)
	a.planRunFlags(c)
	completeFlag(c, "separation", levelNames())
	completeFlag(c, "kind", []string{"colo", "mirror"})
	return a.setAction(c, func(ctx context.Context, args []string) error {
		if separation != "" {
			if err := request.Separation.UnmarshalText([]byte(separation)); err != nil {
				return usage(c, "--separation: %v", err)
			}
		}
		if err := checkOneSeparation(c, request.SeparateBy); err != nil {
			return err
		}
		if kind != "" {
			if err := request.Kind.UnmarshalText([]byte(kind)); err != nil || !request.Kind.IsMirroredOrCOLO() {
				return usage(c, "--kind %q: want colo or mirror", kind)
			}
		}
		request.Start = start()
		request.Hosts = hosts()
		setsOrder := request.Start != (ft.StartSpec{})
		moveConflicts := all || spec.Count > 0 || setsOrder
		namesHost := migrateTo != "" || replicaHost != ""
		needsOneGuest := spec.Restart || namesHost || !a.waitForPlan
		switch {
		case all && setsOrder:
			return usage(c, "--priority and --after apply to a single guest, and cannot be combined with --all")
		case all && request.Hosts.Preferred != nil:
			return usage(c, "--prefer applies to guests that you name, and cannot be combined with --all")
		case migrateTo != "" && spec.Restart:
			return usage(c, "--migrate and --restart cannot be combined")
		case migrateTo != "" && !a.waitForPlan:
			return usage(c, "--migrate needs --wait: the guest is protected after its migration")
		case move && (replicaHost == "" || !a.waitForPlan), move && moveConflicts:
			return usage(c, "--move requires --to HOST, and cannot be combined with --all, --replicas, --priority, --after or --wait=false")
		case stopped && !all:
			return usage(c, "--stopped requires --all; a guest that you name is protected even if it is shut off")
		case back && migrateTo == "":
			return usage(c, "--back requires --migrate HOST")
		case all && needsOneGuest:
			return usage(c, "--restart, --migrate, --to and --wait=false apply to a single guest, and cannot be combined with --all")
		}
		hasCOLOFlags := request.Strict || spec.Restart || migrateTo != ""
		if kind == "" && hasCOLOFlags {
			request.Kind = ft.MechanismCOLO
		}
		if err := checkReplicas(c, spec.Count, request.Kind); err != nil {
			return err
		}
		if spec.Count > 1 {
			request.Kind = ft.MechanismMirror
		}
		cl, err := a.cluster()
		switch {
		case err != nil:
			return err
		case all:
			survey := protect.Survey{Request: request, Replicas: spec.Count, Stopped: stopped}
			return a.askingAgain(ctx, func() error { return a.protectAll(ctx, cl, strings.Join(args, ""), survey) })
		}
		request.To = ft.HostID(replicaHost)
		spec.Host = ft.HostID(replicaHost)
		goal := protect.Protect{Request: request, Spec: spec, Move: move, Repairs: true}
		if migrateTo != "" {
			goal.Migrate = &wire.MigrateSpec{Host: ft.HostID(migrateTo), Back: back, Secondary: spec.Host, Separation: request.Separation, SeparateBy: request.SeparateBy}
			goal.Migrate.AllowedHosts = request.Hosts.AllowedHosts()
		}
		return a.askingAgain(ctx, func() error { return a.protect(ctx, cl, goal, args) })
	})
}

// checkReplicas returns a usage error if --replicas is out of range, or is more than a guest of this kind can have.
func checkReplicas(c *cobra.Command, count int, kind ft.Mechanism) error {
	switch {
	case c.Flags().Changed("replicas") && (count < 1 || count > ft.MaxReplicas):
		return usage(c, "--replicas %d: want 1 to %d", count, ft.MaxReplicas)
	case count > 1 && kind.Has(ft.LockStep):
		return usage(c, "--replicas %d is for mirrored guests: a COLO pair has one secondary", count)
	}
	return nil
}

// protect previews a goal for each of the named guests, and submits it for all of them. If a guest is refused or not confirmed, the
// guests before it are still protected.
func (a *app) protect(ctx context.Context, cl Cluster, goal protect.Protect, names []string) error {
	r, err := a.preview(ctx, cl)
	if err != nil {
		return err
	}
	if err := checkDestination(&r.Status, "ftctl protect", names); err != nil {
		return err
	}
	goal.Scope = operation.Scope{Named: true, Detach: !a.waitForPlan}
	all := goal
	var checked client.Checked
	var refusal error
	for i, name := range names {
		a.Yes = r.IsConfirmed // Each guest needs its own confirmation.
		one := goal
		one.Guests = []operation.Guest{operation.GuestNamed(r.Status, name)}
		var p *proposal
		if p, refusal = a.confirmProtect(ctx, cl, r, &one, len(names) > 1); refusal != nil {
			if later := names[i+1:]; len(later) > 0 {
				a.Warn("the command ends at %s, and skips %s", name, phrase.SomeOf(later))
			}
			break
		}
		if p != nil {
			all.Guests, all.NoClients = append(all.Guests, one.Guests...), append(all.NoClients, one.NoClients...)
			checked = checked.And(p.checked)
		}
	}
	if len(all.Guests) == 0 || ft.CauseOf(refusal) == ft.CauseChanged || ctx.Err() != nil {
		return cmp.Or(refusal, ctx.Err())
	}
	show := a.display(a.Progress)
	if len(all.Guests) > 1 {
		show = a.changedPerResult(show)
	}
	return cmp.Or(a.client(cl, show).Do(ctx, &all, checked), refusal)
}

// changedPerResult returns a display in which the key "changed" of each result covers only the time since the previous result.
func (a *app) changedPerResult(show func(context.Context, wire.Remark) error) func(context.Context, wire.Remark) error {
	return func(ctx context.Context, remark wire.Remark) error {
		if remark.Kind == wire.RemarkResult || remark.Kind == wire.RemarkDetached {
			defer a.Changed.Store(false)
		}
		return show(ctx, remark)
	}
}

// confirmProtect shows the effect of a goal with one guest, and asks for confirmation. It returns nil if it has printed the result instead.
// It does not do so for one of several guests, whose results the operation prints in order, except in a dry run.
func (a *app) confirmProtect(ctx context.Context, cl Cluster, r *operation.Run, goal *protect.Protect, isOneOfSeveral bool) (*proposal, error) {
	p, err := a.propose(ctx, cl, r, goal)
	if err != nil {
		return nil, err
	}
	mustSubmit := len(p.Steps) > 0 || p.checked.Joins || isOneOfSeveral
	if a.isDryRun || !mustSubmit {
		return nil, a.printProtectPreview(ctx, p, r.Status, goal)
	}
	if len(goal.Preview.Checked.LocalNetworks) > 0 && goal.Request.Hosts.NoClients == nil {
		noClients, err := a.askNoClients(ctx, goal.Guests[0].Name)
		if err != nil {
			return nil, err
		}
		if noClients {
			goal.NoClients = goal.Guests
		}
	}
	if p.Question == "" {
		return p, nil
	}
	return p, a.askToConfirm(ctx, nothingChanged, "%s", p.Question)
}

// printProtectPreview prints the result of a dry run, or of a command that has nothing to do. Like the real run, it fails if the guest
// would not get all of its replicas.
func (a *app) printProtectPreview(ctx context.Context, p *proposal, s overview.Status, goal *protect.Protect) (err error) {
	preview, request := goal.Preview, goal.Request
	request.Guest = goal.Guests[0].Name
	for _, remark := range preview.Remarks {
		err = cmp.Or(err, p.client.Show(ctx, remark))
	}
	var value any = preview.Checked
	if preview.Value != nil {
		value = preview.Value
	} else if preview.Plan.Moves != nil {
		value = preview.Plan
	}
	err = cmp.Or(err, a.Print(value, func(page *ui.Page) {
		switch preview.Kind {
		case protect.PreviewResult:
			page.Linef("%s", cmp.Or(preview.Text, ui.DryRun))
		case protect.PreviewProtection:
			page.WouldProtect(request, preview.Checked, preview.Places, preview.Replicas)
			page.EndDryRun(a.workEstimate(ctx, preview.Copies))
		case protect.PreviewSettings, protect.PreviewCount:
			page.WouldPlace(preview.Checked.Images, "%s", preview.Text)
			page.EndDryRun(a.workEstimate(ctx, preview.Copies))
		case protect.PreviewMove:
			page.WouldPlace(preview.Checked.Images, "%s", preview.Text)
			page.EndDryRun(a.estimate(ctx, preview.Plan))
		case protect.PreviewMigration:
			page.Proposal(preview.Plan, s.Hosts, operation.PauseOf(s))
			page.Linef("then it is protected; " + ui.DryRun)
		}
	}))
	if shortfall := preview.Checked.Shortfall; err == nil && shortfall != nil {
		return exit.New(exit.Failed, replicas.DescribeShortfall(request.Guest, shortfall), shortfall.Remedy)
	}
	return err
}
