package consensus

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/rs/zerolog"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/ft"
)

// This file manages the life cycle of this host's Raft server: finding its files at startup, bootstrapping a new ledger (the
// replicated cluster state), and joining and leaving at the leader's order.
//
// A Raft server is one member of Raft's configuration, and has its own log on its host's disk. Its ID is also its address. A
// host that bootstrapped the ledger uses its name as the ID, and every later server has an ID of the form HOST/RANDOM, with a
// random hexadecimal suffix. A reinstalled host, which has forgotten how it voted, therefore counts as a different voter.

// These files are stored in the directory of the Raft log.
const (
	// serverIDFile has the Raft server ID, unless the ID is the host's name. In this file name and in the log, the ID is called
	// "seat".
	serverIDFile = "seat"
	// clusterFile caches the ledger's cluster ID, because reading the ID from the log may require a leader.
	clusterFile = "cluster"
	// leftFile replaces the log after the leader has removed this host's Raft server.
	leftFile = "left"
)

// bootstrapCheckInterval is how often a host without a ledger checks whether it may bootstrap one.
const bootstrapCheckInterval = 250 * time.Millisecond

// logRetryDelay is how long to wait before an unusable log is tried again.
const logRetryDelay = 10 * time.Second

// HostOf returns the host name in a Raft server ID.
func HostOf(server string) ft.HostID {
	host, _, _ := strings.Cut(server, "/")
	return ft.HostID(host)
}

// Cluster returns the cluster ID of this host's ledger, and stores the ID in clusterFile when it changes. It returns an empty
// string if the host has no Raft server or has not received the ledger yet.
func (c *Consensus) Cluster() ft.ClusterID {
	id := c.Ledger().Cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if id == "" || id == c.cluster || c.serverID == "" {
		return c.cluster
	}
	if err := atomicfile.Write(filepath.Join(c.o.Dir, clusterFile), []byte(id+"\n"), 0o600); err != nil {
		c.o.Log.Error().Err(err).Msg("the cluster ID could not be stored with the Raft log")
	}
	c.cluster = id
	return id
}

// loadServerID returns the ID of the Raft server whose files are in Dir, or an empty string if there is none. It also sets
// c.cluster and c.bootstrapBlocked from the files.
func (c *Consensus) loadServerID() (string, error) {
	if b, err := os.ReadFile(filepath.Join(c.o.Dir, clusterFile)); err == nil {
		c.cluster = ft.ClusterID(strings.TrimSpace(string(b)))
	}
	if _, err := os.Stat(filepath.Join(c.o.Dir, leftFile)); err == nil {
		c.bootstrapBlocked = true
		return "", nil
	}
	b, err := os.ReadFile(filepath.Join(c.o.Dir, serverIDFile))
	if err == nil {
		if id := strings.TrimSpace(string(b)); HostOf(id) == c.o.Host {
			return id, nil
		}
		return "", fmt.Errorf("%s belongs to another host: %q", filepath.Join(c.o.Dir, serverIDFile), b)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	if _, err := os.Stat(logPath(c.o.Dir)); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	log := bridgeLog(c.o.Log)
	s, err := openStores(c.o.Dir, log)
	if err != nil {
		return "", err
	}
	defer s.close()
	if exists, err := raft.HasExistingState(s.log, s.log, s.snapshots); err != nil || !exists {
		return "", err
	}
	return string(c.o.Host), nil
}

// awaitServer blocks until this host has a Raft server with a usable log, or may bootstrap a new ledger, and returns the server's ID.
// bootstrap is true in the second case. The ID is empty if ctx has ended.
func (c *Consensus) awaitServer(ctx context.Context) (id string, bootstrap bool) {
	for {
		id, logErr := c.checkServer()
		switch {
		case id != "" && logErr == nil:
			return id, false
		case logErr == nil && c.mayBootstrap():
			if id, bootstrap := c.claimInitialServer(); id != "" {
				return id, bootstrap
			}
		}
		t := time.NewTimer(bootstrapCheckInterval)
		select {
		case <-ctx.Done():
			t.Stop()
			return "", false
		case <-c.serverAssigned:
			t.Stop()
		case <-t.C:
		}
	}
}

// mayBootstrap reports whether this host, which has no Raft server, may create a new ledger now.
func (c *Consensus) mayBootstrap() bool {
	if c.isBootstrapBlocked() || !slices.Contains(c.o.Voters, c.o.Host) {
		return false
	}
	return c.o.MayBootstrap == nil || c.o.MayBootstrap()
}

// claimInitialServer makes the host's name its Raft server ID, and returns it with bootstrap set. If the host has received
// another ID in the meantime, it returns that one. If the host has been told to leave, it returns an empty ID.
func (c *Consensus) claimInitialServer() (id string, bootstrap bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.serverID == "" && !c.bootstrapBlocked {
		c.serverID = string(c.o.Host)
		bootstrap = true
	}
	return c.serverID, bootstrap
}

// checkServer returns this host's Raft server ID, and the reason why its log cannot be used, if any. It retries an unusable log
// every logRetryDelay, because the cause may be temporary, such as a full disk.
func (c *Consensus) checkServer() (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.logErr != nil && time.Since(c.logErrAt) >= logRetryDelay {
		c.logErrAt = time.Now()
		if c.o.checkSpace() != nil {
			return c.serverID, c.logErr
		}
		if id, err := c.loadServerID(); err == nil && c.canOpen(id) {
			c.o.Log.Info().Str("seat", id).Msg("this host's copy of the cluster state can be used again")
			c.serverID = id
			c.logErr = nil
		}
	}
	return c.serverID, c.logErr
}

// canOpen reports whether Raft could start from the log of the given server. It logs nothing, because it may be retried
// indefinitely.
func (c *Consensus) canOpen(id string) bool {
	if id == "" {
		return true
	}
	log := hclog.NewNullLogger()
	s, err := openStores(c.o.Dir, log)
	if err != nil {
		return false
	}
	defer s.close()
	_, err = c.readStoredConfiguration(id, &fsm{log: zerolog.Nop(), changed: func() {}}, s, log)
	return err == nil
}

// readStoredConfiguration reads the Raft configuration from a server's stores without starting the server, and restores f from the latest
// snapshot.
func (c *Consensus) readStoredConfiguration(id string, f *fsm, s stores, log hclog.Logger) (raft.Configuration, error) {
	_, trans := raft.NewInmemTransport(raft.ServerAddress(id))
	return catchPanic(func() (raft.Configuration, error) {
		return raft.GetConfiguration(c.config(id, log), f, s.log, s.log, s.snapshots, trans)
	})
}

func (c *Consensus) isBootstrapBlocked() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bootstrapBlocked
}

// ServerID returns the ID of this host's Raft server, or an empty string if it has none.
func (c *Consensus) ServerID() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.serverID
}

// LogError returns the reason why this host's Raft log cannot be used, such as corruption or a full disk, or nil if there is no
// problem. The host does not vote while there is one.
func (c *Consensus) LogError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.logErr
}

// Join gives this host a Raft server and returns its ID, which the leader then adds to the configuration. A working server that
// already belongs to the given cluster is kept. Any other log is moved aside.
func (c *Consensus) Join(ctx context.Context, cluster ft.ClusterID) (string, error) {
	c.mu.Lock()
	id, logErr := c.serverID, c.logErr
	c.mu.Unlock()
	if id != "" && logErr == nil && c.Ledger().Cluster == cluster {
		return id, nil
	}
	if err := c.o.checkSpace(); err != nil {
		return "", err
	}
	if id != "" {
		if err := c.Leave(ctx, id); err != nil {
			return "", err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.serverID != "" {
		return c.serverID, nil // A concurrent call was faster.
	}
	if err := c.moveLogAside(); err != nil {
		return "", err
	}
	id, err := c.newServerID(c.o.Dir)
	if err != nil {
		return "", err
	}
	c.serverID = id
	c.logErr = nil
	c.bootstrapBlocked = false
	select {
	case c.serverAssigned <- struct{}{}:
	default: // A wakeup is already pending.
	}
	return id, nil
}

// newServerID generates a new Raft server ID of the form HOST/RANDOM, and stores it in dir.
func (c *Consensus) newServerID(dir string) (string, error) {
	b := make([]byte, 4)
	_, _ = rand.Read(b) // never fails
	id := string(c.o.Host) + "/" + hex.EncodeToString(b)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	return id, atomicfile.Write(filepath.Join(dir, serverIDFile), []byte(id+"\n"), 0o600)
}

// Leave stops a Raft server that the leader has removed, and moves its log aside. It records the removal even if this host has
// lost its log, so that the host does not bootstrap another ledger. It does nothing if the host has a different server.
func (c *Consensus) Leave(ctx context.Context, id string) error {
	switch c.ServerID() {
	case id:
		if err := c.pause(ctx, id); err != nil {
			return err
		}
	case "": // The host has no server, so there is nothing to stop.
	default:
		return nil // The host has a newer server, so the given one has already stopped.
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.serverID != "" {
		return nil // The host has received another server in the meantime.
	}
	c.bootstrapBlocked = true
	c.logErr = nil
	c.fsm.reset()
	c.o.Log.Info().Str("seat", id).Msg("this host is no longer a voter")
	if err := c.moveLogAside(); err != nil {
		return err
	}
	if err := os.MkdirAll(c.o.Dir, 0o700); err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(c.o.Dir, leftFile), nil, 0o600)
}

// pause stops the given Raft server but keeps its log. Until resume is called, this host has no Raft server and does not
// bootstrap a ledger.
func (c *Consensus) pause(ctx context.Context, id string) error {
	c.mu.Lock()
	if c.serverID != id {
		c.mu.Unlock()
		return errors.New("this host no longer has a copy of the cluster state")
	}
	c.serverID = ""
	c.bootstrapBlocked = true
	stop, ended := c.stop, c.ended
	c.mu.Unlock()
	if stop == nil {
		return nil
	}
	stop()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		c.resume(id) // Run restarts the server once it has stopped.
		return ctx.Err()
	}
}

// resume makes Run start the Raft server with the given ID after a pause.
func (c *Consensus) resume(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.serverID = id
	c.bootstrapBlocked = false
	select {
	case c.serverAssigned <- struct{}{}:
	default:
	}
}

// moveLogAside renames Dir to Dir.left, replacing any log that was moved there earlier. The caller must hold mu.
func (c *Consensus) moveLogAside() error {
	c.cluster = ""
	if _, err := os.Stat(filepath.Join(c.o.Dir, leftFile)); err == nil {
		return os.RemoveAll(c.o.Dir) // Dir has no log, so keep the earlier one in Dir.left.
	}
	if _, err := os.Stat(c.o.Dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	old := c.o.Dir + ".left"
	if err := os.RemoveAll(old); err != nil {
		return err
	}
	return os.Rename(c.o.Dir, old)
}

// Servers returns the voters and the learners (servers without a vote), sorted by ID. It returns nil if this host is not
// running Raft.
func (c *Consensus) Servers() []ft.RaftServer {
	r := c.running()
	if r == nil {
		return nil
	}
	f := r.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	servers := f.Configuration().Servers
	out := slices.Grow([]ft.RaftServer(nil), len(servers))
	for _, s := range servers {
		out = append(out, ft.RaftServer{ID: string(s.ID), Host: HostOf(string(s.ID)), Votes: s.Suffrage == raft.Voter})
	}
	slices.SortFunc(out, func(a, b ft.RaftServer) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// Voters returns the hosts that vote, in the order of Servers. It returns nil if this host is not running Raft.
func (c *Consensus) Voters() []ft.HostID {
	var out []ft.HostID
	for _, s := range c.Servers() {
		if s.Votes {
			out = append(out, s.Host)
		}
	}
	return slices.Compact(out)
}

// Partner returns the other raft server, if this host is one of exactly two.
func (c *Consensus) Partner() (ft.RaftServer, bool) {
	all := c.Servers()
	if len(all) != 2 || all[0].Host == all[1].Host {
		return ft.RaftServer{}, false
	}
	own := slices.IndexFunc(all, func(s ft.RaftServer) bool { return s.Host == c.o.Host })
	if own < 0 {
		return ft.RaftServer{}, false
	}
	return all[1-own], true
}

// Applied returns the index of the last entry that this host has applied, for comparison with the leader's.
func (c *Consensus) Applied() uint64 {
	if r := c.running(); r != nil {
		return r.AppliedIndex()
	}
	return 0
}

// LastLogEntry returns the term and the index of the last entry in this host's log, whether or not it is committed.
func (c *Consensus) LastLogEntry() (term ft.Term, index uint64) {
	r := c.running()
	if r == nil {
		return 0, 0
	}
	n, _ := strconv.ParseUint(r.Stats()["last_log_term"], 10, 64) // Raft exposes this term only in its statistics.
	return ft.Term(n), r.LastIndex()
}

// ServerChange is a change to one server in the Raft configuration.
type ServerChange uint8

// These are the possible changes. A learner receives the ledger but has no vote.
const (
	AddLearner ServerChange = iota
	AddVoter
	DemoteVoter // turns a voter into a learner
	RemoveServer
)

// Change applies one change to the Raft configuration, and returns when it is committed. It must be called on the leader, and
// returns the same errors as Propose.
func (c *Consensus) Change(ctx context.Context, id string, change ServerChange) error {
	r := c.running()
	if r == nil {
		return ErrNotLeader
	}
	var f raft.IndexFuture
	switch change {
	case AddLearner:
		f = r.AddNonvoter(raft.ServerID(id), raft.ServerAddress(id), 0, acceptTimeout)
	case AddVoter:
		f = r.AddVoter(raft.ServerID(id), raft.ServerAddress(id), 0, acceptTimeout)
	case DemoteVoter:
		f = r.DemoteVoter(raft.ServerID(id), 0, acceptTimeout)
	case RemoveServer:
		f = r.RemoveServer(raft.ServerID(id), 0, acceptTimeout)
	}
	return classifyCommitError(wait(ctx, f))
}
