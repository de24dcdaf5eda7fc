package ctl

import (
	"context"
	"sync"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/backup"
	"ftagent/internal/operation"
	"ftagent/internal/operation/client"
)

func (a *app) archiveCommand() *cobra.Command { return a.forBackup().ArchiveCommand() }

func (a *app) pointsCommand() *cobra.Command { return a.forBackup().PointsCommand() }

func (a *app) restoreCommand() *cobra.Command { return a.forBackup().RestoreCommand() }

// forBackup returns what the commands of package backup need from this package.
func (a *app) forBackup() *backup.Ftctl {
	goals := backupGoals{app: a, connect: sync.OnceValues(a.cluster)}
	return &backup.Ftctl{
		Console: a.Console, By: a.o.By, ArchiveFile: a.o.ArchiveFile, StartArchive: a.o.StartArchive,

		SetAction: a.setAction, CommandGroup: a.commandGroup, ChangeFlags: a.changeFlags, ConfigFlag: a.configFlag,
		OneArg: oneArg, RefuseEmpty: refuseEmpty, CompleteGuests: a.completeArgs(pairNames),

		Command:  func() *cobra.Command { return a.command },
		IsDryRun: func() bool { return a.isDryRun },
		Reason:   func() string { return a.target.Reason },

		Connect: func() (backup.Cluster, error) { return goals.connect() },
		Status:  a.status, MissingNamed: missingNamed, Machine: a.machine,

		AskToConfirm: a.askToConfirm, PrintDryRun: a.printDryRun, PreviewRequest: a.previewRequest, SendChange: a.sendChange, NoteChange: a.noteChange,

		AskingAgain: a.askingAgain, Preview: goals.preview, Propose: goals.propose, Submit: goals.submit,
	}
}

// backupGoals shows and submits the goals of package backup.
type backupGoals struct {
	app     *app
	connect func() (Cluster, error)
}

func (b backupGoals) preview(ctx context.Context) (*operation.Run, error) {
	cl, err := b.connect()
	if err != nil {
		return nil, err
	}
	return b.app.preview(ctx, cl)
}

func (b backupGoals) propose(ctx context.Context, r *operation.Run, goal operation.Goal) (backup.Proposal, error) {
	cl, err := b.connect()
	if err != nil {
		return backup.Proposal{}, err
	}
	p, err := b.app.propose(ctx, cl, r, goal)
	if err != nil {
		return backup.Proposal{}, err
	}
	return backup.Proposal{Question: p.Question, Joins: p.checked.Joins, Submit: func(ctx context.Context) error { return p.client.Do(ctx, goal, p.checked) }}, nil
}

func (b backupGoals) submit(ctx context.Context, goal operation.Goal) error {
	cl, err := b.connect()
	if err != nil {
		return err
	}
	return b.app.client(cl, b.app.display(b.app.Progress)).Do(ctx, goal, client.Checked{})
}
