package ctl

import (
	"cmp"
	"context"
	"path/filepath"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/exit"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ctl/workflow"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

const archiveLong = `An archive is a machine outside of the cluster, at any distance, that pulls restore points
of mirrored guests. They outlast the loss of the site, and what was deleted in a guest.
See also ftctl points and ftctl restore.`

// archiveChangeAnswer is the JSON of the commands below `ftctl archive`.
type archiveChangeAnswer struct {
	Archive string `json:"archive"`        // its name
	File    string `json:"file,omitempty"` // the invitation, or the settings, that the command writes
	// After `join`, the UUIDs of the guests whose encrypted points need their saved passphrase; left out: none.
	Locked []string `json:"locked,omitempty"`
}

func (a *app) archiveCommand() *cobra.Command {
	c := a.group(&cobra.Command{
		Use: "archive", Short: "Set up a distant machine that keeps restore points", Long: archiveLong,
		Example: "  ftctl archive invite far --all\n  ftctl archive join far.invitation",
	})
	c.AddCommand(a.archiveInviteCommand(), a.archiveJoinCommand(), a.archiveRemoveCommand(), a.archiveAcknowledgeCommand())
	return c
}

func (a *app) archiveInviteCommand() *cobra.Command {
	var all bool
	var file string
	c := &cobra.Command{
		Use: "invite NAME [GUEST...]", Short: "Open guests to an archive, and write its invitation",
		Long: "Run this on the host with the cluster's CA. Whoever has the invitation can read the disks\n" +
			"of these guests. The first use of a new invitation ends the archive's earlier ones.",
		Example: "  ftctl archive invite far --all\n  ftctl archive invite far db web",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) == 0 || all == (len(args) > 1) {
				return usage(c, "want the archive's NAME, and then either guests or --all")
			}
			return nil
		},
	}
	c.Flags().BoolVar(&all, "all", false, "open all mirrored guests, also future ones")
	c.Flags().StringVar(&file, "out", "", "write the invitation to this `FILE` (default: NAME.invitation)")
	a.configFlag(c)
	return a.online(a.changeFlags(c), func(ctx context.Context, cl Cluster, args []string) error {
		uuids, err := invitedUUIDs(ctx, cl, args[0], args[1:])
		if err != nil {
			return err
		}
		request := wire.ArchiveChange{Name: args[0], Opened: ft.OpenedGuests{All: all, UUIDs: uuids}, By: a.o.By}
		answer := archiveChangeAnswer{Archive: request.Name, File: cmp.Or(file, request.Name+".invitation")}
		err = a.machine().InviteArchive(request, answer.File, func() (wire.Addresses, error) {
			if a.dry {
				return nil, a.tryOut(ctx, errorOf(cl.ChangeArchive, request))
			}
			noted, err := cl.ChangeArchive(ctx, request)
			return noted.Hosts, err
		})
		if err != nil {
			return err
		}
		if a.dry {
			return a.would(answer, "the invitation of %s would be written to %s", answer.Archive, answer.File)
		}
		return a.Print(answer, func(p *ui.Page) {
			p.Linef("%s has a key to the guests' disks. Move it to the archive, and run there:\n  ftctl archive join %s", answer.File, text.Shell(filepath.Base(answer.File)))
		})
	})
}

// invitedUUIDs returns the guests that an invitation opens. The UUID of a deleted guest gives the cluster access to its restore points.
func invitedUUIDs(ctx context.Context, cl Cluster, archive string, names []string) (uuids []string, err error) {
	s, err := cl.Status(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if ft.IsUUID(name) && workflow.GuestWithUUID(s, name).UUID == "" {
			uuids = append(uuids, name)
			continue
		}
		p, err := workflow.PairCalled(s, name)
		if err != nil {
			return nil, err
		}
		uuid := workflow.GuestOf(s, p.Name).UUID
		if !p.Mechanism.Has(ft.DiskReplica) || uuid == "" {
			return nil, exit.New(exit.Usage, p.Called()+" is not mirrored, so it has no replica to take points from", "")
		}
		uuids = append(uuids, uuid)
	}
	return withEarlierOpened(ctx, cl, s, archive, uuids), nil
}

// settingsFlag adds the flag of the commands that run on an archive.
func (a *app) settingsFlag(c *cobra.Command) *string {
	return c.Flags().String("config", a.o.ArchiveFile, "the `FILE` with the archive's settings")
}

func (a *app) archiveRemoveCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "remove NAME", Short: "Withdraw the certificate of an archive, and forget it", Args: oneArg("NAME"),
		Long: "Run this on the host with the cluster's CA. The archive keeps the points that it has.\n" +
			"The cluster warns that these backups have ended, until you run ftctl archive acknowledge.",
		Example: "  ftctl archive remove far",
	}
	a.configFlag(c)
	return a.online(a.changeFlags(c), func(ctx context.Context, cl Cluster, args []string) error {
		name := args[0]
		request := errorOf(cl.ChangeArchive, wire.ArchiveChange{Name: name, Remove: true, By: a.o.By})
		if a.dry {
			return a.preview(ctx, request, archiveChangeAnswer{Archive: name}, "the archive %s would get no more points", name)
		}
		if err := a.tryOut(ctx, request); err != nil {
			return err
		}
		if err := a.ask(ctx, notChanged, "Give the archive %s no more points?", name); err != nil {
			return err
		}
		machine := a.machine()
		machine.Stdout = a.People()
		if err := machine.Withdraw(ctx, "", wire.ArchivePrefix+name); err != nil {
			return err
		}
		return a.change(ctx, request, archiveChangeAnswer{Archive: name}, "the archive "+name+" gets no more points", "")
	})
}
