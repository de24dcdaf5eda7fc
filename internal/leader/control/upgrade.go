package control

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/voters"
)

// After the agents have been upgraded, the ledger (the cluster state that the Raft voters replicate) keeps its old format
// version, so that any host can still be rolled back. This file implements "ftctl cluster finish-upgrade", which raises that
// version.

// FinishUpgrade raises the ledger to the newest version. In an upgraded cluster, only an operator may do that, because the
// voters cannot be rolled back afterwards.
func (b API) FinishUpgrade(ctx context.Context, r wire.UpgradeRequest) (wire.OperationResponse, error) {
	l, err := b.leading()
	if err != nil {
		return wire.OperationResponse{}, err
	}
	term := l.Term()
	version := l.Voter.Ledger().Version
	finished := wire.OperationResponse{Text: fmt.Sprintf("the upgrade is finished, and the ledger has version %d", ft.LedgerNewest)}
	if version >= ft.LedgerNewest {
		return finished, nil
	}
	if err := l.checkUpgraded(version); err != nil {
		return wire.OperationResponse{}, err
	}
	if ahead := l.Ledgers(l.Voter.Ledger()).Ahead; ahead != "" {
		return wire.OperationResponse{}, reasons.UpgradeAwaitsLongerRecord.With(ahead).Fault(ft.FaultUnavailable).Unapplied()
	}
	if err := api.StopDryRun(ctx); err != nil {
		return wire.OperationResponse{}, err
	}
	if err := l.aligner.ShareLedger(ctx, term, ft.LedgerNewest, ft.AuditInfo{By: r.By, Reason: text.Line(r.Reason)}); err != nil {
		return wire.OperationResponse{}, loop.WriteFault(err, "the upgrade is finished")
	}
	finished.Changed = true
	return finished, nil
}

// checkUpgraded is MayFinishUpgrade for this leader. It also returns an error while a live host has not reported its version.
func (l *Controller) checkUpgraded(version int) error {
	voters := l.changer.Set()
	alive := l.LiveHosts()
	return cmp.Or(l.changer.CheckReported(voters, slices.Concat(voters.Want, alive)...), MayFinishUpgrade(voters, version))
}

// MayFinishUpgrade returns nil if a leader may raise its ledger from the given version to the newest one. Every host that has a
// copy of the ledger, or is about to get one, must be online. Every host that is online must run an agent that can read the newest
// version, so that it can forward the requests that need it. No host may have a newer ledger than the leader.
func MayFinishUpgrade(set voters.Set, version int) error {
	withLedger := slices.Clone(set.Want)
	for _, server := range set.Servers {
		withLedger = append(withLedger, server.Host)
	}
	hosts := slices.AppendSeq(slices.Clone(withLedger), maps.Keys(set.Hosts))
	slices.Sort(hosts)
	var unable, absent, ahead []ft.HostID
	for _, host := range slices.Compact(hosts) {
		switch reported, up := set.Hosts[host]; {
		case !up:
			absent = append(absent, host)
		case reported.Applies < ft.LedgerNewest:
			unable = append(unable, host)
		// Has is the version of the voter's ledger.
		case reported.Has > version && slices.Contains(withLedger, host):
			ahead = append(ahead, host)
		}
	}
	switch {
	case len(unable) > 0:
		return reasons.UpgradeAwaitsHosts.With(text.List(unable)).Fault(ft.FaultRefused).Unapplied()
	case len(absent) > 0:
		var others string
		for _, host := range absent[1:] {
			others += " " + text.Shell(host)
		}
		return reasons.UpgradeAwaitsVoters.With(text.List(absent), absent[0], others).Fault(ft.FaultRefused).Unapplied()
	case len(ahead) > 0:
		return reasons.UpgradeAwaitsCompleteState.With(ahead[0]).Fault(ft.FaultUnavailable).Unapplied()
	}
	return nil
}

// canFinishUpgrade reports whether the only thing left to do in an upgrade is an operator's FinishUpgrade.
func (l *Controller) canFinishUpgrade(own ledger.Ledger) bool {
	return own.Version < ft.LedgerNewest && l.checkUpgraded(own.Version) == nil
}
