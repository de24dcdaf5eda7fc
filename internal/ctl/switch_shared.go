package ctl

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
	"ftagent/internal/wire"
)

// shares reports whether both hosts of a mirrored guest see all of its disks.
func shares(p ft.PairLine) bool { return p.Protection != nil && p.Protection.Shared }

// unready refuses to switch a guest to a host on which it could not serve.
func unready(p ft.PairLine) error {
	if p.Protection == nil || p.Protection.Unready == "" {
		return nil
	}
	return &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("no switch of %s: %s", p.Name, p.Protection.Unready), Hint: "repair that first: see ftctl status"}
}

// tradeShared live-migrates a guest whose disks both hosts see, as if it were in no pair. Then, also if the migration fails, it
// gets a second host again.
func (a *app) tradeShared(ctx context.Context, cl Cluster, p ft.PairLine) error {
	if err := unready(p); err != nil {
		return err
	}
	s, err := cl.Snapshot(ctx)
	if err != nil {
		return err
	}
	pair := ft.PairByName(s.Pairs, p.Name)
	if pair == nil {
		return fmt.Errorf("%s is not a pair any more", p.Name)
	}
	move := wire.MigrateWish{Guest: p.Primary.Domain, Host: p.Secondary.Host, Kind: ft.MechanismMirror, Separation: pair.Separation, SeparateBy: pair.SeparateBy}
	second, err := secondaryThen(s, *pair, move)
	if err != nil {
		return err
	}
	how := carry{yes: true, wait: true}
	if err := a.pastPlan(ctx, cl, func() error { return a.unprotect(ctx, p.Name, how, false) }); err != nil {
		return err
	}
	if err := a.ordinary(ctx, cl, p.Name); err != nil {
		return err
	}
	again := protecting{
		app: a, how: how, migrate: &move,
		request: wire.ProtectRequest{Guest: move.Guest, Kind: move.Kind, Separation: pair.Separation, SeparateBy: pair.SeparateBy, By: a.o.By},
	}
	failed := again.pass(ctx, cl, wire.Protecting{Pair: p.Name, Host: p.Primary.Host})
	if failed == nil {
		again.wish.Host = second
	}
	return errors.Join(failed, again.run(ctx))
}

// secondaryThen returns the host for the secondary of a guest that was migrated.
func secondaryThen(s ft.Snapshot, guest ft.Pair, move wire.MigrateWish) (ft.HostID, error) {
	s.Pairs = slices.DeleteFunc(slices.Clone(s.Pairs), func(p ft.Pair) bool { return p.Name == guest.Name })
	guest.Secondary = nil
	ways, why, err := planner.NewProcesses(s, guest, move)
	if err == nil && len(ways) == 0 {
		err = &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s cannot be switched to %s: %s; nothing was changed", guest.Name, move.Host, why)}
	}
	if err != nil {
		return "", err
	}
	return ways[0].Secondary, nil
}

// ordinary waits until the leader sees that a guest is in no pair.
func (a *app) ordinary(ctx context.Context, cl Cluster, pair string) error {
	ctx, cancel := context.WithTimeout(ctx, pairWithin)
	defer cancel()
	for {
		s, err := cl.Status(ctx)
		if err == nil && !slices.Contains(namesOf(s), pair) {
			return nil
		}
		if sleep(ctx, lookEvery) != nil {
			return errors.Join(fmt.Errorf("the leader still sees the pair %s, which has ended: protect the guest again with ftctl protect", pair), err)
		}
	}
}
