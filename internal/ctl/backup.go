package ctl

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

const (
	// suspendFor is how long the mirroring stays suspended if ftctl dies. While the command runs, this is extended every
	// suspendAgain.
	suspendFor   = 15 * time.Minute
	suspendAgain = 5 * time.Minute
	// busyFor is how long the command may have to wait until the copy of the guest has been made or moved.
	busyFor = 30 * time.Minute
	// resumeWithin is how long ftctl tries to end the suspension, such as while the leader changes.
	resumeWithin = time.Minute
)

const backupLong = `QEMU refuses some of libvirt's work on the disks of a mirrored guest: blockcommit, with
which many backup tools end, blockcopy and blockresize. This command suspends the
mirroring, runs COMMAND on this machine, and returns its exit code. The guest keeps
running, but is not protected meanwhile. Afterwards its copy gets what has changed, even
if COMMAND fails or is interrupted, or this machine is lost.

Backup tools that run a script before and after their work can use --begin and --end.

libvirt before 10.9 also needs this command to take or delete an internal snapshot.
virsh backup-begin and snapshots with --disk-only need none of this. Neither does a guest
that is not mirrored: its COMMAND just runs.`

func (a *app) backupCommand() *cobra.Command {
	var begin, end bool
	hold := 2 * time.Hour
	c := &cobra.Command{
		Use:     "backup GUEST {-- COMMAND [ARG...] | --begin | --end}",
		Short:   "Suspend the mirroring of a guest while a backup works on its disks",
		Long:    backupLong,
		Example: "  ftctl backup web -- virsh blockcommit web vda --active --pivot\n  ftctl backup web -- /usr/local/sbin/backup-guest web\n  ftctl backup web --begin --for 1h\n  ftctl backup web --end",
		Args: func(c *cobra.Command, args []string) error {
			if n := c.ArgsLenAtDash(); n >= 0 {
				args = args[:n]
			}
			return oneArg("GUEST")(c, args)
		},

		ValidArgsFunction: a.complete(pairNames),
	}
	c.Flags().BoolVar(&begin, "begin", false, "suspend the mirroring, and return")
	c.Flags().BoolVar(&end, "end", false, "resume the mirroring")
	c.Flags().DurationVar(&hold, "for", hold, "with --begin: resume after this `TIME` without --end, at most 1d")
	return a.runs(c, func(ctx context.Context, args []string) error {
		command := args[1:]
		switch {
		case len(command) == 0 && !begin && !end:
			return usage(c, "say what to do: -- COMMAND, --begin or --end")
		case len(command) > 0 && (begin || end) || begin && end:
			return usage(c, "-- COMMAND, --begin and --end: give one of them")
		case c.Flags().Changed("for") && !begin:
			return usage(c, "--for goes with --begin")
		case hold < time.Second || hold > ft.SuspensionMax:
			return usage(c, "--for %v: want 1s to %v", hold, ft.SuspensionMax)
		}
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		s, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		pair, err := pairNamed(s, args[0])
		if err != nil {
			return err
		}
		b := backup{app: a, cl: cl, pair: pair}
		mirrored, err := b.mirrored(s)
		switch {
		case err != nil:
			return err
		case !mirrored && len(command) == 0:
			return a.print(ft.Suspension{}, func(p *page) { p.linef("%s is not a mirrored guest: nothing to do", b.pair) })
		case !mirrored:
			return b.run(ctx, command)
		case len(command) > 0:
			return b.carry(ctx, command)
		case end:
			hold = 0
		}
		held, err := b.suspend(ctx, hold)
		if err != nil {
			if begin {
				b.resume(ctx, hold) // it may have been suspended
			}
			return err
		}
		return a.print(held, func(p *page) {
			if end {
				p.linef("%s gets a current copy again: see ftctl status", b.pair)
			} else {
				p.linef("%s: %v", b.pair, held)
			}
		})
	})
}

// backup is a backup of one guest.
type backup struct {
	*app
	cl   Cluster
	pair string
}

// mirrored reports whether the guest is mirrored. QEMU also refuses this work for a COLO pair, where it cannot be helped.
func (b backup) mirrored(s ft.Status) (bool, error) {
	for _, p := range s.Pairs {
		if p.Name == b.pair && p.Mechanism == ft.MechanismCOLO {
			return false, &ft.Fault{Code: ft.FaultRefused, Text: b.pair + " is a COLO pair: libvirt cannot change its disks while it is protected", Hint: "ftctl unprotect " + b.pair}
		}
		if p.Name == b.pair {
			return p.Mechanism == ft.MechanismMirror, nil
		}
	}
	return false, nil
}

// suspend suspends the mirroring for some time from now; 0 ends that.
func (b backup) suspend(ctx context.Context, d time.Duration) (ft.Suspension, error) {
	return b.cl.Suspend(ctx, wire.SuspendRequest{Pair: b.pair, ForS: int64(d / time.Second), By: b.o.By})
}

// carry runs the command while the mirroring is suspended.
func (b backup) carry(ctx context.Context, command []string) error {
	if err := b.begin(ctx); err != nil {
		b.resume(ctx, suspendFor) // it may have been suspended
		return fmt.Errorf("%s was not run: %w", command[0], err)
	}
	defer b.resume(ctx, suspendFor)
	extending, stop := context.WithCancel(ctx)
	extended := make(chan struct{})
	go func() {
		defer close(extended)
		for sleep(extending, suspendAgain) == nil {
			if _, err := b.suspend(extending, suspendFor); err != nil && extending.Err() == nil {
				fmt.Fprintf(b.o.Stderr, "ftctl: the mirroring of %s may resume before %s has ended: %s\n", b.pair, command[0], plain(err.Error()))
			}
		}
	}()
	defer func() { stop(); <-extended }()
	return b.run(ctx, command)
}

// begin suspends the mirroring as soon as nothing else works on the guest's disks, such as the previous backup.
func (b backup) begin(ctx context.Context) error {
	for began := time.Now(); ; {
		_, err := b.suspend(ctx, suspendFor)
		no := new(ft.Refusal)
		if !errors.As(err, &no) || no.Code != ft.RefusedBusy || time.Since(began) > busyFor {
			return err
		}
		if err := sleep(ctx, lookAgain); err != nil {
			return err
		}
	}
}

// resume ends the suspension. If that fails, it ends by itself.
func (b backup) resume(ctx context.Context, latest time.Duration) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resumeWithin)
	defer cancel()
	for {
		_, err := b.suspend(ctx, 0)
		if err == nil {
			return
		}
		if sleep(ctx, lookAgain) != nil {
			fmt.Fprintf(b.o.Stderr, "ftctl: %s gets a current copy again within %v, not at once: %s\n", b.pair, latest, plain(err.Error()))
			return
		}
	}
}

// run runs the operator's command to its end, and returns its exit code.
func (b backup) run(ctx context.Context, command []string) error {
	c := exec.CommandContext(ctx, command[0], command[1:]...)
	c.Stdin, c.Stdout, c.Stderr = b.o.Stdin, b.o.Stdout, b.o.Stderr
	c.Cancel = func() error { return c.Process.Signal(syscall.SIGTERM) }
	err := c.Run()
	exit := new(exec.ExitError)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.As(err, &exit) && exit.ExitCode() > 0:
		return &failure{code: exit.ExitCode()} // the command has said why
	case err != nil:
		return &failure{exitFailed, fmt.Sprintf("%s: %v", command[0], err), ""}
	}
	return nil
}
