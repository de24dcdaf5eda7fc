package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/ctl/exit"
	"ftagent/internal/ft/wire"
)

// installTimeout limits the wait until the files of libvirt and QEMU are updated, and the replicas have loaded them.
const installTimeout = 90 * time.Second

// Rotate replaces the certificate authority (CA) in dir, or continues an unfinished rotation. It does not wait for the hosts
// and operators in without.
func (m *Machine) Rotate(ctx context.Context, dir string, without []string) error {
	ca, err := m.openCA(dir)
	if err != nil {
		return err
	}
	next, err := ca.Successor()
	if err != nil {
		return err
	}
	r := rotation{Machine: m, oldCA: ca, newCA: next, without: without}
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
	without    []string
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

// currentState asks all hosts for their keys, and returns the responses together with the cluster's current trust.
func (r *rotation) currentState(ctx context.Context) (round wire.KeyRound, trust pki.Trust, err error) {
	if round, err = r.cluster.KeyRound(ctx); err == nil {
		trust, err = pki.ReadTrust(round.Trust, slices.Concat(r.oldCA.PEM(), r.newCA.PEM()))
	}
	return round, trust, err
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
	if err := r.checkAbsentHolders(round, trust); err != nil {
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
	if !r.newCA.ServesQEMU() {
		r.warn(sharedKeyWarning)
	}
	return nil
}

// checkAbsentHolders returns an error if valid certificates from the old CA belong to holders that the cluster cannot see now,
// unless they are in r.without. These are operators, and hosts that have been offline for more than a day.
func (r *rotation) checkAbsentHolders(round wire.KeyRound, trust pki.Trust) error {
	names, err := r.oldCA.Holders(trust, time.Now())
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(n string) bool {
		return slices.Contains(r.without, n) || slices.ContainsFunc(round.Hosts, func(h wire.KeyAnswer) bool { return string(h.Host) == n })
	})
	if len(names) == 0 {
		return nil
	}
	return exit.New(
		exit.Failed, "all hosts have certificates from the new CA, but these are offline and still have old ones: "+strings.Join(names, ", "),
		"start these hosts; for operators and lost hosts use ftctl ca rotate --without "+text.Shell(strings.Join(append(names, r.without...), ",")))
}

// awaitAll waits until every host has completed a step. pending returns why a host has not, or an empty string. awaitAll waits
// only for hosts that are installing or loading their files, for at most installTimeout. Otherwise it returns an error that
// names the hosts. what describes the step, for that error.
func (r *rotation) awaitAll(ctx context.Context, what string, pending func(wire.HostKeys) string) error {
	end := time.Now().Add(installTimeout)
	for {
		round, err := r.cluster.KeyRound(ctx)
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
			return exit.New(exit.Failed, fmt.Sprintf("not all hosts %s:\n%s", what, strings.Join(lines, "\n")), "both CAs are valid until then; run this again, or let the daily ftctl ca renew --due finish it")
		}
		if err := clock.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}
