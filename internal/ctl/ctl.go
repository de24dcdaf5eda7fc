// Package ctl holds the commands of ftctl: parse, ask, print.
package ctl

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/config"
	"ftagent/internal/ctl/help"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ctl/workflow"
	"ftagent/internal/ft"
)

// Options are what the process passes to a run of ftctl.
type Options struct {
	Version string   // of ftctl
	Args    []string // without the program's name
	Stdin   io.Reader
	Stdout  io.Writer
	Stderr  io.Writer
	Getenv  func(string) string // nil: an empty environment
	// By is the caller, user@host, for the ledger.
	By string
	// ConfigFile is the agent's configuration, ArchiveFile the archive's, and Socket the agent's socket, unless a flag names another one.
	// Empty: there is none, so that a test cannot reach an installed agent by accident. See WithInstalledPaths.
	ConfigFile, ArchiveFile, Socket string
	// Root is the directory under which libvirt's certificates are written; empty: /.
	Root string
	// Start starts the agent as a service; nil: the operator is told how to.
	Start func(context.Context) error
	// StartArchive starts or restarts the service of an archive; nil: the operator is told how to.
	StartArchive func(context.Context) error
	// ReloadLibvirt makes libvirt read its certificates again; nil: it is left alone.
	ReloadLibvirt func(context.Context)
	// Journal returns the log of this host's agent; nil: bundles do not contain it.
	Journal func(context.Context) ([]byte, error)
	// IgnoreHangUp keeps the process alive without its terminal; nil: the caller is no process of its own.
	IgnoreHangUp func()
	// Connect returns the cluster of a target; nil: the agent's API is used.
	Connect func(Target) (Cluster, error)

	// inside marks one of the many commands of ftctl web. It gets no completions, because cobra keeps these, and with them the command, for ever.
	inside bool
}

// WithInstalledPaths returns the options with the paths that the package uses.
func (o Options) WithInstalledPaths() Options {
	o.ConfigFile = config.DefaultPath
	o.ArchiveFile = config.ArchivePath
	o.Socket = DefaultSocket
	return o
}

// Run runs one ftctl command and returns its exit code (see package exit). When ctx ends, the command stops immediately with
// exit code 130. Whatever the cluster is doing continues.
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
	root.SetArgs(append([]string{}, o.Args...)) // if it were nil, cobra would use the process's arguments
	root.SetIn(o.Stdin)
	root.SetOut(o.Stdout)
	root.SetErr(o.Stderr)
	return a.report(ctx, cmp.Or(root.ExecuteContext(ctx), a.Err()))
}

// Command returns the whole command line, for generating manual pages and completions.
func Command() *cobra.Command { return newApp(Options{}.WithInstalledPaths()).root() }

// app is one run of ftctl: its streams and its global flags.
type app struct {
	*ui.Console
	o Options

	snapshot string
	read     *ft.Snapshot // the content of --from-dump; nil: not read yet
	target   Target
	names    map[string]string // what people call the pairs, by their names; nil: not asked yet
	backdrop *ft.Status        // for details of a progress display; nil: not asked yet

	// Flags that several commands have.
	exitCode, dry, wait bool

	command *cobra.Command // the running command; nil until the command line is parsed
	changes atomic.Int32   // how many changes the command has made
}

func newApp(o Options) *app {
	a := &app{o: o}
	a.Console = &ui.Console{Stdin: o.Stdin, Stdout: o.Stdout, Stderr: o.Stderr, Getenv: o.Getenv, Called: a.called, Place: a.placeOf, DataGiB: a.dataOf}
	return a
}

const rootLong = `ftctl protects KVM guests against the loss of a host or a whole rack. It keeps replicas
of their disks on other hosts, and starts them there after a failure.

It talks to the agent on this host, or with --host to that on another host. Any agent
forwards requests to the leader. With --from-dump FILE, read-only commands and dry runs
use a file of "ftctl cluster dump" instead of a cluster.

Tables fit the terminal (or COLUMNS); -o wide shows everything. Scripts should use -o
json.

Exit codes: 0 success, 1 failure, 2 wrong usage or input, 3 the answer is no (only with
--exit-code), 4 no leader or not reachable: try again, 5 refused by a safety check, and
nothing was changed, 130 interrupted. ftctl check uses those of monitoring plugins
instead.

Man pages: ftctl-COMMAND for each command; "man 7 ftagent" for operations and
troubleshooting.`

const rootExample = `  ftctl status                       which guests are protected, and which not
  ftctl protect web --replicas 2     keep its disks on two more hosts
  ftctl switch web --to rack=fd2     move it there while it runs
  ftctl failover --all               start the guests of a dead host elsewhere
  ftctl drain host-b --primaries     empty a host for maintenance`

// offline marks the commands that work on --from-dump.
const offline = "offline"

func (a *app) root() *cobra.Command {
	root := a.group(&cobra.Command{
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
	f.StringVar(&a.snapshot, "from-dump", "", "read this `FILE` of ftctl cluster dump instead of a cluster; - is standard input")
	f.StringVar(&a.target.Host, "host", "", "talk to the agent on this host, `NAME[:port]`, over TLS")
	f.StringVar(&a.target.Socket, "socket", a.o.Socket, "talk to the agent at this unix `SOCKET`")
	f.StringVar(&a.target.CA, "tls-ca", "", "with --host: CA certificate `FILE` (default: from [tls] in ftagent.toml)")
	f.StringVar(&a.target.Cert, "tls-cert", "", "with --host: client certificate `FILE` (default: from [tls])")
	f.StringVar(&a.target.Key, "tls-key", "", "with --host: `FILE` with its key (default: from [tls])")
	f.DurationVar(&a.target.Timeout, "timeout", 10*time.Second, "give up after this `TIME` without an answer")
	f.BoolVar(&a.NoColor, "no-color", false, "print no colors (the default with NO_COLOR or without a terminal)")
	complete(root, "output", ui.FormatNames)

	a.addCommands(root)
	a.addEarlierNames(root)
	readSpans(root)
	if !a.o.inside {
		a.offerNames(root)
	}
	help.Install(root)
	installOverview(root)
	return root
}

// addCommands lists the commands of daily work by task, and all others after them.
func (a *app) addCommands(root *cobra.Command) {
	add := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, c := range commands {
			c.GroupID = title
			root.AddCommand(c)
		}
	}
	add("See what is going on", a.statusCommand(), a.guestsCommand(), a.hostsCommand(), a.eventsCommand(), a.webCommand())
	add("Protect guests", a.protectCommand(), a.unprotectCommand(), a.drillCommand())
	add("Work with a guest", a.startCommand(), a.stopCommand(), a.rebootCommand(), a.consoleCommand(), a.switchCommand(), a.resizeCommand())
	add("Bring a guest back", a.failoverCommand(), a.pointsCommand(), a.restoreCommand())
	add("Maintain hosts", a.drainCommand(), a.maintainCommand(), a.doctorCommand())

	add("Advanced, for guests and their copies", a.autostartCommand(), a.discardCommand(), a.ruleCommand(), a.suspendMirrorCommand(),
		a.testBootCommand(), a.verifyCommand(), a.virshCommand())
	add("Advanced, for hosts and emergencies", a.cordonCommand(), a.uncordonCommand(), a.okToStopCommand(), a.fenceCommand(), a.forgetCommand(),
		a.freeCommand(), a.standaloneCommand())
	add("Advanced, for placement", a.rebalanceCommand(), a.planCommand(), a.cancelCommand(), a.pauseCommand(), a.resumeCommand(), a.migrationsCommand(),
		a.explainCommand(), a.preflightCommand(), a.placeCommand(), a.whatIfCommand(), a.matrixCommand(), a.pairCommand(), a.pairsCommand(), a.groupCommand())
	add("Advanced, for monitoring", a.auditCommand(), a.bundleCommand(), a.checkCommand(), a.historyCommand(), a.notifyCommand())
	const setUp = "Advanced, for the set-up"
	add(setUp, a.clusterCommand(), a.joinCommand(), a.selftestCommand(), a.archiveCommand(), a.labelsCommand(), a.leaderCommand(), a.votersCommand(),
		a.caCommand(), a.keyringCommand(), a.versionCommand())
	root.SetHelpCommandGroupID(setUp)
	root.SetCompletionCommandGroupID(setUp)
}

// runs makes f the action of a command. When f starts, the command line was correct, and errors are no longer usage
// errors.
func (a *app) runs(c *cobra.Command, f func(ctx context.Context, args []string) error) *cobra.Command {
	c.RunE = func(c *cobra.Command, args []string) error {
		a.command = c
		if err := a.check(c); err != nil {
			return err
		}
		run := func() error { return f(c.Context(), args) }
		if c.Flags().Lookup("dry-run") != nil && !a.dry { // it must say, or undo, what it leaves half done
			a.Changed = new(atomic.Bool)
			a.outlastTerminal(c)
			return a.sayHowToGoOn(c, run())
		}
		return abandonable(c.Context(), lastWords, run)
	}
	return c
}

// lastWords is how long an interrupted command may take to end by itself.
const lastWords = 100 * time.Millisecond

// abandonable runs work that may not notice that ctx has ended, such as a calculation or a read from a pipe. After an interrupt it waits
// only for grace, and then returns workflow.ErrStillRuns.
func abandonable(ctx context.Context, grace time.Duration, work func() error) error {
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
		return errors.Join(ctx.Err(), workflow.ErrStillRuns)
	}
}

// online is runs for a command that needs the cluster, and has no flags to check first.
func (a *app) online(c *cobra.Command, f func(ctx context.Context, cl Cluster, args []string) error) *cobra.Command {
	return a.runs(c, func(ctx context.Context, args []string) error {
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		return f(ctx, cl, args)
	})
}

// check checks the combination of the global flags.
func (a *app) check(c *cobra.Command) error {
	changed := func(flag string) bool { return c.Flags().Changed(flag) }
	tls := changed("tls-ca") || changed("tls-cert") || changed("tls-key")
	switch {
	case changed("from-dump") && a.snapshot == "":
		return usage(c, "--from-dump: the file name is empty")
	case a.snapshot != "" && c.Annotations[offline] == "":
		return usage(c, "--from-dump: %q needs a cluster, not a file", c.CommandPath())
	case a.snapshot != "" && (changed("host") || changed("socket")):
		return usage(c, "--from-dump reads no cluster: leave out --host and --socket")
	case changed("host") && changed("socket"):
		return usage(c, "--host and --socket: give one of them")
	case changed("host") && a.target.Host == "":
		return usage(c, "--host: the name is empty")
	case tls && !changed("host"):
		return usage(c, "--tls-ca, --tls-cert and --tls-key go with --host")
	case a.target.Timeout <= 0:
		return usage(c, "--timeout %v: want more than 0", a.target.Timeout)
	}
	return nil
}

// group makes a command that only contains others. Without arguments it prints its help. An unknown name is an error,
// where cobra would silently print the help.
func (a *app) group(c *cobra.Command) *cobra.Command {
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

// configFlag adds a flag for the path of the agent's files to a command that writes them.
func (a *app) configFlag(c *cobra.Command) {
	c.PersistentFlags().StringVar(&a.o.ConfigFile, "config", a.o.ConfigFile, "the agent's configuration `FILE`; its keys and certificates are beside it")
}

// noArgs refuses arguments.
func noArgs(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		return usage(c, "%q takes no arguments: %q", c.CommandPath(), args[0])
	}
	return nil
}

// oneArg requires exactly one argument, called name.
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
		return usage(c, "%q takes one argument: %q is too much", c.CommandPath(), args[1])
	}
	return nil
}

// oneOrAll requires an argument called name or, with --all, at most one host or fault domain.
func oneOrAll(name string, all *bool) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if *all {
			return maybeArg(c, args)
		}
		return oneArg(name+", or --all,")(c, args)
	}
}

// someOrAll is oneOrAll for a command that takes several such arguments.
func someOrAll(name string, all *bool) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if !*all && len(args) > 0 {
			return nil
		}
		return oneOrAll(name, all)(c, args)
	}
}

// valuesKey names the annotation of a flag that has its values.
const valuesKey = "values"

// complete offers the values of a flag to the shell.
func complete(c *cobra.Command, flag string, values []string) {
	c.Flag(flag).Annotations = map[string][]string{valuesKey: values}
}
