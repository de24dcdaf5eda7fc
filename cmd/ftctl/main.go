// Ftctl is the command-line client of ftagent. It protects guests, moves them, and shows their state.
package main

import (
	"context"
	"os"
	"os/signal"
	"os/user"
	"syscall"

	"ftagent/internal/base/build"
	"ftagent/internal/ctl"
	"ftagent/internal/ctl/setup"
)

// version is set at build time, by make and by the packages, with -ldflags "-X main.version=1.2.3".
var version string

func main() {
	os.Exit(run(ctl.Options{}.WithInstalledPaths()))
}

// run runs the command in the process's arguments and returns its exit code. base supplies the defaults of --config and
// --socket, and the hook for tests.
func run(base ctl.Options) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // so that a second Ctrl-C ends the process immediately
	return ctl.Run(ctx, ctl.Options{
		Version: build.Version(version),
		Args:    os.Args[1:],
		Stdin:   os.Stdin,
		Stdout:  os.Stdout,
		Stderr:  os.Stderr,
		Getenv:  os.Getenv,
		By:      caller(),
		Start:   setup.StartService,

		ConfigFile:    base.ConfigFile,
		ArchiveFile:   base.ArchiveFile,
		Socket:        base.Socket,
		StartArchive:  setup.StartArchive,
		ReloadLibvirt: setup.ReloadLibvirt,
		RunProgram:    setup.RunProgram,
		Journal:       ctl.ReadJournal,
		IgnoreHangUp:  ctl.IgnoreHangUp,
		OnResult:      base.OnResult,
	})
}

// caller returns the user who runs ftctl, as user@host. Under sudo, it returns the user who invoked sudo instead of root.
func caller() string {
	name := os.Getenv("SUDO_USER")
	if u, err := user.Current(); name == "" && err == nil {
		name = u.Username
	}
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	if name == "" {
		name = "unknown"
	}
	return name + "@" + host
}
