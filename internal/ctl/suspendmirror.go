package ctl

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/client"
)

const suspendMirrorLong = `Suspends the mirroring of a guest, runs COMMAND on this machine, and exits with the exit code of
COMMAND. Use it for libvirt operations that QEMU refuses on the disks of a mirrored guest: blockcopy,
and blockcommit, which is the last step of many backup tools. libvirt before 10.9 also needs it to
take or delete an internal snapshot.

The guest keeps running, but is not protected while the mirroring is suspended. Afterwards, its
replica is resynced, even if COMMAND fails or is interrupted, or this machine is lost.

After Ctrl-C, COMMAND gets SIGTERM. If it has not exited 3 s later, it is left running. The resync
then begins within 15 minutes, or when you run this command with --end.

Backup tools that run one script before their work and another after it can use --begin and --end
instead of COMMAND.

"virsh backup-begin" and snapshots with --disk-only do not need this command. For a guest that is not
mirrored, or that you have shut off, nothing is suspended, and COMMAND simply runs.`

func (a *app) suspendMirrorCommand() *cobra.Command {
	var begin, end bool
	duration := 2 * time.Hour
	c := &cobra.Command{
		Use:     "suspend-mirror GUEST {-- COMMAND [ARG...] | --begin | --end}",
		Short:   "Suspend the mirroring of a guest for your backup tool",
		Long:    suspendMirrorLong,
		Example: "  ftctl suspend-mirror web -- virsh blockcommit web vda --active --pivot\n  ftctl suspend-mirror web -- /usr/local/sbin/backup-guest web\n  ftctl suspend-mirror web --begin --for 1h\n  ftctl suspend-mirror web --end",
		Args: func(c *cobra.Command, args []string) error {
			guests, _ := splitAtCommand(c, args)
			return oneArg("GUEST")(c, guests)
		},
	}
	c.Flags().BoolVar(&begin, "begin", false, "suspend the mirroring, and return")
	c.Flags().BoolVar(&end, "end", false, "resume the mirroring")
	c.Flags().DurationVar(&duration, "for", duration, "with --begin: resume after this `TIME` (at most 1d) if there is no --end")
	return a.setAction(a.changeFlags(c), func(ctx context.Context, args []string) error {
		_, command := splitAtCommand(c, args)
		runsCommand := len(command) > 0
		switch {
		case !runsCommand && !begin && !end:
			return usage(c, "specify -- COMMAND, --begin or --end")
		case runsCommand && (begin || end), begin && end:
			return usage(c, "give only one of -- COMMAND, --begin and --end")
		case c.Flags().Changed("for") && !begin:
			return usage(c, "--for requires --begin")
		case duration < time.Second || duration > ft.SuspensionMax:
			return usage(c, "--for %v: want 1s to %v", duration, ft.SuspensionMax)
		}
		if end {
			duration = 0
		}
		return a.suspendMirror(ctx, args[0], command, duration)
	})
}

// splitAtCommand splits the arguments at the "--" that begins the command. A guest whose name looks like a flag has its own "--" before it.
func splitAtCommand(c *cobra.Command, args []string) (guests, command []string) {
	n := c.ArgsLenAtDash()
	if n < 0 {
		return args, nil
	}
	if n > 0 || len(args) == 0 || !strings.HasPrefix(args[0], "-") {
		return args[:n], args[n:]
	}
	if n = slices.Index(args, "--"); n < 0 {
		return args, nil
	}
	return args[:n], args[n+1:]
}

// suspendMirror runs command while the mirroring of a guest is suspended. If command is empty, it suspends the mirroring for
// the given duration, or resumes it if the duration is 0.
func (a *app) suspendMirror(ctx context.Context, name string, command []string, duration time.Duration) error {
	cl, err := a.cluster()
	if err != nil {
		return err
	}
	s, err := cl.Status(ctx)
	if err != nil {
		return err
	}
	p, err := operation.Lookup(s, name)
	switch {
	case err != nil:
		return err
	case p != nil && p.Mechanism.Has(ft.Suspendable):
		return a.suspend(ctx, cl, *p, command, duration)
	case p != nil && p.Mechanism.IsMirroredOrCOLO(): // QEMU refuses these disk operations for a COLO pair too, but COLO cannot be suspended.
		return &ft.Fault{Code: ft.FaultRefused, Text: name + " is a COLO pair: libvirt cannot change its disks while it is protected", Hint: text.Command("ftctl unprotect", name)}
	case len(command) == 0:
		return a.Result(ft.Suspension{}, name+" is not a mirrored guest: nothing to do")
	case a.isDryRun:
		return a.printDryRun(ft.Suspension{}, "%s is not a mirrored guest: %s would just run", name, command[0])
	}
	return a.runCommand(ctx, command)
}

// suspend does the work of suspendMirror for a guest that is mirrored.
func (a *app) suspend(ctx context.Context, cl Cluster, p overview.PairStatus, command []string, duration time.Duration) error {
	mirror := mirroring{app: a, cluster: cl, pair: p}
	name := p.Called()
	request := bindRequest(cl.Suspend, wire.SuspendRequest{Pair: p.Name, ForS: int64(duration / time.Second)})
	switch {
	case a.isDryRun && p.Stopped == overview.ServiceOff:
		return a.previewRequest(ctx, request, ft.Suspension{}, "%s is shut off, so nothing would be suspended", name)
	case a.isDryRun && len(command) > 0:
		if err := checkWithDryRun(ctx, request); err != nil && !operation.IsBusy(err) { // A busy guest is not an error, because the real run waits for it.
			return err
		}
		return a.printDryRun(ft.Suspension{}, "%s would be unprotected while %s runs, and then be resynced", name, command[0])
	case a.isDryRun && duration > 0:
		return a.previewRequest(ctx, request, ft.Suspension{}, "%s would be unprotected for at most %v, and then be resynced", name, duration)
	case a.isDryRun:
		return a.previewRequest(ctx, request, ft.Suspension{}, "the resync of %s would start", name)
	case len(command) > 0:
		return mirror.suspendDuring(ctx, command)
	}
	suspension, err := mirror.suspend(ctx, duration)
	switch {
	case err != nil:
		return err
	case !suspension.Until.IsZero():
		return a.Result(suspension, fmt.Sprintf("%s: %v", name, suspension))
	case duration > 0:
		return a.Result(suspension, name+" is shut off, so nothing needs to be suspended")
	case p.Suspended():
		return a.Result(suspension, "the resync of "+name+" is starting: see ftctl status")
	}
	return a.Result(suspension, "the mirroring of "+name+" is not suspended")
}

// runCommand runs the operator's command, and returns an error with its exit code if it fails. After an interrupt, the command
// gets SIGTERM, but is never killed, because it may be in the middle of changing the disks.
func (a *app) runCommand(ctx context.Context, command []string) error {
	c := exec.CommandContext(ctx, command[0], command[1:]...)
	c.Stdin = a.Stdin
	c.Stdout = a.Stdout
	c.Stderr = a.Stderr
	c.Cancel = func() error { return c.Process.Signal(syscall.SIGTERM) }
	err := c.Start()
	if err == nil {
		err = runAbandonable(ctx, client.CleanupTimeout, c.Wait)
	}
	exitErr, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case errors.Is(err, errStillRuns):
		a.Warn("%s (process %d) was asked to terminate, but is still running", command[0], c.Process.Pid)
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	case exited && exitErr.ExitCode() > 0:
		return exit.Silent(exitErr.ExitCode()) // The command has already printed its error.
	case err != nil:
		return exit.New(exit.Failed, fmt.Sprintf("%s: %v", command[0], text.WithoutPath(err)), "")
	}
	return nil
}
