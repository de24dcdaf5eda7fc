package backup

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/config"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	restoring "ftagent/internal/operation/restore"
)

// pointNow holds the flags of "ftctl points --now", which takes a restore point on request.
type pointNow struct {
	*Ftctl
	isWanted bool // isWanted is true if --now was given.
	keep     string
	request  wire.PointRequest
}

func (a *Ftctl) pointNowFlags(c *cobra.Command) *pointNow {
	n := &pointNow{Ftctl: a}
	f := c.Flags()
	f.BoolVar(&n.isWanted, "now", false, "take a restore point at each archive; those of several guests are from one instant")
	f.StringVar(&n.keep, "keep", "7d", "with --now or --hold, keep the restore point for at least this `TIME`")
	f.BoolVar(&n.request.Freeze, "freeze", false, "with --now, have the guest agent freeze the file systems while the restore point is taken")
	a.ChangeFlags(c)
	return n
}

// parseFlags validates the flags that belong to --now, and stores them in the request. It reports whether --now was given.
func (n *pointNow) parseFlags(c *cobra.Command, args []string) (isWanted bool, _ error) {
	switch keep, err := config.ParseDuration(n.keep); {
	case !n.isWanted && slices.ContainsFunc([]string{"keep", "freeze", "reason"}, c.Flags().Changed):
		return false, usage(c, "--keep, --freeze and --reason need --now, or another action such as --hold")
	case n.isWanted && (len(args) == 0 || c.Flags().Changed("dir")):
		return false, usage(c, "--now needs a GUEST in the cluster")
	case !n.isWanted && len(args) > 1:
		return false, usage(c, "several guests need --now")
	case err != nil || keep < time.Hour:
		return false, usage(c, "--keep %q: want 1h or more, such as 30d", n.keep)
	default:
		n.request.KeepS = int64(keep.Seconds())
		return n.isWanted, nil
	}
}

// take takes restore points of the named guests at each archive that backs up all of them. If one fails, it continues with the
// others, and returns the first error.
func (n *pointNow) take(ctx context.Context, names []string) error {
	return n.AskingAgain(ctx, func() error { return n.takeOnce(ctx, names) })
}

func (n *pointNow) takeOnce(ctx context.Context, names []string) error {
	r, err := n.Preview(ctx)
	if err != nil {
		return err
	}
	s := r.Status
	var guests []overview.GuestStatus
	nameOf := map[string]string{} // by UUID
	for _, name := range names {
		p, err := operation.LookupPair(s, name)
		if err != nil {
			return err
		}
		if g := operation.GuestOf(s, p.Name); nameOf[g.UUID] == "" {
			guests = append(guests, g)
			nameOf[g.UUID] = g.Name
		}
	}
	archives, err := restoring.CommonArchives(guests)
	if err != nil {
		return err
	}
	goal := &restoring.TakePoint{Scope: operation.ScopeOfGuests(guests...).ByName(), KeepS: n.request.KeepS, Freeze: n.request.Freeze}
	p, err := n.Propose(ctx, r, goal)
	if err == nil && !n.IsDryRun() {
		err = p.Submit(ctx)
	}
	answer := ui.PointsAnswer{Version: 1}
	add := func(archive, uuid string, points ...ui.PointSummary) {
		answer.Guests = append(answer.Guests, withPointList(ui.GuestPoints{Guest: nameOf[uuid], UUID: uuid, Archived: ft.Archived{Archive: archive}}, points))
	}
	for _, archive := range archives {
		for _, g := range guests {
			if n.IsDryRun() && err == nil {
				add(archive, g.UUID)
			}
		}
	}
	for _, taken := range goal.Result {
		if taken.Point.KeepS < goal.KeepS && taken.UUID == guests[0].UUID {
			n.Warn("the archive %s keeps the restore point for less than %s, because of its setting max_keep", taken.Archive, n.keep)
		}
		add(taken.Archive, taken.UUID, taken.Point)
	}
	if len(answer.Guests) == 0 {
		return err
	}
	return cmp.Or(n.Print(answer, func(p *ui.Page) { n.show(p, answer.Guests) }), err)
}

func (n *pointNow) show(p *ui.Page, all []ui.GuestPoints) {
	for _, g := range all {
		if n.IsDryRun() {
			p.Linef("%s would get a restore point at the archive %s, which keeps it for %s", g.Guest, g.Archive, n.keep)
		}
		for _, point := range g.List {
			p.Linef("%s has restore point %d at the archive %s: %s", g.Guest, point.Number, g.Archive, ui.PointNote(point))
		}
	}
	if n.IsDryRun() {
		p.Linef(ui.DryRun)
	}
}
