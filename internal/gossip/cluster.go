package gossip

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// Hosts of different clusters can meet in gossip, for example after a host was reinstalled. This file decides which announced
// leader this host follows, by comparing cluster IDs. Two IDs are Apart if they differ. An ID Succeeds another if it was
// derived from it, when the cluster's ledger (its replicated state) was recovered or created anew. Methods that end in Locked
// require g.mu.

// SetCluster announces to which cluster this host belongs, and whether it has a copy of that cluster's ledger. This host then
// stops following leaders of other clusters.
func (g *Gossip) SetCluster(id ft.ClusterID, hasLedger bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.self.cluster == id && g.self.hasLedger == hasLedger {
		return
	}
	self := g.self
	self.cluster = id
	self.hasLedger = hasLedger
	if err := g.setMetaLocked(self); err != nil {
		g.o.Log.Error().Err(err).Msg("the cluster ID could not be announced") // This cannot happen, because the other metadata has already been validated.
	}
	g.recheckLeaderLocked()
}

// Join moves this host, which was the leader of its own cluster, to the cluster id and makes it follow the leader l.
func (g *Gossip) Join(id ft.ClusterID, l ft.Leadership) {
	g.mu.Lock()
	g.state.leadership = l
	g.state.cluster = id
	g.mu.Unlock()
	g.SetCluster(id, false)
	g.notify()
}

// LeaderCluster returns the cluster ID of the leader that Leadership returns, or an empty string if it is not known.
func (g *Gossip) LeaderCluster() ft.ClusterID {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.recheckLeaderLocked()
	return g.state.cluster
}

// recheckLeaderLocked checks again whether this host may follow the known leader, and forgets the leader if not. The result can change
// when the leader or this host announces its cluster.
func (g *Gossip) recheckLeaderLocked() {
	leaderCluster, follows := g.mayFollowLocked(g.state.leadership, g.state.cluster, time.Now())
	if !follows {
		g.state.leadership = ft.Leadership{}
		leaderCluster = ""
		g.notify()
	}
	g.state.cluster = leaderCluster
}

// mayFollowLocked returns the cluster of a leader, and whether this host may follow that leader. leaderCluster is the cluster
// that the message named. It is empty if the sender does not know its cluster yet.
//
// A host follows a leader of its own cluster, or of a successor of that cluster once no live host has the old ledger. It
// follows a leader with an unknown cluster only if that is a configured voter. A host that has no cluster yet follows any
// leader with an unknown cluster, and otherwise picks the cluster of its configured voters. A leader of another cluster raises
// an alarm.
func (g *Gossip) mayFollowLocked(leadership ft.Leadership, leaderCluster ft.ClusterID, now time.Time) (ft.ClusterID, bool) {
	own := g.self.cluster
	if leadership.Leader == "" {
		return "", own == "" || leadership.Term == 0
	}
	if e := g.members[leadership.Leader]; e != nil && e.cluster != "" { // The leader's own metadata is newer than what other hosts relay.
		if leaderCluster.Apart(e.cluster) && !e.cluster.Succeeds(leaderCluster) && !leaderCluster.Succeeds(e.cluster) {
			return "", false // The leader has been reinstalled, and now belongs to an unrelated cluster.
		}
		leaderCluster = e.cluster
	}
	follows := slices.Contains(g.o.Voters, leadership.Leader)
	switch {
	case own == "" && leaderCluster == "":
		return leaderCluster, true
	case own == "":
		isVoterInCluster := func(h ft.HostID, e *member) bool { return e.cluster == leaderCluster && slices.Contains(g.o.Voters, h) }
		follows = follows || g.anyLiveMemberLocked(isVoterInCluster) || g.votersRetiredLocked(leaderCluster)
	case leaderCluster == own:
		return leaderCluster, true
	case leaderCluster != "":
		// The voters may have created a new ledger, or a surviving voter may have recovered the old one under a new ID. Follow
		// such a successor only if no live host has the old ledger. Never go back to a predecessor, because the old voters may
		// return while the new one is offline.
		follows = leaderCluster.Succeeds(own) && !g.anyLiveMemberLocked(func(_ ft.HostID, e *member) bool { return e.cluster == own && e.hasLedger })
	}
	if !follows && leaderCluster != "" {
		g.raiseForeignLeaderLocked(leadership.Leader, leaderCluster, now)
	}
	return leaderCluster, follows
}

// votersRetiredLocked reports whether this host should join the given cluster although none of its configured voters belongs to it.
// That is the case if none of those voters is alive, for example because they were retired years ago, and more live hosts
// belong to this cluster than to any other.
func (g *Gossip) votersRetiredLocked(cluster ft.ClusterID) bool {
	hosts := map[ft.ClusterID]int{}
	for h, e := range g.members {
		if e.dead || h == g.o.Host {
			continue
		}
		if slices.Contains(g.o.Voters, h) {
			return false
		}
		hosts[e.cluster]++
	}
	for id, n := range hosts {
		if id != cluster && id != "" && n >= hosts[cluster] { // The ID is empty for a host whose long labels leave no space to announce it.
			return false
		}
	}
	return len(hosts) > 0
}

// anyLiveMemberLocked reports whether matches returns true for any member that is not dead.
func (g *Gossip) anyLiveMemberLocked(matches func(ft.HostID, *member) bool) bool {
	for h, e := range g.members {
		if !e.dead && matches(h, e) {
			return true
		}
	}
	return false
}

// raiseForeignLeaderLocked raises or refreshes the alarm about a leader of another cluster.
func (g *Gossip) raiseForeignLeaderLocked(leader ft.HostID, leaderCluster ft.ClusterID, now time.Time) {
	own := g.self.cluster
	text := fmt.Sprintf("%s is the leader of cluster %s, but %s does not follow it: none of the configured voters belongs to that cluster", leader, leaderCluster, g.o.Host)
	if own != "" {
		text = fmt.Sprintf("%s, which leads: %s does not follow it", ft.ApartText(leader, leaderCluster, g.o.Host, own), g.o.Host)
	}
	if _, known := g.conflicts[text]; !known {
		if len(g.conflicts) >= hostsMax {
			return
		}
		g.o.Log.Error().Str("host", string(leader)).Str("detail", text).Msg("another cluster was detected")
		g.notify()
	}
	g.conflicts[text] = conflict{ft.Alarm{Code: ft.AlarmCluster, Host: leader, Text: text}, now}
}
