package gossip

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"ftagent/internal/ft"
)

// delegate implements memberlist's callbacks, through which this host learns of other hosts and receives their messages. A
// message carries a host's availability (its free resources), the current leadership, or a goodbye from an agent that is
// stopping. An epoch numbers the starts of a host's agent.
//
// memberlist calls many of the callbacks while it holds its own lock, so they may take g.mu, but must never block or call
// memberlist.
type delegate struct{ g *Gossip }

var (
	_ memberlist.Delegate         = delegate{}
	_ memberlist.EventDelegate    = delegate{}
	_ memberlist.AliveDelegate    = delegate{}
	_ memberlist.PingDelegate     = delegate{}
	_ memberlist.ConflictDelegate = delegate{}
)

func (d delegate) NodeMeta(int) []byte {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	return d.g.meta // The length was checked when the metadata was encoded.
}

// NotifyMsg merges a gossip message. Duplicate availability messages are skipped without decoding. Other duplicates are
// processed again, because a leader that was rejected at first may be accepted once more is known.
func (d delegate) NotifyMsg(b []byte) {
	if len(b) > 1 && b[1] == kindAvailability && d.g.repeats.isDuplicate(b) {
		return
	}
	d.g.merge(b, true /* rebroadcast */)
}

// GetBroadcasts returns queued messages for memberlist to send.
func (d delegate) GetBroadcasts(overhead, limit int) [][]byte {
	if d.g.queue.NumQueued() == 0 { // The queue allocates memory even if it is empty, which it mostly is.
		return nil
	}
	return d.g.queue.GetBroadcasts(overhead, limit)
}

// LocalState returns this host's complete gossip state for a push/pull exchange.
func (d delegate) LocalState(bool) []byte {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	// Until this host has settled (see phase), it may turn out that another host has the same name. Omit our own availability,
	// whose newer epoch would permanently replace that host's.
	var omittedHost ft.HostID
	if d.g.phase != settled {
		omittedHost = d.g.o.Host
	}
	b, err := encode(kindState, d.g.state.wire(time.Now(), omittedHost))
	if err != nil {
		d.g.o.Log.Error().Err(err).Msg("gossip state not sent")
		return nil
	}
	return b
}

func (d delegate) MergeRemoteState(b []byte, _ bool) { d.g.merge(b, false /* rebroadcast */) }

func (d delegate) NotifyJoin(n *memberlist.Node)   { d.g.sawAlive(n, "host is alive") }
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.g.sawAlive(n, "host's metadata changed") }

func (d delegate) NotifyLeave(n *memberlist.Node) {
	g, host := d.g, ft.HostID(n.Name)
	g.mu.Lock()
	defer g.mu.Unlock()
	if host != g.o.Host && g.members.markDead(host) {
		g.liveHosts.Add(-1)
		g.o.Log.Info().Str("host", n.Name).Msg("host left or is unreachable")
		g.notify()
		signal(g.peersChanged)
	}
}

// NotifyAlive is called for every message saying that a host is alive. It clears a suspicion, because NotifyJoin and
// NotifyUpdate do not report that a host has refuted one.
func (d delegate) NotifyAlive(n *memberlist.Node) error {
	g, host := d.g, ft.HostID(n.Name)
	g.mu.Lock()
	defer g.mu.Unlock()
	if e := g.members[host]; e != nil && e.addr == n.Address() && g.members.refresh(host, time.Now()) {
		g.notify()
	}
	return nil
}

func (d delegate) AckPayload() []byte { return nil }

func (d delegate) NotifyPingComplete(n *memberlist.Node, _ time.Duration, _ []byte) {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	if d.g.members.refresh(ft.HostID(n.Name), time.Now()) {
		d.g.notify()
	}
}

// NotifyConflict is called when two addresses claim the same host name. If that is our name and we are joining, serve decides
// whether to stop. Any other conflict raises an alarm.
func (d delegate) NotifyConflict(existing, other *memberlist.Node) {
	g, host := d.g, ft.HostID(existing.Name)
	g.mu.Lock()
	defer g.mu.Unlock()
	if host == g.o.Host && g.phase == joining {
		select {
		case g.nameTaken <- other.Address():
		default: // One pending report is enough.
		}
		return
	}
	g.raiseNameConflictLocked(host, existing.Address(), other.Address(), time.Now())
}

// sawAlive records the address and the metadata of a live host, and logs logMessage if anything has changed.
func (g *Gossip) sawAlive(n *memberlist.Node, logMessage string) {
	host := ft.HostID(n.Name)
	if host == g.o.Host {
		return // Our own entry is maintained locally.
	}
	md, err := decodeMeta(n.Meta)
	if err != nil {
		// If an agent's metadata cannot be read, its host has no labels, and is never a destination.
		md = meta{}
		if g.logLimiter.allow("meta "+n.Name, time.Now()) {
			g.o.Log.Warn().Err(err).Str("host", n.Name).Msg("host's metadata cannot be read: check that both hosts run the same version")
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	known := g.members[host]
	if g.members.markAlive(host, n.Address(), md, time.Now()) {
		if known == nil || known.dead {
			g.liveHosts.Add(1)
		}
		g.o.Log.Info().Str("host", n.Name).Str("addr", n.Address()).Msg(logMessage)
		g.notify()
		signal(g.peersChanged)
	}
	signal(g.metHost)
}

func (g *Gossip) sawSuspect(host ft.HostID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if host != g.o.Host && g.members.markSuspect(host) {
		g.notify()
	}
}

// merge decodes a message and merges it into the state. If rebroadcast is true, new availabilities and goodbyes are broadcast
// again, because memberlist sends a user message to only a few hosts. A new leadership is always broadcast again.
func (g *Gossip) merge(b []byte, rebroadcast bool) {
	m, err := decode(b)
	if err != nil {
		g.o.Log.Debug().Err(err).Msg("gossip message ignored")
		return
	}
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	changed := false
	for _, h := range m.availabilities {
		if h.Host == g.o.Host && h.ReportVersion.Epoch > g.o.Epoch {
			g.raiseNameConflictLocked(h.Host, "", fmt.Sprintf("an agent that started later (epoch %d)", h.ReportVersion.Epoch), now)
		}
		if g.state.mergeAvailability(h.Availability, now.Add(-h.age)) {
			changed = true
			// Only a message that is not from a stored state shows that the host is alive.
			if h.age == 0 {
				g.members.refresh(h.Host, now)
			}
			if rebroadcast {
				g.broadcastLocked(kindAvailability, string(h.Host), toWire(h.Availability, 0), nil)
			}
		}
	}
	if leaderCluster, ok := g.mayFollowLocked(m.leadership, m.cluster, now); ok && g.state.mergeLeadership(m.leadership, leaderCluster) {
		changed = true
		g.broadcastLocked(kindLeadership, "", g.state.wireLeadership(), nil)
	}
	for _, bye := range m.goodbyes {
		if g.state.mergeGoodbye(bye.Host, bye.Epoch) {
			changed = true
			if rebroadcast {
				g.broadcastLocked(kindGoodbye, string(bye.Host), bye, nil)
			}
		}
	}
	if changed {
		g.notify()
	}
}

// broadcast is a message in the gossip queue. It replaces any queued message with the same name, which consists of the kind and
// the host.
type broadcast struct {
	name    string
	message []byte
	done    func() // done is called when the message leaves the queue, normally after enough transmissions. It may be nil.
}

func (b *broadcast) Invalidates(o memberlist.Broadcast) bool {
	n, ok := o.(memberlist.NamedBroadcast)
	return ok && n.Name() == b.name
}
func (b *broadcast) Name() string    { return b.name }
func (b *broadcast) Message() []byte { return b.message }
func (b *broadcast) Finished() {
	if b.done != nil {
		b.done()
	}
}

// broadcastLocked queues a message for gossip, replacing any queued one of the same kind about the same host.
func (g *Gossip) broadcastLocked(kind byte, host string, v any, done func()) {
	b, err := encode(kind, v)
	if err != nil || len(b) > messageMax {
		g.o.Log.Error().Err(err).Int("bytes", len(b)).Msg("gossip message not sent")
		return
	}
	g.queue.QueueBroadcast(&broadcast{name: string(kind) + "/" + host, message: b, done: done})
}

// conflict is an alarm with the time at which its cause was last seen. The cause is a duplicate host name, another cluster or
// too many hosts.
type conflict struct {
	alarm  ft.Alarm
	seenAt time.Time
}

// conflictRetention is how long an alarm stays after its cause was last seen. A timeout is needed because a host that gives up a
// duplicate name does not announce that.
const conflictRetention = 5 * time.Minute

// raiseNameConflictLocked raises or refreshes the alarm that two hosts have the same name. ours and theirs describe the two hosts. ours
// is empty if only a newer epoch has revealed the conflict.
func (g *Gossip) raiseNameConflictLocked(host ft.HostID, ours, theirs string, now time.Time) {
	text := fmt.Sprintf("two hosts are named %q, %s and %s. Change host.name on one of them", host, ours, theirs)
	if ours == "" {
		text = fmt.Sprintf("two hosts are named %q, or that host's clock was set back. The cluster has seen %s; change host.name on one of the hosts", host, theirs)
	}
	if _, known := g.conflicts[text]; !known {
		if len(g.conflicts) >= hostsMax {
			return
		}
		g.o.Log.Error().Str("host", string(host)).Str("detail", text).Msg("two hosts have the same name")
		g.notify()
	}
	g.conflicts[text] = conflict{ft.Alarm{Code: ft.AlarmSameName, Host: host, Text: text}, now}
}

// Conflicts returns the alarms of the last five minutes, in a stable order. They report duplicate host names, leaders of other
// clusters, and a cluster with too many hosts.
func (g *Gossip) Conflicts() []ft.Alarm {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(g.conflicts, func(_ string, c conflict) bool { return now.Sub(c.seenAt) > conflictRetention })
	var out []ft.Alarm
	for _, text := range slices.Sorted(maps.Keys(g.conflicts)) {
		out = append(out, g.conflicts[text].alarm)
	}
	return out
}
