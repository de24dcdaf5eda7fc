package ctl

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// lastStatusTimeout is short, because the request follows one that has failed, perhaps because the agent itself does not answer.
const lastStatusTimeout = 2 * time.Second

// showLastStatus prints what the agent remembers, if statusErr says that no leader answers. If guests are named, it lists only
// those. Programs get nothing, so that they cannot mistake an old state for the current one.
func (a *app) showLastStatus(ctx context.Context, statusErr error, guests []string) {
	if !ft.HasCode(statusErr, ft.FaultUnavailable) || !a.Format.ForPeople() {
		return
	}
	cl := a.optionalCluster()
	if cl == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lastStatusTimeout)
	defer cancel()
	last, err := cl.LastStatus(ctx)
	if err != nil {
		return
	}
	if len(guests) > 0 {
		last.Guests = slices.DeleteFunc(last.Guests, func(g wire.LastGuest) bool { return g.Name != guests[0] && g.UUID != guests[0] })
	}
	a.Show(func(p *ui.Page) { p.LastStatus(last) })
}
