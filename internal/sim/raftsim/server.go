// Package raftsim is an adversarial model of Raft in virtual time, with the product's ledger as its state machine.
//
// Logs, terms and votes work as in the Raft paper, but each message carries the whole log. A deposed leader may believe that it
// still leads until its lease expires, and an entry may be committed without its proposer learning of it.
package raftsim

import (
	"errors"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/sim/netsim"
	"ftagent/internal/sim/vtime"
)

// Node is the host of a server.
type Node interface {
	netsim.Node
	Old() bool    // its agent is of the previous release, and ignores the entries that it does not know
	RoleChanged() // called when its leader, its role or its ledger may have changed
}

// Observer receives the events of all servers, so that the simulator can check them.
type Observer interface {
	Elected()
	TwoLeaders(term ft.Term, a, b ft.HostID)
	Proposed(by ft.HostID, e ledger.Entry)
	Changed(by ft.HostID, was, next []ft.RaftServer)
	Committed(log []Entry)
	Applied(by ft.HostID, n int, err error)
}

// Cluster is what all servers have in common. All exported fields are required.
type Cluster struct {
	Loop *vtime.Loop
	Net  *netsim.Network
	// Patience is the shortest time that a voter waits for a leader; the longest is twice that.
	Patience time.Duration
	// Lease is how long a leader leads without hearing from a majority.
	Lease    time.Duration
	Observer Observer
	Trace    func(format string, args ...any)

	servers map[ft.HostID]*Server
}

// Server is a host's Raft server. Callers must not change its exported fields, except for SlowDisk.
type Server struct {
	Host ft.HostID
	// SlowDisk is how long the server takes to store an entry while it leads. It may be changed at any time.
	SlowDisk time.Duration
	c        *Cluster
	node     Node

	// On disk.
	ID   string // empty if the host is not a member
	Term ft.Term
	Log  []Entry

	// In memory, lost with the agent.
	Leads   bool
	Leader  ft.HostID // empty if it knows no leader
	Commit  int
	Applied int
	Ledger  ledger.Ledger
	heard   time.Duration  // when it last heard from a leader
	timeout time.Duration  // its election timeout
	ticks   *vtime.Process // the process in which tick runs
	gaveWay time.Duration  // when it last stepped down through GiveWay
	storing int            // entries that are on their way to a slow disk
	// Only for a leader, by ID.
	match  map[string]int
	acked  map[string]time.Duration
	noop   int // length of the log including the first entry of this leader's term
	asking []proposal
}

// Add gives a host its server, with what is on its disk.
func (c *Cluster) Add(host ft.HostID, node Node, id string, log []Entry) *Server {
	if c.servers == nil {
		c.servers = map[ft.HostID]*Server{}
	}
	c.servers[host] = &Server{Host: host, c: c, node: node, ID: id, Log: log}
	return c.servers[host]
}

// Entry is an entry of a log.
type Entry struct {
	Term    ft.Term
	Data    *ledger.Entry   // nil for the first entry of a leader's term, and for a change of the servers
	servers []ft.RaftServer // the voters and learners from this entry on
	at      int             // length of the log up to the entry that last changed them
}

// Bootstrap returns the log with which the first voters begin.
func Bootstrap(voters []ft.RaftServer, first ...*ledger.Entry) []Entry {
	log := []Entry{{servers: voters, at: 1}}
	for _, e := range first {
		log = append(log, Entry{Data: e, servers: voters, at: 1})
	}
	return log
}

// Errors of proposals and of the ledger.
var (
	ErrNotLeader error = &ft.Fault{Code: ft.FaultUnavailable, Text: "not the leader", NotApplied: true}
	ErrUnknown         = errors.New("outcome unknown")
	ErrUnread          = errors.New("ledger entry of unknown kind")
)

// Start is called when the host's agent starts, with the highest term that it has seen.
func (v *Server) Start(term ft.Term) {
	v.Leads, v.Leader, v.Commit, v.Applied, v.Ledger, v.asking = false, "", 0, 0, ledger.Ledger{}, nil
	v.gaveWay, v.storing = 0, 0
	v.heard, v.timeout = v.c.Loop.Now(), v.c.Loop.Between(v.c.Patience, 2*v.c.Patience)
	v.Term = max(v.Term, term)
	if len(v.Servers()) == 1 {
		v.timeout = v.c.Loop.Between(0, 200*time.Millisecond)
	}
	if p := v.node.Process(); v.ticks != p {
		v.ticks = p
		v.tick()
	}
}

// Stop is called when the host's agent ends.
func (v *Server) Stop() { v.Leads, v.asking = false, nil }

// Reset gives the server another ID, and forgets everything else.
func (v *Server) Reset(id string) {
	v.stepDown()
	*v = Server{Host: v.Host, c: v.c, node: v.node, ID: id, ticks: v.ticks}
}

// Servers returns the voters and learners according to this server's log.
func (v *Server) Servers() []ft.RaftServer {
	all, _ := servers(v.Log)
	return all
}

// Changing reports whether the newest change of the servers is not committed yet.
func (v *Server) Changing() bool {
	_, at := servers(v.Log)
	return v.Commit < at
}

// servers returns the voters and learners according to the newest entry of a log, and the length of the log up to their last
// change.
func servers(log []Entry) ([]ft.RaftServer, int) {
	if len(log) == 0 {
		return nil, 0
	}
	return log[len(log)-1].servers, log[len(log)-1].at
}

// Others returns the other voters, and how many votes are a majority.
func (v *Server) Others() (all []ft.RaftServer, majority int) {
	now, _ := servers(v.Log)
	n := 0
	for _, srv := range now {
		if !srv.Votes {
			continue
		}
		n++
		if srv.ID != v.ID {
			all = append(all, srv)
		}
	}
	return all, ft.Majority(n)
}

// votes reports whether a server has a vote, according to a log.
func votes(log []Entry, id string) bool {
	all, _ := servers(log)
	return slices.ContainsFunc(all, func(o ft.RaftServer) bool { return o.ID == id && o.Votes })
}
