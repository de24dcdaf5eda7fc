package ctl

import (
	"cmp"
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// noteFailover says what a guest leaves on its lost host, as far as that host had reported it.
func (a *app) noteFailover(s ft.Status, pair string) {
	for _, p := range s.Pairs {
		if p.Name == pair {
			_ = a.note(pair, staysBehind(p)...) // a failover does not fail for a note
		}
	}
}

// dryFailover says what the leader makes of a failover now. It ends as the command would if that is refused.
func (a *app) dryFailover(ctx context.Context, cl Cluster, r wire.FailoverRequest) error {
	v, err := cl.FailoverStatus(ctx, r.Pair)
	if err != nil {
		return err
	}
	if err := v.Refusal(r); err != nil {
		return err
	}
	return a.print(v, func(p *page) {
		unready := v.Protection != nil && v.Protection.Unready != "" && !v.UsesOutdated(r)
		v := v.For(r)
		p.linef("%s would be failed over to %s", r.Pair, v.To)
		for _, text := range cautions(v, true) {
			p.parf(4, "%s.", text)
		}
		if unready {
			p.parf(4, "%s: the failover may fail: %s.", r.Pair, v.Protection.Unready)
		}
		p.linef("dry run: nothing was changed")
	})
}

// whyNotOver returns why the leader would refuse a failover; empty: it would not.
func whyNotOver(v wire.FailoverView, r wire.FailoverRequest) string {
	switch {
	case v.Unsafe != "":
		return v.Unsafe
	case v.To == "":
		return "there is no secondary to take over"
	case !r.Force && (v.Insist != "" || v.Mode == "off"):
		return cmp.Or(v.Insist, "failover.mode is off") + " (use --force to do it anyway)"
	}
	return ""
}
