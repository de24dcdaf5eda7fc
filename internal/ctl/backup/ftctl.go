// Package backup has the commands of ftctl for archives, restore points and restores.
package backup

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/setup"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
)

// Cluster is the part of an agent's API that the commands need.
type Cluster = operation.Cluster

// Ftctl is what the commands need from the rest of ftctl. Package ctl fills in all fields, and describes its functions of the same names.
type Ftctl struct {
	*ui.Console
	By          string // By identifies the caller as user@host.
	ArchiveFile string // ArchiveFile is the default path of the archive's settings.
	// StartArchive starts or restarts the archive's service. It may be nil.
	StartArchive func(context.Context) error

	// These define a command.
	SetAction      func(c *cobra.Command, action func(ctx context.Context, args []string) error) *cobra.Command
	CommandGroup   func(*cobra.Command) *cobra.Command
	ChangeFlags    func(*cobra.Command) *cobra.Command
	ConfigFlag     func(*cobra.Command)
	OneArg         func(name string) cobra.PositionalArgs
	RefuseEmpty    func(c *cobra.Command, flags ...string) error
	CompleteGuests cobra.CompletionFunc

	// These return the running command, and the values of its --dry-run and --reason.
	Command  func() *cobra.Command
	IsDryRun func() bool
	Reason   func() string

	// These read the cluster and this machine.
	Connect      func() (Cluster, error)
	Status       func(context.Context) (overview.Status, error)
	MissingNamed func(s *overview.Status, name string) *ft.DeletedGuest
	Machine      func() *setup.Machine

	// These make a change that needs no operation.
	AskToConfirm   func(ctx context.Context, declinedMessage, format string, args ...any) error
	PrintDryRun    func(result any, format string, args ...any) error
	PreviewRequest func(ctx context.Context, request func(context.Context) error, result any, format string, args ...any) error
	SendChange     func(ctx context.Context, request func(context.Context) error, result any, doneMessage, dryRunMessage string) error
	NoteChange     func()

	// These show and submit a goal. Submit is for a goal that is confirmed without a proposal.
	AskingAgain func(ctx context.Context, command func() error) error
	Preview     func(context.Context) (*operation.Run, error)
	Propose     func(context.Context, *operation.Run, operation.Goal) (Proposal, error)
	Submit      func(context.Context, operation.Goal) error
}

// Proposal is a goal whose effect has been shown.
type Proposal struct {
	// Question is what the command must ask before it calls Submit.
	Question string
	// Joins is true if an equal operation is running, which Submit would only watch.
	Joins bool
	// Submit has the leader reach the goal, and shows the progress.
	Submit func(context.Context) error
}

// The messages for a user who does not confirm.
const (
	nothingDone    = "nothing was done"
	nothingChanged = "nothing was changed"
)

// setClusterAction is like SetAction, but also passes a cluster client to the action.
func (a *Ftctl) setClusterAction(c *cobra.Command, action func(ctx context.Context, cl Cluster, args []string) error) *cobra.Command {
	return a.SetAction(c, func(ctx context.Context, args []string) error {
		cl, err := a.Connect()
		if err != nil {
			return err
		}
		return action(ctx, cl, args)
	})
}

// usage returns a usage error for command c, with a hint to read its help.
func usage(c *cobra.Command, format string, args ...any) *exit.Error {
	return exit.New(exit.Usage, fmt.Sprintf(format, args...), "see "+c.CommandPath()+" --help")
}
