// Command ftagent provides high availability for the KVM guests of a host. Its subcommands run the agent, the relay and the
// archive (the backup server), validate the configuration, and recover a cluster that has lost its quorum.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/journal"
	"github.com/rs/zerolog"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"ftagent/internal/agent"
	"ftagent/internal/base/build"
	"ftagent/internal/base/text"
	"ftagent/internal/config"
	"ftagent/internal/ctl/help"
	"ftagent/internal/host/address"
	"ftagent/internal/hostinfo"
	"ftagent/internal/machine/lvm"
	"ftagent/internal/machine/virt"
	"ftagent/internal/machine/virt/daemon"
)

// version is set by make and packages: -ldflags "-X main.version=1.2.3".
var version string

func main() { os.Exit(run(context.Background(), os.Args[1:], os.Stdout, os.Stderr)) }

// The exit codes of ftagent.
const (
	exitDone   = 0
	exitFailed = 1
	exitUsage  = 2 // also for an invalid configuration, and other errors that a restart would not fix
)

// usageError is an error that must be fixed in the command line or in a file.
type usageError struct{ error }

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	cmd := command(stdout, stderr)
	cmd.SetArgs(args)
	cmd.SetOut(stdout)
	cmd.SetErr(stderr)
	err := cmd.ExecuteContext(ctx)
	if err == nil {
		return exitDone
	}
	for line := range strings.Lines(err.Error() + "\n") { // a configuration may have several mistakes
		fmt.Fprintf(stderr, "ftagent: %s", line)
	}
	var usage usageError
	if errors.As(err, &usage) || strings.HasPrefix(err.Error(), "unknown command") {
		return exitUsage
	}
	return exitFailed
}

func command(stdout, stderr io.Writer) *cobra.Command {
	root := &cobra.Command{
		Use:   "ftagent",
		Short: "High availability for KVM guests under libvirt",
		Long: `ftagent is high availability for KVM guests under libvirt, without shared
storage or fence devices. It mirrors a guest's disks to hosts in other racks. If
the guest's host or its whole rack fails, the guest boots from a replica, with
every acknowledged write. ftagent runs on every host; ftctl is its command line.`,
		SilenceErrors: true, SilenceUsage: true,
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },

		Version: fmt.Sprintf("%s (libvirt drivers: %s)", build.Version(version), strings.Join(daemon.Drivers(), ", ")),
	}
	root.SetVersionTemplate("ftagent {{.Version}}\n")
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return usageError{err} })
	var path string
	runCmd := &cobra.Command{
		Use: "run", Short: "Run the agent until it is stopped", Args: usageArgs(cobra.NoArgs),
		Long: "Runs the agent. SIGTERM and SIGINT stop it; guests and running migrations continue without it.\n" +
			"SIGHUP reloads host.labels, host.cordoned and the receivers; other settings take effect at the next start.",
		RunE: func(cmd *cobra.Command, _ []string) error { return runAgent(cmd.Context(), path, stderr) },
	}
	validateCmd := &cobra.Command{
		Use: "validate", Short: "Check the configuration and the files that it names", Args: usageArgs(cobra.NoArgs),
		Long: "Checks the configuration of an agent, or the settings of an archive. Without --config, it\nchecks whichever of the two this machine has.",
		RunE: func(c *cobra.Command, _ []string) error {
			if c.Flags().Changed("config") {
				return validate(path, stdout, stderr)
			}
			return validateMachine(path, config.ArchivePath, stdout, stderr)
		},
	}
	for _, c := range []*cobra.Command{runCmd, validateCmd} {
		c.Flags().StringVarP(&path, "config", "c", config.DefaultPath, "the configuration `file`")
	}
	root.AddCommand(stopsGracefully(runCmd), validateCmd, stopsGracefully(relayCommand(stderr)), stopsGracefully(archiveCommand(stderr)), recoverCommand(stdout), allowStartCommand(stdout), volumesCommand(), thawCommand(stderr), stopsGracefully(addressHookCommand()), stopsGracefully(shutdownCommand()), &cobra.Command{
		Use: "version", Short: "Print the version", Args: usageArgs(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			fmt.Fprintf(stdout, "ftagent %s\n", root.Version)
			return nil
		},
	})
	root.InitDefaultVersionFlag()
	root.Flags().Lookup("version").Hidden = true // the same as the command
	help.Install(root)
	return root
}

// stopsGracefully makes SIGINT and SIGTERM cancel the command's context instead of killing the process. Commands without this
// wrapper are terminated immediately, whatever they are waiting for.
func stopsGracefully(c *cobra.Command) *cobra.Command {
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		ctx, stop := signal.NotifyContext(c.Context(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		c.SetContext(ctx)
		return run(c, args)
	}
	return c
}

// usageArgs wraps an argument check so that its errors lead to the exit code for wrong usage.
func usageArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return usageError{err}
		}
		return nil
	}
}

// parse reads a configuration and fills in the host's name. Unlike load, it does not check the files that the configuration
// names.
func parse(path string) (*config.Config, error) {
	if path == "" {
		return nil, usageError{fmt.Errorf("config path: missing")}
	}
	b, err := text.ReadFile(path)
	if err != nil {
		return nil, usageError{fmt.Errorf("config: %w", err)}
	}
	c, err := config.Parse(path, b)
	if err != nil {
		return nil, usageError{err}
	}
	name, err := os.Hostname()
	if err != nil {
		name = ""
	}
	if err := c.NameHost(name); err != nil {
		return nil, usageError{fmt.Errorf("%s: %w", path, err)}
	}
	return c, nil
}

// load reads a configuration and checks it, including the files that it names.
func load(path string) (*config.Config, error) {
	c, err := parse(path)
	if err != nil {
		return nil, err
	}
	if err := daemon.CheckDriver(c.Libvirt.Driver); err != nil {
		return nil, usageError{fmt.Errorf("%s: libvirt.driver: %w", path, err)}
	}
	// If the host already has a working certificate and key, possibly in its data directory, the files in [tls] need not match
	// each other.
	check := c.CheckFiles
	if agent.HasIdentity(c) {
		check = c.CheckSingleFiles
	}
	if err := check(os.DirFS("/")); err != nil {
		return nil, usageError{err}
	}
	return c, nil
}

func runAgent(ctx context.Context, path string, stderr io.Writer) error {
	c, err := load(path)
	if err != nil {
		return err
	}
	log := logger(c.Log, stderr)
	for _, w := range c.Warnings() {
		log.Warn().Msg(w)
	}
	var keys [][]byte
	if c.Gossip.KeyFile != "" {
		b, err := text.ReadFile(c.Gossip.KeyFile)
		if err == nil {
			keys, err = config.Keyring(b)
		}
		if err != nil {
			return usageError{fmt.Errorf("gossip.key_file: %w", err)}
		}
	}
	hypervisor, err := hypervisorOf(c, log)
	if err != nil {
		return err
	}
	epoch, err := agent.NextEpoch(c.Cluster.DataDir, time.Now())
	if errors.Is(err, syscall.EROFS) {
		return usageError{fmt.Errorf("%w: run ftagent validate to see how to give the service write access", err)}
	}
	if err != nil {
		return err
	}
	a, err := agent.New(agent.Options{
		Config: c, Hypervisor: hypervisor, Keys: keys, Version: build.Version(version), Epoch: epoch, AddressHooks: address.InstalledClient(), Log: log,
		Systemd: hostinfo.Systemd{Root: os.DirFS("/")},
	})
	if err != nil {
		return err
	}
	hup := make(chan os.Signal, 1)
	signal.Notify(hup, syscall.SIGHUP)
	defer signal.Stop(hup)
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	notifyDone := make(chan struct{})
	notifyCtx, stop := context.WithCancel(ctx)
	go func() { defer close(notifyDone); notify(notifyCtx, a, "guests and running migrations continue", log) }()
	defer func() { stop(); <-notifyDone }()
	for {
		select {
		case err := <-ended:
			if errors.Is(err, agent.ErrNameTaken) || errors.Is(err, syscall.EROFS) {
				return usageError{err}
			}
			return err
		case <-hup:
			if err := reload(a, path); err != nil {
				log.Error().Err(err).Msg("configuration not reloaded: the previous one remains in effect")
			}
		}
	}
}

func reload(a *agent.Agent, path string) error {
	c, err := load(path)
	if err != nil {
		return err
	}
	return a.Reload(c)
}

// hypervisorOf returns this host's libvirt, or a replacement on a witness, which has none.
func hypervisorOf(c *config.Config, log zerolog.Logger) (agent.Hypervisor, error) {
	if c.Libvirt.Driver == virt.DriverNone {
		return virt.None{}, nil
	}
	return virt.New(virt.Options{
		Host: string(c.Host.Name), Driver: c.Libvirt.Driver, Socket: c.Libvirt.Socket, CallTimeout: c.Libvirt.Timeout, SharedPaths: c.Libvirt.SharedPaths,
		VolumesSocket: lvm.Socket, Log: log.With().Str("component", "virt").Logger(),
	})
}

// jsonWriter escapes characters that JSON allows but a terminal would interpret, such as those that change the text direction.
type jsonWriter struct{ to io.Writer }

func (w jsonWriter) Write(line []byte) (int, error) {
	if _, err := io.WriteString(w.to, text.Visible(string(line))); err != nil {
		return 0, err
	}
	return len(line), nil
}

// logger returns a logger with the configured level and format. The format "auto" writes human-readable text to a terminal,
// journal entries if systemd has connected standard error to the journal, and JSON otherwise.
func logger(o config.Log, w io.Writer) zerolog.Logger {
	console := o.Format == "console"
	var to io.Writer = jsonWriter{w}
	if f, ok := w.(*os.File); ok && o.Format == "auto" {
		console = term.IsTerminal(int(f.Fd()))
		if isJournal, err := journal.StderrIsJournalStream(); err == nil && isJournal && f == os.Stderr {
			to = journalWriter{send: journal.Send}
		}
	}
	if console {
		to = zerolog.ConsoleWriter{Out: w, TimeFormat: time.TimeOnly}
	}
	level, err := zerolog.ParseLevel(o.Level)
	if err != nil {
		level = zerolog.InfoLevel // unreachable, because config.Parse accepts only valid levels
	}
	return zerolog.New(to).Level(level).With().Timestamp().Logger()
}
