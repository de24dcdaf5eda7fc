package control

import (
	"context"
	"iter"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
)

// Events yields the ledger's events that match a filter. With f.Follow, it then waits for new ones. f.After is the number of
// the last event that the client has seen. If that is beyond the newest event, the client must have read a ledger that has
// since been lost, so it gets all events.
func (b API) Events(ctx context.Context, f wire.EventFilter) iter.Seq2[ft.Event, error] {
	return func(yield func(ft.Event, error) bool) {
		l, err := b.leading()
		if err != nil {
			yield(ft.Event{}, err)
			return
		}
		changed, done := l.watch()
		defer done()
		if all := b.Voter.Ledger().Events; len(all) == 0 || all[len(all)-1].Seq < f.After {
			f.After = 0
		}
		for {
			if _, err := b.leading(); err != nil {
				yield(ft.Event{}, err) // The reader must continue with the new leader.
				return
			}
			now := time.Now()
			for _, e := range b.Voter.Ledger().Events {
				if f.Wants(e, now) && !yield(e, nil) {
					return
				}
				f.After = max(f.After, e.Seq)
			}
			if !f.Follow {
				return
			}
			select {
			case <-ctx.Done():
				return
			case <-changed:
			}
		}
	}
}

// History returns how well each guest was protected and placed, and a summary of each run (the
// execution of a plan), including the current one.
func (b API) History(context.Context) (wire.History, error) {
	if _, err := b.leading(); err != nil {
		return wire.History{}, err
	}
	committed := b.Voter.Ledger()
	h := wire.History{Now: time.Now(), Record: committed.Compliance, Runs: append([]ft.RunSummary{}, committed.History...), FormerPairs: committed.FormerPairs()}
	h.Record.Pairs, h.Trend = committed.Uptime.Exposures(h.Record.Pairs, h.Now), committed.Uptime.Trend(h.Now)
	if committed.Run != nil {
		h.Runs = append(h.Runs, committed.Run.Summary())
	}
	return h, nil
}

// Leader returns the current leader, and the voters that could replace it.
func (b API) Leader(context.Context) (wire.LeaderInfo, error) {
	if _, err := b.leading(); err != nil {
		return wire.LeaderInfo{}, err
	}
	return wire.LeaderInfo{Leadership: b.Leadership(), Voters: b.Voter.Voters()}, nil
}

// transferTimeout limits the wait for the new leader in Transfer. Raft normally needs a few tenths of a second.
const transferTimeout = 10 * time.Second

// Transfer hands leadership to another voter, and waits until that voter leads. A running plan continues under the new leader.
func (b API) Transfer(ctx context.Context, r wire.TransferRequest) (wire.LeaderInfo, error) {
	l, err := b.leading()
	if err != nil {
		return wire.LeaderInfo{}, err
	}
	voters := b.Voter.Voters()
	switch {
	case r.To == b.Host:
		return b.Leader(ctx)
	case r.To != "" && !slices.Contains(voters, r.To):
		return wire.LeaderInfo{}, reasons.NewLeaderIsNoVoter.With(r.To, text.List(voters)).Fault(ft.FaultInput)
	case len(voters) == 1:
		return wire.LeaderInfo{}, reasons.NoOtherVoter.With(b.Host).Fault(ft.FaultRefused)
	case r.To != "" && !b.IsAlive(r.To):
		return wire.LeaderInfo{}, reasons.NewLeaderNotAlive.With(r.To).Fault(ft.FaultRefused)
	}
	if err := api.StopDryRun(ctx); err != nil {
		return wire.LeaderInfo{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	changed, done := l.watch()
	defer done()
	if err := b.Voter.Transfer(ctx, r.To); err != nil {
		return wire.LeaderInfo{}, reasons.HandoverOfLeadershipFailed.With(err).Fault(ft.FaultUnavailable)
	}
	l.log.Info().Str("to", string(r.To)).Str("by", r.By).Msg("handing over leadership")
	for {
		if current := b.Voter.Leadership(); current.Leader != "" && current.Leader != b.Host {
			return wire.LeaderInfo{Leadership: current, Voters: voters}, nil
		}
		select {
		case <-ctx.Done():
			return wire.LeaderInfo{}, reasons.NewLeaderUnknown.With().Fault(ft.FaultUnavailable)
		case <-changed:
		}
	}
}
