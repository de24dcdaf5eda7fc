package raftsim

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// proposal is an entry that waits to be committed.
type proposal struct {
	length int // length of the log including it
	term   ft.Term
	done   func(error)
}

// Propose corresponds to Consensus.Propose. done is called once, unless the agent dies.
func (v *Server) Propose(e ledger.Entry, done func(error)) {
	p := v.node.Process()
	if !v.Leads {
		done(ErrNotLeader)
		return
	}
	if e.Term != v.Term {
		done(ledger.ErrStaleTerm)
		return
	}
	ended := false
	end := func(err error) {
		if !ended {
			ended = true
			done(err)
		}
	}
	p.After(leader.ProposeTimeout, "propose times out", func() { end(ErrUnknown) })
	v.c.Observer.Proposed(v.Host, e)
	v.add(&e)
	v.asking = append(v.asking, proposal{len(v.Log), v.Term, end})
	v.replicate()
	v.advance()
}

// Change adds or updates a server if in is true, and removes it otherwise (consensus.Change). It must be called on the leader.
// Raft allows only one change at a time.
func (v *Server) Change(srv ft.RaftServer, in bool, done func(error)) {
	all, at := servers(v.Log)
	if !v.Leads || v.Commit < v.noop || v.Commit < at {
		done(ErrNotLeader)
		return
	}
	srv.Votes = srv.Votes || votes(v.Log, srv.ID)
	next := slices.DeleteFunc(slices.Clone(all), func(o ft.RaftServer) bool { return o.ID == srv.ID })
	if in {
		next = append(next, srv)
		if _, known := v.acked[srv.ID]; !known {
			v.acked[srv.ID] = v.c.Loop.Now()
		}
	}
	v.c.Observer.Changed(v.Host, all, next)
	v.add(nil)
	v.Log[len(v.Log)-1].servers, v.Log[len(v.Log)-1].at = next, len(v.Log)
	v.asking = append(v.asking, proposal{len(v.Log), v.Term, done})
	v.replicate()
	v.advance()
}

// add appends an entry to the log.
func (v *Server) add(e *ledger.Entry) {
	all, at := servers(v.Log)
	v.Log = append(slices.Clip(v.Log), Entry{Term: v.Term, Data: e, servers: all, at: at})
	v.store()
}

// replicate sends the log to every other server.
func (v *Server) replicate() {
	net, asker := v.c.Net, v.node.Process()
	term, log, commit := v.Term, slices.Clip(v.Log), v.Commit
	for _, srv := range v.Servers() {
		o := v.c.servers[srv.Host]
		if o == v || !net.Link(v.node, o.node) || v.c.Loop.Chance(net.Loss) || net.Loses(v.node, o.node) {
			continue
		}
		net.Send(v.node, o.node, "append", func() {
			if o.ID != srv.ID {
				return // the real transport checks the ID when a connection opens
			}
			o.take(v.Host, term, log, commit)
			theirs := o.Term
			net.Answer(o.node, v.node, asker, "append", func() { v.answered(srv.ID, theirs, term, len(log)) })
		})
	}
}

// take handles the log on a follower.
func (v *Server) take(from ft.HostID, term ft.Term, log []Entry, commit int) {
	if term < v.Term {
		return
	}
	v.learn(term)
	if v.Leads {
		v.c.Observer.TwoLeaders(term, from, v.Host)
		return
	}
	if v.Leader != from {
		v.Leader = from
		v.node.RoleChanged()
	}
	v.heard = v.c.Loop.Now()
	if n := len(log); n > len(v.Log) || n > 0 && v.Log[n-1].Term != log[n-1].Term {
		v.Log = log
	} // otherwise it is an older message, or a prefix of our log
	v.committed(min(commit, len(log)))
}

// answered handles a follower's answer on the leader: the follower has the log up to this length.
func (v *Server) answered(id string, theirs, term ft.Term, matched int) {
	if theirs > v.Term {
		v.learn(theirs)
		return
	}
	if !v.Leads || v.Term != term || theirs != term {
		return
	}
	v.acked[id] = v.c.Loop.Now()
	v.match[id] = max(v.match[id], matched)
	v.advance()
}

// advance commits what a majority has, if it is from the leader's own term.
func (v *Server) advance() {
	others, majority := v.Others()
	have := []int{len(v.Log)}
	for _, srv := range others {
		have = append(have, v.match[srv.ID])
	}
	slices.Sort(have)
	n := have[len(have)-majority]
	if n > v.Commit && v.storing == 0 && v.Log[n-1].Term == v.Term {
		v.c.Observer.Committed(v.Log[:n])
		v.committed(n)
	}
}

// committed applies the log up to a length.
func (v *Server) committed(n int) {
	if n <= v.Commit {
		return
	}
	v.Commit = n
	for v.Applied < n {
		e := v.Log[v.Applied]
		v.Applied++
		var err error
		if e.Data != nil {
			err = v.apply(e)
		}
		v.c.Observer.Applied(v.Host, v.Applied, err)
		for i := 0; i < len(v.asking); {
			q := v.asking[i]
			if q.length != v.Applied {
				i++
				continue
			}
			v.asking = slices.Delete(v.asking, i, i+1)
			if e.Term != q.term {
				err = ErrUnknown // overwritten by another leader's entry
			}
			q.done(err)
		}
	}
	v.node.RoleChanged()
}

// apply applies an entry as this voter's agent understands it.
func (v *Server) apply(e Entry) error {
	if v.node.Old() && e.Data.Needs() > ft.LedgerMinimum {
		return ErrUnread
	}
	return v.Ledger.Apply(e.Term, *e.Data)
}
