package agent

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/loop"
)

// This file changes the key that encrypts gossip, without interrupting gossip. The leader takes the keyring through a series of
// steps: all hosts first accept the new key, then encrypt with it, and finally drop the old one. The step is wire.KeySettled
// when no change is in progress.

// ring returns the gossip keys that this host currently uses.
func (b *keysAPI) ring() wire.Keyring {
	if b.store == nil {
		return wire.Keyring{Keys: b.gossipKeys}
	}
	return b.store.Ring(b.gossipKeys)
}

// adoptRing stores and starts to use a keyring, if it is newer than the current one.
func (b *keysAPI) adoptRing(k wire.Keyring) error {
	changed, err := b.store.TakeRing(k, b.gossipKeys)
	if err != nil || !changed {
		return err
	}
	b.log.Info().Uint64("number", k.Number).Int("keys", len(k.Keys)).Msg("the gossip keys have changed")
	return b.Gossip.SetKeys(k.Keys)
}

// ChangeKeyring begins a change of the gossip key, or continues one that has begun.
func (b *keysAPI) ChangeKeyring(ctx context.Context, r wire.KeyringRequest) (wire.KeyringChange, error) {
	if !b.lead.Leading() {
		return wire.KeyringChange{}, loop.ErrNotLeading
	}
	if b.store == nil || len(b.gossipKeys) == 0 {
		return wire.KeyringChange{}, errNoKeys
	}
	isNewChange := b.ring().Step == wire.KeySettled
	if err := api.StopDryRun(ctx); err != nil {
		return wire.KeyringChange{}, err
	}
	if isNewChange {
		key := make([]byte, 32)
		_, _ = rand.Read(key) // never fails
		if err := b.adoptRing(b.ring().Add(key)); err != nil {
			return wire.KeyringChange{}, err
		}
	}
	pendingHosts := b.changeKey(ctx, r.Without)
	return wire.KeyringChange{Step: b.ring().Step, Waits: pendingHosts}, nil
}

// changeKey advances a change of the gossip key as far as possible. Each step begins only when all hosts, except those in
// without, have completed the previous one. It returns the hosts that the change is still waiting for.
func (b *keysAPI) changeKey(ctx context.Context, without []ft.HostID) []wire.KeyAnswer {
	b.keyChangeLock.Lock()
	defer b.keyChangeLock.Unlock()
	for {
		ring := b.ring()
		pendingHosts := slices.DeleteFunc(b.shareWithAll(ctx).Hosts, func(h wire.KeyAnswer) bool { return slices.Contains(without, h.Host) })
		if latest := b.ring(); latest.Newer(ring) {
			continue // another host began a change at the same time, and its keyring wins
		}
		if ring.Step == wire.KeySettled {
			pendingHosts = nil // a host that missed the last step still has a working key, and catches up later
		}
		b.awaitedHosts.Store(&pendingHosts)
		if len(pendingHosts) > 0 || ring.Step == wire.KeySettled {
			return pendingHosts
		}
		if err := b.adoptRing(ring.Next()); err != nil {
			b.log.Error().Err(err).Msg("the gossip key could not be changed: trying again")
			return nil
		}
	}
}

// KeyAlarms returns an alarm for each host that still needs the old gossip key.
func (b *keysAPI) KeyAlarms() (all []ft.Alarm) {
	waits := b.awaitedHosts.Load()
	if waits == nil || b.ring().Step == wire.KeySettled {
		return nil
	}
	for _, h := range *waits {
		all = append(all, ft.Alarm{Code: ft.AlarmKey, Host: h.Host, Text: fmt.Sprintf("the old gossip key stays valid until %s has the new one: %s", h.Host, h.Error)})
	}
	return all
}
