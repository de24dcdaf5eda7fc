package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/notify"
)

// errNoLeader is the result of a report while no leader is known.
var errNoLeader = errors.New("no leader is known")

// notifyAPI sends notifications to the receivers that are configured on this host. It delivers the leader's notifications, and
// sends its own while this host has no leader.
type notifyAPI struct {
	cluster    *membership.Cluster
	peers      *peers
	receivers  *notify.Receivers
	leaderless *notify.Leaderless
}

func newNotifyAPI(a *Agent) *notifyAPI {
	log := a.component("notify")
	n := &notifyAPI{cluster: a.Cluster, peers: a.peers, receivers: notify.NewReceivers(a.cfg.Receivers(), log)}
	n.leaderless = notify.NewLeaderless(notify.LeaderlessOptions{
		From: a.Host, Receivers: n.receivers, Files: statefile.Dir(a.cfg.Cluster.DataDir), Text: n.leaderlessText, Cluster: a.ID, OtherReports: n.anotherHostNotifies, Log: log,
	})
	return n
}

// Deliver sends one of the leader's notifications to a receiver that is configured on this host.
func (n *notifyAPI) Deliver(ctx context.Context, peer ft.HostID, d wire.Delivery) (wire.NotifyResult, error) {
	if err := n.cluster.RequireLeader(peer, "sends notifications"); err != nil {
		return wire.NotifyResult{}, err
	}
	m := notify.Message{Labelled: d.Labelled}
	if err := json.Unmarshal(d.Message, &m); err != nil {
		return wire.NotifyResult{}, inputError("message: %v", err)
	}
	return n.receivers.Deliver(ctx, d.Receiver, m), nil
}

// ReportsLeaderless tells another host whether this host notifies a receiver that there is no leader.
func (n *notifyAPI) ReportsLeaderless(_ context.Context, _ ft.HostID, q wire.LeaderlessQuery) (wire.LeaderlessAnswer, error) {
	return wire.LeaderlessAnswer{Reports: n.leaderless.Reports(q.Receiver)}, nil
}

// anotherHostNotifies reports whether a live host whose name sorts earlier notifies the receiver that there is no leader, so
// that this host need not. A host that cannot be queried counts as not notifying, because a duplicate is better than no
// message.
func (n *notifyAPI) anotherHostNotifies(ctx context.Context, receiver string) bool {
	ctx, cancel := context.WithTimeout(ctx, membership.RoundTimeout)
	defer cancel()
	return slices.ContainsFunc(n.cluster.Gossip.Members(), func(m ft.Member) bool {
		if m.Host >= n.cluster.Host || !n.cluster.IsAlive(m.Host) {
			return false
		}
		answer, err := n.peers.To(m.Host).ReportsLeaderless(ctx, wire.LeaderlessQuery{By: n.cluster.Host, Receiver: receiver})
		return err == nil && answer.Reports
	})
}

// leaderlessText returns the text of the notification that this host has no leader. It names the hosts that this host cannot
// reach.
func (n *notifyAPI) leaderlessText(since time.Time, _ error) string {
	message := fmt.Sprintf("%s has had no leader since %s, so no guest can be failed over", n.cluster.Host, ft.ZonedTime(since))
	if lost := unreachableHosts(n.cluster); len(lost) > 0 {
		message += "; it cannot reach " + phrase.SomeHosts(lost)
	}
	return message + "; run ftctl doctor there"
}

// unreachableHosts returns the voters and other members that this host cannot reach, in order.
func unreachableHosts(c *membership.Cluster) []ft.HostID {
	hosts := slices.Clone(c.VoterHosts())
	for _, m := range c.Gossip.Members() {
		hosts = append(hosts, m.Host)
	}
	return slices.Compact(phrase.InOrder(slices.DeleteFunc(hosts, c.IsAlive)))
}
