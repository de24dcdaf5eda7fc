package ctl

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"regexp"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// libvirtAccessLong is the last paragraph of the help of both "ftctl console" and "ftctl virsh".
const libvirtAccessLong = `

The program runs on this machine with your own libvirt permissions, and does not go through an
agent. To reach another host, it uses libvirt's TLS certificates, which root has on each host. If you
do not have these certificates, add --ssh.`

const consoleLong = `Opens a guest's serial console with "virsh console", on whichever host the guest runs. Press Ctrl-]
to close it. If the guest moves to another host, the console closes; run the command again.

--viewer shows the guest's screen with virt-viewer instead. If the display listens only on its own
host, the connection goes through ssh.` + libvirtAccessLong

const virshLong = `Runs virsh against the host that currently has a guest, and exits with virsh's exit code. The
arguments after -- are passed to virsh unchanged, so they must name the guest again.` + libvirtAccessLong

// localLibvirt is the URI of this machine's libvirt.
const localLibvirt = "qemu:///system"

func (a *app) consoleCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "console GUEST", Short: "Open the console or the screen of a guest, wherever it runs", Long: consoleLong,
		Example: "  ftctl console web\n  ftctl console web --viewer --host host-a", Args: oneArg("GUEST"),
	}
	viewer := c.Flags().Bool("viewer", false, "show the guest's screen with virt-viewer")
	ssh := sshFlag(c)
	force := c.Flags().Bool("force", false, "disconnect any other session from the serial console")
	return a.setClusterAction(c, func(ctx context.Context, cl Cluster, args []string) error {
		if *viewer && *force {
			return usage(c, "--force is for the serial console: omit --viewer")
		}
		g, host, err := a.locateGuest(ctx, args[0])
		if err != nil {
			return err
		}
		if g.State == overview.ServiceOff {
			return exit.New(exit.Refused, fmt.Sprintf("%s is shut off on %s", g.Name, g.Host), "start it first")
		}
		if *viewer && !*ssh {
			hardware := a.hardwareOf(ctx, &g)
			*ssh = hardware == nil || !hardware.OpenScreen
		}
		uri, err := a.libvirtURI(ctx, cl, host, *ssh)
		if err != nil {
			return err
		}
		command := []string{"virsh", "--connect", uri, "console"}
		if *viewer {
			command = []string{"virt-viewer", "--connect", uri}
		}
		if *viewer && uri == localLibvirt {
			command = append(command, "--attach")
		}
		if *force {
			command = append(command, "--force")
		}
		return a.runClient(ctx, append(command, "--", cmp.Or(g.UUID, g.Name)))
	})
}

func (a *app) virshCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "virsh GUEST -- ARG...", Short: "Run virsh against the host of a guest", Long: virshLong,
		Example: "  ftctl virsh web -- domblklist web\n  ftctl virsh web --ssh -- edit web\n  ftctl virsh web -- uri",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) < 2 || c.ArgsLenAtDash() > 1 {
				return usage(c, "want a guest, then -- and the arguments of virsh")
			}
			return nil
		},
	}
	ssh := sshFlag(c)
	return a.setClusterAction(c, func(ctx context.Context, cl Cluster, args []string) error {
		_, host, err := a.locateGuest(ctx, args[0])
		if err != nil {
			return err
		}
		uri, err := a.libvirtURI(ctx, cl, host, *ssh)
		if err != nil {
			return err
		}
		return a.runClient(ctx, append([]string{"virsh", "--connect", uri}, args[1:]...))
	})
}

func sshFlag(c *cobra.Command) *bool {
	return c.Flags().Bool("ssh", false, "reach the libvirt of another host through ssh")
}

// locateGuest returns the guest with the given name, and its host. It returns an error if that host's libvirt cannot be used: the
// host is lost or simulated, or the guest is moving. For a replicated pair, the name may also be that of the secondary or of a
// former primary, which are separate libvirt domains.
func (a *app) locateGuest(ctx context.Context, name string) (overview.GuestStatus, *overview.HostStatus, error) {
	s, err := a.status(ctx)
	if err != nil {
		return overview.GuestStatus{}, nil, err
	}
	g, err := guestNamed(&s, name)
	if err != nil {
		return overview.GuestStatus{}, nil, err
	}
	switch p := summary.PairOf(&s, g); {
	// The name refers to the guest that was found.
	case p == nil || p.Mechanism.IsMirroredOrCOLO() || name == g.Name:
	case len(p.Secondaries) > 0 && p.FirstSecondary().Domain == name:
		g = &overview.GuestStatus{Name: name, UUID: p.FirstSecondary().UUID, Host: p.FirstSecondary().Host}
	case g.FailedOver != nil && g.FailedOver.OldPrimary == name:
		g = &overview.GuestStatus{Name: name, Host: g.FailedOver.From}
	}
	host := s.HostsByName()[g.Host]
	hint := summary.Command("ftctl status", g.Name, "")
	switch {
	case host == nil || host.State == ft.StateDead:
		err = exit.New(exit.Unavailable, fmt.Sprintf("%s was last seen on %s, which is lost", g.Name, cmp.Or(g.Host, "a host")), hint)
	case g.SwitchingTo != "":
		err = exit.New(exit.Unavailable, fmt.Sprintf("%s is moving to %s", g.Name, g.SwitchingTo), "try again when the move has finished")
	case host.Driver == ft.DriverSimulated:
		err = exit.New(exit.Refused, fmt.Sprintf("%s is simulated, so %s has no libvirt", g.Name, g.Host), hint)
	}
	return *g, host, err
}

// plainLibvirtURI matches the libvirt URIs that ftctl accepts from a host. Any other transport, a URI parameter or a leading dash
// would let that host choose a program that runs on this machine.
var plainLibvirtURI = regexp.MustCompile(`^qemu(?:\+(tls|tcp|ssh|libssh2?))?://(?:\w[\w.-]*@)?(\w[\w.-]*|\[[[:xdigit:]:.]+\])(?::\d+)?/system$`)

// libvirtURI returns the URI at which this machine reaches the libvirt of a host.
func (a *app) libvirtURI(ctx context.Context, cl Cluster, host *overview.HostStatus, ssh bool) (string, error) {
	if a.target.Host == "" {
		if here, err := cl.Version(ctx); err != nil || here.Host == host.Name {
			return localLibvirt, err
		}
	}
	uri := cmp.Or(host.Libvirt, ft.UsualLibvirtURI(host.Name))
	parts := plainLibvirtURI.FindStringSubmatch(uri)
	if parts == nil {
		return "", exit.New(exit.Refused, fmt.Sprintf("%s reports the libvirt URI %q, which is not a plain address", host.Name, uri), "check libvirt.migration_uri on that host")
	}
	if transport, address := parts[1], parts[2]; ssh && transport != "ssh" {
		return "qemu+ssh://" + address + "/system", nil
	}
	return uri, nil
}

// runClient runs virsh or virt-viewer. If the program is not installed, the error names its package.
func (a *app) runClient(ctx context.Context, command []string) error {
	if _, err := exec.LookPath(command[0]); err != nil {
		packages := map[string]string{"virsh": "libvirt-clients or libvirt-client", "virt-viewer": "virt-viewer"}
		return exit.New(exit.Failed, command[0]+" is not installed on this machine", "install the package "+packages[command[0]])
	}
	return a.runCommand(ctx, command)
}
