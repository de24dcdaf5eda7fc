package agent

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"ftagent/internal/cluster/membership"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file keeps the hosts' shared security state in step: the gossip keys, and the trust settings (the signed list of CAs and
// revoked certificates). In an exchange, two hosts send each other what they have, and each adopts the parts that are newer
// than its own.

const (
	// shareInterval is how often a host exchanges its keys and trust settings with other hosts. Changes are sent to all hosts
	// immediately, so this only matters for hosts that were offline.
	shareInterval = time.Minute
	// firstShareInterval is the interval between exchanges after the agent starts, until one has succeeded.
	firstShareInterval = 5 * time.Second
	// shareAtOnce is how many hosts are contacted in each round. One is not enough, because it may have been offline too.
	shareAtOnce = 3
	// shareTimeout is the timeout for one exchange.
	shareTimeout = 5 * time.Second
)

// share periodically exchanges keys and trust settings with other hosts until ctx is cancelled. Each round also saves the
// hosts' addresses and, on the leader, continues an unfinished change of the gossip key.
func (b *keysAPI) share(ctx context.Context) error {
	wait := firstShareInterval
	for {
		t := time.NewTimer(wait)
		select {
		case <-ctx.Done():
			t.Stop()
			return nil
		case <-t.C:
		}
		others := b.sharePartners()
		rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
		for _, h := range others[:min(len(others), shareAtOnce)] {
			if b.shareWith(ctx, h) == nil {
				wait = shareInterval
			}
		}
		b.contacts.save(b.Gossip.Members())
		if b.lead.Leading() && b.ring().Step != wire.KeySettled {
			b.changeKey(ctx, nil)
		}
	}
}

// sharePartners returns the live hosts except this one. If gossip knows none, it returns the saved contacts. A host that was
// offline while the gossip key changed can still reach those with its certificate, and get the new key.
func (b *keysAPI) sharePartners() (all []ft.HostID) {
	for _, m := range b.Gossip.Members() {
		if m.State == ft.StateAlive && m.Host != b.Host {
			all = append(all, m.Host)
		}
	}
	if len(all) == 0 {
		all = b.contacts.hosts(b.Host)
	}
	return all
}

func (b *keysAPI) shareWith(ctx context.Context, h ft.HostID) error {
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	theirs, err := b.peers.To(h).ShareKeys(ctx, b.sharedKeys())
	if err != nil {
		return err
	}
	return b.adoptShared(h, theirs)
}

func (b *keysAPI) sharedKeys() wire.SharedKeys {
	return wire.SharedKeys{Trust: b.store.Trust(), Ring: b.ring(), Newest: b.store.NewestEditions()}
}

// adoptShared applies each part of another host's shared keys that is newer than this host's.
func (b *keysAPI) adoptShared(from ft.HostID, k wire.SharedKeys) error {
	return errors.Join(b.adoptRing(k.Ring), b.adoptTrust(from, k), b.store.RecordEditions(k.Newest))
}

func (b *keysAPI) adoptTrust(from ft.HostID, k wire.SharedKeys) error {
	if len(k.Trust.Trust) == 0 {
		return nil
	}
	err := b.store.TakeTrust(k.Trust)
	if errors.Is(err, pki.ErrOldTrust) {
		return nil
	}
	if err != nil {
		b.log.Warn().Err(err).Str("from", string(from)).Msg("rejected the trust settings of another host")
		return err
	}
	b.peers.Close() // forces new connections, which are verified with the new trust settings
	b.log.Info().Str("from", string(from)).Msg("the cluster's trusted certificates have changed")
	return nil
}

// ShareKeys applies the newer parts of another host's shared keys, and returns this host's.
func (b *keysAPI) ShareKeys(_ context.Context, peer ft.HostID, k wire.SharedKeys) (wire.SharedKeys, error) {
	if b.store == nil {
		return wire.SharedKeys{}, errNoKeys
	}
	err := b.adoptShared(peer, k)
	return b.sharedKeys(), err
}

// TakeTrust applies trust settings that the CA has signed, and distributes them to all hosts. It returns the hosts that did not
// receive them.
func (b *keysAPI) TakeTrust(ctx context.Context, t wire.SignedTrust) (wire.KeyRound, error) {
	if b.store == nil {
		return wire.KeyRound{}, errNoKeys
	}
	if err := b.store.TakeTrust(t); err != nil {
		return wire.KeyRound{}, &ft.Fault{Code: ft.FaultRefused, Text: err.Error()}
	}
	b.peers.Close()
	return b.shareWithAll(ctx), nil
}

// shareWithAll exchanges the shared keys with every host, and returns the hosts with which the exchange failed.
func (b *keysAPI) shareWithAll(ctx context.Context) (missing wire.KeyRound) {
	var mu sync.Mutex
	membership.AskEach(b.Gossip.Members(), func(m *ft.Member) {
		if m.Host == b.Host {
			return
		}
		failure := wire.KeyAnswer{Host: m.Host, State: m.State, Error: "it is offline"}
		if m.State != ft.StateDead {
			err := b.shareWith(ctx, m.Host)
			if err == nil {
				return
			}
			failure.Error = err.Error()
		}
		mu.Lock()
		defer mu.Unlock()
		missing.Hosts = append(missing.Hosts, failure)
	})
	return missing
}
