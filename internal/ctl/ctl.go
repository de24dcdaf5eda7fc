// Package ctl implements the commands of ftctl. A command parses its arguments, sends requests to an agent, and prints the
// result. It submits a change that takes several steps to the leader (see submit.go), and most of the formatting is in package ui.
//
// Commands that change something share the flags --dry-run, --yes and --reason (see change.go). Many read-only commands can
// work on a file from "ftctl cluster dump" instead of a cluster (see source.go). In the code, a "pair" is the cluster's record
// of a protected guest and its replicas.
package ctl

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/cluster/api"
	"ftagent/internal/config"
	"ftagent/internal/ctl/help"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/monitor/webui"
)

// Options holds the arguments, streams and environment of one run of ftctl.
type Options struct {
	Version string   // Version is the version of ftctl.
	Args    []string // Args are the arguments, without the program's name.
	Stdin   io.Reader
	Stdout  io.Writer
	Stderr  io.Writer
	Getenv  func(string) string // Getenv reads the environment. If it is nil, the environment is empty.
	// By identifies the caller as user@host. It is recorded in the cluster state.
	By string
	// ConfigFile, ArchiveFile and Socket are the default paths of the agent's configuration, the archive's configuration and
	// the agent's socket. Flags override them. An empty path is replaced with one that does not exist, so that a test cannot
	// reach an installed agent by accident. See WithInstalledPaths.
	ConfigFile, ArchiveFile, Socket string
	// Root is the directory under which libvirt's certificates are written. An empty string means /.
	Root string
	// Start starts the agent's service. If it is nil, ftctl tells the operator how to start the agent.
	Start func(context.Context) error
	// RunProgram runs the programs with which libvirt is prepared. If it is nil, libvirt is not prepared.
	RunProgram func(ctx context.Context, name string, args ...string) (string, error)
	// StartArchive starts or restarts the archive's service. If it is nil, ftctl tells the operator how to start the archive.
	StartArchive func(context.Context) error
	// ReloadLibvirt makes libvirt reload its certificates, and disconnect the given hosts. If it is nil, libvirt is not reloaded.
	ReloadLibvirt func(ctx context.Context, disconnect []ft.HostID) error
	// Journal returns the log of this host's agent. If it is nil, "ftctl bundle" omits the log.
	Journal func(context.Context) ([]byte, error)
	// IgnoreHangUp makes the process survive the loss of its terminal. It is nil if the command does not have a process of its
	// own.
	IgnoreHangUp func()
	// Connect returns a client for a target. If it is nil, the real API client is used.
	Connect func(Target) (Cluster, error)
	// OnResult, if not nil, is called with each result as -o json would print it, whatever the output format is. command is the
	// command's name, such as "rule set". Tests use it to validate all results against the published JSON Schema.
	OnResult func(command string, result []byte)

	// embedded is true for a command that "ftctl web" runs inside its own process.
	embedded bool
	// shown is set for a command of a button in the web UI. Its dry run fills it in.
	shown *webui.Shown
}

// WithInstalledPaths returns a copy of the options with the paths that an installed package uses.
func (o Options) WithInstalledPaths() Options {
	o.ConfigFile = config.DefaultPath
	o.ArchiveFile = config.ArchivePath
	o.Socket = DefaultSocket
	return o
}

// Run runs one ftctl command and returns its exit code (see package exit). If ctx is cancelled, the command stops immediately
// with exit code 130, but work that the cluster has begun continues.
func Run(ctx context.Context, o Options) int {
	if o.Getenv == nil {
		o.Getenv = func(string) string { return "" }
	}
	o.ConfigFile = cmp.Or(o.ConfigFile, "/nonexistent/ftagent.toml")
	o.ArchiveFile = cmp.Or(o.ArchiveFile, "/nonexistent/archive.toml")
	o.Socket = cmp.Or(o.Socket, "/nonexistent/ftagent.sock")
	if o.Connect == nil {
		o.Connect = connect
	}
	a := newApp(o)
	root := a.root()
	root.SetArgs(append([]string{}, o.Args...)) // With a nil slice, cobra would use the process's arguments.
	root.SetIn(o.Stdin)
	root.SetOut(o.Stdout)
	root.SetErr(o.Stderr)
	return a.reportError(ctx, cmp.Or(execute(ctx, root), a.Err()))
}

// Command returns the root command with all subcommands, for generating manual pages and completions.
func Command() *cobra.Command { return newApp(Options{}.WithInstalledPaths()).root() }

// app holds the state of one run of ftctl: its streams, its global flags and cached responses.
type app struct {
	*ui.Console
	o Options

	dumpFile     string         // dumpFile is the value of --from-dump. It is empty if the command uses a cluster.
	dump         *snapshot.Dump // dump is the content of dumpFile. It is nil until the file has been read.
	target       Target
	displayNames map[string]string // displayNames maps pair names to display names. It is nil until first needed.
	cachedStatus *overview.Status  // cachedStatus supplies details for progress output. It is nil until first needed.

	// These are the values of --exit-code, --dry-run and --wait, which several commands have.
	useExitCode, isDryRun, waitForPlan bool

	command *cobra.Command // command is the running command. It is nil until the command line is parsed.
	changes atomic.Int32   // changes counts the changes that the command has made.
}

func newApp(o Options) *app {
	a := &app{o: o}
	a.Console = &ui.Console{Stdin: o.Stdin, Stdout: o.Stdout, Stderr: o.Stderr, Getenv: o.Getenv, DisplayName: a.displayName, HostWithDomain: a.hostWithFaultDomain, DataGiB: a.dataGiBOf}
	if o.OnResult != nil {
		a.OnResult = func(result []byte) { o.OnResult(strings.TrimPrefix(a.command.CommandPath(), "ftctl "), result) }
	}
	return a
}

const rootLong = `ftctl protects KVM guests (virtual machines) against the loss of a host or a whole rack. It keeps
replicas of their disks on other hosts, and starts the guests there after a failure.

ftctl connects to the agent on this host, or to the agent on another host if you use --host. Every
agent forwards requests to the cluster's leader. With --from-dump FILE, read-only commands and dry
runs use a file written by "ftctl cluster dump" instead of a cluster.

Tables are shortened to fit the terminal (or COLUMNS). Use -o wide to see everything, and -o json in
scripts.

Exit codes:

    0     success
    1     failure
    2     wrong usage or input
    3     the answer is no (only with --exit-code)
    4     there is no leader, or the agent is unreachable; try again
    5     a safety check refused the command, and nothing was changed
    130   interrupted

"ftctl check" uses the exit codes of monitoring plugins instead.

Each command has a manual page named ftctl-COMMAND. For operations and troubleshooting, see
"man 7 ftagent".`

const rootExample = `  ftctl status                       show which guests are protected
  ftctl protect web --replicas 2     mirror its disks to two other hosts
  ftctl switch web --to rack=fd2     move it to that rack while it runs
  ftctl failover --all               start the guests of a dead host elsewhere
  ftctl drain host-b --primaries     empty a host for maintenance`

// supportsDump is the key of the annotation that marks commands which support --from-dump.
const supportsDump = "offline"

// root builds the root command, with the global flags and all subcommands.
func (a *app) root() *cobra.Command {
	root := a.commandGroup(&cobra.Command{
		Use:     "ftctl",
		Short:   "Protect KVM guests against the loss of a host or a rack",
		Long:    rootLong,
		Example: rootExample,
	})
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error { return unknownFlag(c, err) })
	root.Version = a.o.Version
	root.SetVersionTemplate("ftctl {{.Version}}\n")

	f := root.PersistentFlags()
	f.SortFlags = false
	f.VarP(&a.Format, "output", "o", "print a table, wide table, json or yaml")
	f.StringVar(&a.dumpFile, "from-dump", "", "read this `FILE` from ftctl cluster dump instead of a cluster; - is standard input")
	f.StringVar(&a.target.Host, "host", "", "connect to the agent on this host, `NAME[:port]`, over TLS")
	f.StringVar(&a.target.Socket, "socket", a.o.Socket, "connect to the agent at this unix `SOCKET`")
	f.StringVar(&a.target.CA, "tls-ca", "", "with --host: CA certificate `FILE` (default: from [tls] in ftagent.toml)")
	f.StringVar(&a.target.Cert, "tls-cert", "", "with --host: client certificate `FILE` (default: from [tls])")
	f.StringVar(&a.target.Key, "tls-key", "", "with --host: client key `FILE` (default: from [tls])")
	f.DurationVar(&a.target.Timeout, "timeout", 10*time.Second, "give up after this `TIME` without a response")
	f.BoolVar(&a.NoColor, "no-color", false, "print no colors (the default with NO_COLOR or without a terminal)")
	completeFlag(root, "output", ui.FormatNames)

	a.addCommands(root)
	extendDurationFlags(root)
	// cobra keeps completions in a global map, which would leak every command of a process that runs many.
	if slices.Contains(a.o.Args, cobra.ShellCompRequestCmd) || slices.Contains(a.o.Args, cobra.ShellCompNoDescRequestCmd) {
		a.registerCompletions(root)
	}
	help.Install(root)
	installOverview(root)
	return root
}

// addCommands adds all subcommands, in the groups in which the help lists them. Everyday tasks come first.
func (a *app) addCommands(root *cobra.Command) {
	add := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, c := range commands {
			c.GroupID = title
			root.AddCommand(c)
		}
	}
	add("Show the cluster's state", a.statusCommand(), a.guestsCommand(), a.hostsCommand(), a.operationsCommand(), a.eventsCommand(), a.reportCommand(), a.webCommand())
	add("Protect guests", a.protectCommand(), a.unprotectCommand(), a.drillCommand())
	add("Work with a guest", a.startCommand(), a.stopCommand(), a.rebootCommand(), a.consoleCommand(), a.switchCommand(), a.resizeCommand())
	add("Recover a guest", a.failoverCommand(), a.failbackCommand(), a.pointsCommand(), a.restoreCommand())
	add("Maintain hosts", a.drainCommand(), a.maintainCommand(), a.doctorCommand())

	add("Advanced, for guests and their copies", a.autostartCommand(), a.discardCommand(), a.ruleCommand(), a.suspendMirrorCommand(),
		a.testBootCommand(), a.verifyCommand(), a.virshCommand())
	add("Advanced, for hosts and emergencies", a.cordonCommand(), a.uncordonCommand(), a.okToStopCommand(), a.fenceCommand(), a.forgetCommand(),
		a.freeCommand(), a.standaloneCommand())
	add("Advanced, for placement", a.rebalanceCommand(), a.planCommand(), a.cancelCommand(), a.pauseCommand(), a.resumeCommand(), a.migrationsCommand(),
		a.explainCommand(), a.preflightCommand(), a.placeCommand(), a.whatIfCommand(), a.matrixCommand(), a.pairCommand(), a.pairsCommand(), a.groupCommand())
	add("Advanced, for monitoring", a.auditCommand(), a.bundleCommand(), a.checkCommand(), a.historyCommand(), a.notifyCommand())
	const setUp = "Advanced, for setup"
	add(setUp, a.clusterCommand(), a.configCommand(), a.exportCommand(), a.applyCommand(), a.joinCommand(), a.selftestCommand(), a.archiveCommand(),
		a.labelsCommand(), a.leaderCommand(), a.votersCommand(), a.caCommand(), a.keyringCommand(), a.versionCommand())
	root.SetHelpCommandGroupID(setUp)
	root.SetCompletionCommandGroupID(setUp)
}

// setAction sets the function that command c runs, and returns c. Errors that cobra reports before the action starts are usage
// errors; later errors are not.
func (a *app) setAction(c *cobra.Command, action func(ctx context.Context, args []string) error) *cobra.Command {
	c.RunE = func(c *cobra.Command, args []string) error {
		a.command = c
		if err := a.checkGlobalFlags(c); err != nil {
			return err
		}
		run := func() error { return action(c.Context(), args) }
		// A command that changes something is never abandoned, because it must report or undo unfinished work.
		makesChanges := c.Flags().Lookup("dry-run") != nil && !a.isDryRun
		if makesChanges {
			a.Changed = new(atomic.Bool)
			a.surviveHangUp(c)
			return a.addResumeHint(c, run())
		}
		return runAbandonable(c.Context(), interruptGrace, run)
	}
	return c
}

// interruptGrace is how long ftctl waits for an interrupted read-only command to return.
const interruptGrace = 100 * time.Millisecond

// runAbandonable runs work that may not notice the cancellation of ctx, such as a calculation or a read from a pipe. After
// cancellation, it waits at most grace for the work to return. Then it gives up and returns errStillRuns.
func runAbandonable(ctx context.Context, grace time.Duration, work func() error) error {
	ended := make(chan error, 1)
	go func() { ended <- work() }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-ended:
		return err
	case <-time.After(grace):
		return errors.Join(ctx.Err(), errStillRuns)
	}
}

// setClusterAction is like setAction, but also passes a cluster client to the action. Use it for a command that has no flags to
// validate before it connects.
func (a *app) setClusterAction(c *cobra.Command, action func(ctx context.Context, cl Cluster, args []string) error) *cobra.Command {
	return a.setAction(c, func(ctx context.Context, args []string) error {
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		return action(ctx, cl, args)
	})
}

// checkGlobalFlags returns a usage error if the global flags conflict with each other or with the command.
func (a *app) checkGlobalFlags(c *cobra.Command) error {
	changed := func(flag string) bool { return c.Flags().Changed(flag) }
	tls := changed("tls-ca") || changed("tls-cert") || changed("tls-key")
	switch {
	case changed("from-dump") && a.dumpFile == "":
		return usage(c, "--from-dump: the file name is empty")
	case a.dumpFile != "" && c.Annotations[supportsDump] == "":
		return usage(c, "--from-dump: %q needs a cluster, not a file", c.CommandPath())
	case a.dumpFile != "" && (changed("host") || changed("socket")):
		return usage(c, "--from-dump does not use a cluster: omit --host and --socket")
	case changed("host") && changed("socket"):
		return usage(c, "--host and --socket cannot be combined")
	case changed("host") && a.target.Host == "":
		return usage(c, "--host: the name is empty")
	case tls && !changed("host"):
		return usage(c, "--tls-ca, --tls-cert and --tls-key require --host")
	case a.target.Timeout <= 0:
		return usage(c, "--timeout %v: want more than 0", a.target.Timeout)
	}
	return api.CheckReason(a.target.Reason)
}

// commandGroup sets up a command that only contains subcommands. Without arguments, the command prints its help. An unknown subcommand
// is an error, whereas cobra would just print the help.
func (a *app) commandGroup(c *cobra.Command) *cobra.Command {
	c.Args = cobra.ArbitraryArgs
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return c.Help()
		}
		return unknownCommand(c, args[0])
	}
	c.SuggestionsMinimumDistance = 2
	return c
}

// configFlag adds --config, the path of the agent's configuration, to a command that reads or writes the agent's files.
func (a *app) configFlag(c *cobra.Command) {
	c.PersistentFlags().StringVar(&a.o.ConfigFile, "config", a.o.ConfigFile, "the agent's configuration `FILE`; its keys and certificates are in the same directory")
}

// noArgs returns a usage error if there are any arguments.
func noArgs(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		return usage(c, "%q takes no arguments: %q", c.CommandPath(), args[0])
	}
	return nil
}

// oneArg requires exactly one argument. name describes the argument in the error message.
func oneArg(name string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return usage(c, "%q: %s is missing", c.CommandPath(), name)
		}
		return maybeArg(c, args)
	}
}

// maybeArg accepts at most one argument.
func maybeArg(c *cobra.Command, args []string) error {
	if len(args) > 1 {
		return usage(c, "%q takes one argument: %q is unexpected", c.CommandPath(), args[1])
	}
	return nil
}

// oneOrAll requires exactly one argument, which name describes. With --all, it accepts at most one, a host or fault domain.
func oneOrAll(name string, all *bool) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if *all {
			return maybeArg(c, args)
		}
		return oneArg(name+", or --all,")(c, args)
	}
}

// someOrAll requires one or more arguments, which name describes. With --all, it accepts at most one, a host or fault domain.
func someOrAll(name string, all *bool) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if !*all && len(args) > 0 {
			return nil
		}
		return oneOrAll(name, all)(c, args)
	}
}

// valuesKey is the key of the flag annotation that lists the flag's possible values.
const valuesKey = "values"

// completeFlag declares the values that shell completion offers for a flag.
func completeFlag(c *cobra.Command, flag string, values []string) {
	c.Flag(flag).Annotations = map[string][]string{valuesKey: values}
}
