package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// installTimeout limits the wait until the files of libvirt and QEMU are updated, and the replicas have loaded them.
const installTimeout = 90 * time.Second

// Rotate replaces the certificate authority (CA) in dir, or continues an unfinished rotation. It does not wait for the hosts
// and operators in without.
func (m *Machine) Rotate(ctx context.Context, dir string, without []string) error {
	return m.rotate(ctx, dir, rotation{without: without})
}

// rotate runs a rotation of the CA in dir. r says whom the rotation does not wait for.
func (m *Machine) rotate(ctx context.Context, dir string, r rotation) (err error) {
	r.Machine = m
	if r.oldCA, err = m.openCA(dir); err != nil {
		return err
	}
	if r.newCA, err = r.oldCA.Successor(); err != nil {
		return err
	}
	return r.run(ctx)
}

// rotation replaces one CA with another in three steps, so that the hosts can authenticate each other at all times. First all
// hosts trust both CAs (introduce), then they get certificates from the new CA (renew), and finally they stop trusting the old
// one (finish). Each step can be repeated.
//
// The hosts learn whom to trust from a pki.Trust: a signed list of CAs and revoked certificates, whose Number increases with
// each change. Each host reports the Number that it has (HostKeys.Trust), and which of its programs still use old certificates
// (HostKeys.Behind).
type rotation struct {
	*Machine
	oldCA, newCA *pki.CA // oldCA is replaced by newCA. newCA is nil until it has been created.
	// without lists the hosts and operators not to wait for.
	without []string
	// withdrawn is the host whose withdrawal has started the rotation, or empty. Its key opens libvirt until the rotation is
	// complete, so such a rotation does not wait for users and archives either.
	withdrawn  string
	forceRenew []string // forceRenew lists hosts that get a new certificate even if they already have one from the new CA.
	cluster    Cluster
}

func (r *rotation) run(ctx context.Context) error {
	unlock, err := r.oldCA.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	if r.cluster, err = r.Connect(); err != nil {
		return err
	}
	if r.dryRun("all hosts would trust a new CA, and get certificates from it; the old one would be retired") {
		return nil
	}
	if r.newCA == nil {
		if r.newCA, err = r.oldCA.CreateSuccessor(); err != nil {
			return err
		}
	}
	if err := r.introduce(ctx); err != nil {
		return err
	}
	if err := r.renew(ctx); err != nil {
		return err
	}
	return r.finish(ctx)
}

// currentState asks all hosts for their keys, and returns the responses together with the cluster's current trust. It leaves out
// the hosts whose certificates are withdrawn, so that the rotation neither waits for them nor renews them.
func (r *rotation) currentState(ctx context.Context) (round wire.KeyRound, trust pki.Trust, err error) {
	if round, err = r.cluster.KeyRound(ctx); err != nil {
		return round, trust, err
	}
	if trust, err = pki.ReadTrust(round.Trust, slices.Concat(r.oldCA.PEM(), r.newCA.PEM())); err != nil {
		return round, trust, err
	}
	oldHolders, oldErr := r.oldCA.Holders(trust, time.Time{})
	newHolders, newErr := r.newCA.Holders(trust, time.Time{})
	holders := slices.Concat(oldHolders, newHolders)
	round.Hosts = slices.DeleteFunc(round.Hosts, func(h wire.KeyAnswer) bool {
		return string(h.Host) == r.withdrawn || isWithdrawn(h, trust, holders)
	})
	return round, trust, errors.Join(oldErr, newErr)
}

// isWithdrawn reports whether a host's certificate is withdrawn. For a host that has not answered, it relies on holders, the names
// for which the CAs have recorded a valid certificate.
func isWithdrawn(h wire.KeyAnswer, trust pki.Trust, holders []string) bool {
	if h.Keys != nil {
		certificate, err := pki.ParseCertificate(h.Keys.Certificate)
		return err == nil && trust.Withdraws(certificate)
	}
	_, wasWithdrawn := trust.Since[h.Host]
	return wasWithdrawn && !slices.Contains(holders, string(h.Host))
}

// introduce makes all hosts trust the new CA in addition to the old one.
func (r *rotation) introduce(ctx context.Context) error {
	_, trust, err := r.currentState(ctx)
	if err != nil {
		return err
	}
	if !trust.Knows(r.newCA) {
		s, err := r.oldCA.Introduce(trust, r.newCA)
		if err != nil {
			return err
		}
		if _, err := r.cluster.GiveTrust(ctx, s); err != nil {
			return err
		}
		trust.Number++
	}
	return r.awaitAll(ctx, "trust the new CA", func(k wire.HostKeys) string {
		if k.Trust < trust.Number {
			return "it does not trust the new CA yet"
		}
		return k.Behind
	})
}

// renew gives every host a certificate from the new CA. It also renews certificates from the new CA that are due, because a
// rotation may stay unfinished for years.
func (r *rotation) renew(ctx context.Context) error {
	round, trust, err := r.currentState(ctx)
	if err != nil {
		return err
	}
	if err := checkHostNames(r.forceRenew, round); err != nil {
		return err
	}
	for _, h := range round.Hosts {
		if h.Keys == nil {
			continue
		}
		onlyIfDue := r.newCA.Signed(*h.Keys) && !slices.Contains(r.forceRenew, string(h.Host))
		if _, err := r.renewHost(ctx, r.cluster, r.newCA, trust, h, onlyIfDue); err != nil {
			r.warn("%s: %v", h.Host, err)
		}
	}
	return r.awaitAll(ctx, "have a certificate from the new CA", func(k wire.HostKeys) string {
		if !r.newCA.Signed(k) {
			return "its certificate is from the old CA"
		}
		return k.Behind
	})
}

// finish makes all hosts stop trusting the old CA, and replaces its files with those of the new CA.
func (r *rotation) finish(ctx context.Context) error {
	round, trust, err := r.currentState(ctx)
	if err != nil {
		return err
	}
	clients, err := r.checkAbsentHolders(round, trust)
	if err != nil {
		return err
	}
	if trust.Knows(r.oldCA) {
		s, err := r.newCA.TrustOnlySelf(trust)
		if err != nil {
			return err
		}
		if _, err := r.cluster.GiveTrust(ctx, s); err != nil {
			return err
		}
		trust.Number++
	}
	err = r.awaitAll(ctx, "have stopped trusting the old CA", func(k wire.HostKeys) string {
		if k.Trust < trust.Number {
			return "it still trusts the old CA"
		}
		return k.Behind
	})
	if err != nil {
		return err
	}
	old, err := r.oldCA.ReplaceWithSuccessor()
	if err != nil {
		return err
	}
	r.say("All hosts have certificates from the new CA and trust no other. Keep a copy of it in a safe place. The old one is in %s.", old)
	if len(clients) > 0 {
		r.warn("these users and archives need a new certificate, from ftctl ca issue or ftctl archive invite: %s", strings.Join(clients, ", "))
	}
	if !r.newCA.ServesQEMU() {
		r.warn(sharedKeyWarning)
	}
	return nil
}

// checkAbsentHolders returns an error if valid certificates from the old CA belong to holders that the cluster cannot see now,
// unless they are in r.without. These are operators, and hosts that have been offline for more than a day. After a withdrawal, it
// returns the users and archives among them instead of waiting for them.
func (r *rotation) checkAbsentHolders(round wire.KeyRound, trust pki.Trust) (clients []string, err error) {
	holders, err := r.oldCA.Holders(trust, time.Now())
	if err != nil {
		return nil, err
	}
	var names []string
	for _, name := range holders {
		isSeen := slices.ContainsFunc(round.Hosts, func(h wire.KeyAnswer) bool { return string(h.Host) == name })
		if isSeen || name == r.withdrawn || slices.Contains(r.without, name) {
			continue
		}
		kind, err := r.oldCA.KindOf(name)
		if err != nil {
			return nil, err
		}
		if r.withdrawn != "" && kind == pki.KindClient {
			clients = append(clients, name)
		} else {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return clients, nil
	}
	return nil, exit.New(
		exit.Failed, "all hosts have certificates from the new CA, but these are offline and still have old ones: "+strings.Join(names, ", "),
		"start these hosts; for operators and lost hosts use ftctl ca rotate --without "+text.Shell(strings.Join(slices.Concat(names, clients, r.without), ",")))
}

// awaitAll waits until every host has completed a step. pending returns why a host has not, or an empty string. awaitAll waits
// only for hosts that are installing or loading their files, for at most installTimeout. Otherwise it returns an error that
// names the hosts. what describes the step, for that error.
func (r *rotation) awaitAll(ctx context.Context, what string, pending func(wire.HostKeys) string) error {
	end := time.Now().Add(installTimeout)
	for {
		round, _, err := r.currentState(ctx)
		if err != nil {
			return err
		}
		var lines []string
		onlyInstalling := true
		for _, h := range round.Hosts {
			why := h.Error
			if h.Keys != nil {
				why = pending(*h.Keys)
			}
			if why == "" || slices.Contains(r.without, string(h.Host)) {
				continue
			}
			onlyInstalling = onlyInstalling && h.Keys != nil && why == h.Keys.Behind
			lines = append(lines, fmt.Sprintf("%s: %s", h.Host, why))
		}
		if len(lines) == 0 {
			return nil
		}
		if !onlyInstalling || time.Now().After(end) {
			return exit.New(exit.Failed, fmt.Sprintf("not all hosts %s:\n%s", what, strings.Join(lines, "\n")), "both CAs are valid until then; run this again, or let the daily ftctl ca renew --due finish it; ftctl ca rotate --without skips a lost host")
		}
		if err := clock.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}
