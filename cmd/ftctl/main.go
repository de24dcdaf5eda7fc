// Ftctl is the command line of ftagent: it protects guests, moves them, and shows their state.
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

// version is set by make and packages: -ldflags "-X main.version=1.2.3".
var version string

func main() {
	os.Exit(run(ctl.Options{}.WithInstalledPaths()))
}

// run returns the exit code. paths has the defaults of --config and --socket.
func run(paths ctl.Options) int {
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

		ConfigFile:    paths.ConfigFile,
		ArchiveFile:   paths.ArchiveFile,
		Socket:        paths.Socket,
		StartArchive:  setup.StartArchive,
		ReloadLibvirt: setup.ReloadLibvirt,
		Journal:       ctl.ReadJournal,
		IgnoreHangUp:  ctl.IgnoreHangUp,
	})
}

// caller returns who runs this, user@host. With sudo it is the person, not root.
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
