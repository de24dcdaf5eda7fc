package control

import (
	"context"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
)

// This file implements "ftctl voters". The voters are the hosts that replicate the ledger (the cluster state) with Raft. A
// request only changes the list of wanted voters (VoterSet.Want) in the ledger. Changer then adapts Raft's actual
// configuration (VoterSet.Servers) to it.

// Voters lists the voters, and describes any change that is under way.
func (b API) Voters(context.Context) (wire.Voters, error) {
	l, err := b.leading()
	if err != nil {
		return wire.Voters{}, err
	}
	return l.voterList(), nil
}

// voterList returns the state of every host that votes or is wanted as a voter.
func (l *Controller) voterList() wire.Voters {
	set := l.changer.Set()
	v := l.View()
	resp := wire.Voters{Version: 1, Leader: l.Host, Term: v.Leadership.Term, Auto: l.Voter.Ledger().AutoVoters, Voters: []wire.Voter{}}
	hosts := slices.Clone(set.Want)
	votes := 0
	for _, server := range set.Servers {
		hosts = append(hosts, server.Host)
		if server.Votes {
			votes++
		}
	}
	resp.Needed = ft.Majority(votes)
	slices.Sort(hosts)
	for _, h := range slices.Compact(hosts) {
		voter := wire.Voter{Host: h, State: ft.StateDead, Leads: h == l.Host, Wanted: slices.Contains(set.Want, h)}
		if m, ok := l.Member(h); ok {
			voter.State = m.State
			voter.Domain = m.Labels.Domain(h, l.cfg().Policy.Separation)
		}
		state, reported := set.Hosts[h]
		for _, server := range set.Servers {
			if server.Host == h && server.Votes {
				voter.Votes = true
				if reported && state.ServerID != server.ID {
					voter.Note = reasons.VoterReinstalled.With().String()
				}
			}
		}
		joining := !voter.Votes && voter.Wanted
		offline := !reported || state.Leaving
		switch {
		case state.NotVotingReason != "":
			voter.Note = reasons.VoterCopyUnusable.With(state.NotVotingReason).String()
		case voter.Votes && !voter.Wanted:
			voter.Note = reasons.VoterUnwanted.With().String()
		case joining && len(set.Want) == 2 && offline:
			voter.Note = reasons.VotesWhenOnline.With().String()
		case joining:
			voter.Note = reasons.NotVotingYet.With().String()
		}
		resp.Voters = append(resp.Voters, voter)
	}
	resp.Settled = set.Next().IsZero()
	if !resp.Settled { // Once the voters are settled, the changer's description is out of date until its next check.
		resp.Doing = l.changer.Progress()
	}
	return resp
}

// ChangeVoters commits which hosts should vote. The leader then changes one Raft server at a time. A host that is both added
// and removed gets a new copy of the ledger.
func (b API) ChangeVoters(ctx context.Context, c wire.VotersChange) (wire.Voters, error) {
	l, err := b.leading()
	if err != nil {
		return wire.Voters{}, err
	}
	want, err := l.votersAfter(c)
	if err != nil {
		return wire.Voters{}, err
	}
	for _, h := range c.Add {
		if slices.Contains(c.Remove, h) {
			if err := l.changer.Renew(ctx, h); err != nil {
				return wire.Voters{}, err
			}
		}
	}
	if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryVoters, Voters: want, Auto: c.Auto, AuditInfo: ft.AuditInfo{By: c.By, Reason: c.Reason}}); err != nil {
		return wire.Voters{}, loop.WriteFault(err, "the voters have changed")
	}
	l.changer.Wake()
	return l.voterList(), nil
}

// votersAfter returns the hosts that should vote after a change. It returns an error if the change is not allowed, for example
// because a majority of the new voters would not be online.
func (l *Controller) votersAfter(c wire.VotersChange) ([]ft.HostID, error) {
	if !l.changer.HasCertificate() {
		return nil, reasons.OnlyVoterWithoutCertificate.With(l.Host).Fault(ft.FaultRefused)
	}
	voters := l.changer.Set()
	want := slices.Clone(voters.Want)
	for _, h := range c.Remove {
		if !slices.Contains(want, h) {
			return nil, reasons.RemovedHostIsNoVoter.With(h, text.List(voters.Want)).Fault(ft.FaultInput)
		}
		want = slices.DeleteFunc(want, func(o ft.HostID) bool { return o == h })
	}
	for _, h := range c.Add {
		state, reported := voters.Hosts[h]
		m, known := l.Member(h)
		switch {
		case slices.Contains(want, h):
			return nil, reasons.AlreadyVoter.With(h).Fault(ft.FaultInput)
		case !known:
			v := l.View()
			return nil, lookup.NoHost(&v, h)
		case l.changer.CheckReported(voters, h) != nil:
			return nil, l.changer.CheckReported(voters, h)
		case !reported || m.State != ft.StateAlive || m.Left:
			return nil, reasons.NewVoterDown.With(h).Fault(ft.FaultRefused)
		case wire.IsUnsupported(state):
			return nil, wire.Unsupported(h)
		case state.Applies < l.Voter.Ledger().Version:
			return nil, reasons.NewVoterTooOld.With(h, reasons.VoterNeedsUpgrade.With()).Fault(ft.FaultRefused)
		}
		want = append(want, h)
	}
	slices.Sort(want)
	online := 0
	for _, h := range want {
		if _, ok := voters.Hosts[h]; ok {
			online++
		}
	}
	switch {
	case len(want) == 0:
		return nil, reasons.NoVoterLeft.With().Fault(ft.FaultRefused)
	case len(want) > ft.VotersMax:
		return nil, reasons.TooManyVoters.With(len(want), ft.VotersMax).Fault(ft.FaultRefused)
	case online < ft.Majority(len(want)) && l.changer.CheckReported(voters, want...) != nil:
		return nil, l.changer.CheckReported(voters, want...)
	case online < ft.Majority(len(want)):
		return nil, reasons.NewVotersWithoutMajority.With(online, text.List(want)).Fault(ft.FaultRefused)
	}
	return want, nil
}
