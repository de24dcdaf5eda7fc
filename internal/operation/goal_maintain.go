package operation

import (
	"context"
	"time"

	"ftagent/internal/ft/phrase"
)

// Maintain is the goal of driving the stored round of maintenance to its end.
type Maintain struct {
	Scope
	// Owner identifies the ftctl process that runs the operator's program.
	Owner string `json:"owner"`
	// ZoneOffsetS is the operator's time zone, in seconds east of UTC.
	ZoneOffsetS int `json:"zone_offset_s,omitempty"`
}

func (g *Maintain) String() string { return "maintain " + phrase.SomeHosts(g.Hosts) }

func (g *Maintain) action() string { return actionMaintain }

// load returns the stored round.
func (g *Maintain) load(ctx context.Context, j *job) (*Round, error) {
	round := &Round{Runner: *j.Runner, zone: time.FixedZone("", g.ZoneOffsetS), exposedPairs: j.saved.Exposed}
	round.Connect = func(string) (Cluster, error) {
		if j.reconnect != nil {
			return j.reconnect(ctx), nil
		}
		return j.Cluster, nil
	}
	round.saveExposed = func(ctx context.Context, pairs []string) error {
		j.saved.Exposed = pairs
		return j.save(ctx)
	}
	if _, err := round.Load(ctx); err != nil {
		return nil, err
	}
	if round.State == nil || round.State.On != g.Owner {
		return nil, errTakenOver
	}
	return round, nil
}

func (g *Maintain) check(ctx context.Context, j *job) (changes bool, err error) {
	_, err = g.load(ctx, j)
	return true, err
}

func (g *Maintain) run(ctx context.Context, j *job) error {
	round, err := g.load(ctx, j)
	if err != nil {
		return err
	}
	return round.Run(ctx)
}

func (g *Maintain) stop(ctx context.Context, j *job, _ bool) error {
	round, err := g.load(ctx, j)
	if err != nil {
		return err
	}
	return round.Abort(ctx)
}
