package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// The chapters in this file are about the guests other than the shop, which exist only on the simulated hosts.

func (s story) protectWebServers(ctx context.Context) error {
	s.say("First we protect the guests web-a to web-f. For comparison, the guest %s stays unprotected.", scratch)
	failures := make([]error, len(hosts))
	var wg sync.WaitGroup
	for i, letter := range hosts {
		wg.Go(func() { _, failures[i] = s.ask(ctx, "protect web-"+string(letter)+" --yes") })
	}
	wg.Wait()
	return errors.Join(failures...)
}

func (s story) sumUp(ctx context.Context) error {
	if err := s.await(ctx, "the protection of all guests", allProtected); err != nil {
		return err
	}
	if err := s.await(ctx, "the check of the old disks", allSafeToDiscard); err != nil {
		return err
	}
	s.say("5. The web servers in rack %s were also failed over. Old disks that are not reused are kept for %.0f hours. We delete them now.",
		shopRack, config.Default().Protect.KeepStale.Hours())
	if err := s.show(ctx, "discard --all --yes"); err != nil {
		return err
	}
	if err := s.await(ctx, "the removal of the old disks", noStaleCopies); err != nil {
		return err
	}
	return s.show(ctx, "guests")
}

// allProtected returns nil if every guest except scratch is protected without any remark in its status, and no plan is running.
func allProtected(s overview.Status) error {
	for _, g := range s.Guests {
		healthy := g.Protection == overview.ProtectionLevelProtected && g.Reason+g.Detail == ""
		if !healthy && g.Name != scratch {
			return fmt.Errorf("%s is %q: %s", g.Name, g.Protection, g.Reason)
		}
	}
	if s.Run != nil && s.Run.Outcome == ft.RunRunning {
		return fmt.Errorf("plan %s is running", s.Run.Plan)
	}
	return nil
}

// allSafeToDiscard returns nil if ftctl discard --all would delete every stale copy.
func allSafeToDiscard(s overview.Status) error {
	for _, old := range s.StaleCopies {
		if !old.Safe {
			return fmt.Errorf("the copy of %s on %s would be kept: %s", old.Name, old.Host, old.Reason)
		}
	}
	return nil
}

func noStaleCopies(s overview.Status) error {
	if len(s.StaleCopies) > 0 {
		return fmt.Errorf("a stale copy of %s remains on %s", s.StaleCopies[0].Name, s.StaleCopies[0].Host)
	}
	return nil
}
