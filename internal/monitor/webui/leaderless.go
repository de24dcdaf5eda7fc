package webui

import (
	"context"
	"errors"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// lastState is the template data for what the agent remembers of the guests while no leader answers.
type lastState struct {
	list[wire.LastGuest]
	Origin string
}

// showError fills in the view for a status that could not be read.
func (s *site) showError(ctx context.Context, v *view, err error) {
	v.Error = err.Error()
	if fault, ok := errors.AsType[*ft.Fault](err); ok && fault.Code == ft.FaultForbidden {
		v.Title = "ftagent: access is refused"
		v.Forbidden = fault
		return
	}
	// The wait for the leader may have used up the time of ctx.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaderTimeout)
	defer cancel()
	if last, err := s.source.LastStatus(ctx); err == nil {
		v.Last = &lastState{list: pageOf(last.Guests, v.Query, guestsShown), Origin: summary.LastStatusOrigin(last)}
	}
}
