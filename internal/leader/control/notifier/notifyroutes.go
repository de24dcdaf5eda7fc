package notifier

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/monitor/notify"
)

// The leader decides what to send to each receiver of notifications, such as a webhook, but a host that has the receiver in its
// configuration delivers the message. A receiver's address and secrets therefore never leave that host.

// fallbackHostsMax is how many other hosts try to deliver a message after the first has failed. Without a limit, every host of
// a large cluster would call a receiver that is down.
const fallbackHostsMax = 2

// route is a receiver together with the live hosts that have it configured. This host comes first if it is one of them, and the
// others are sorted by name. The first host's settings apply.
type route struct {
	ft.Receiver
	hosts []ft.HostID
}

// routes returns the route to each receiver, by the receiver's name. A host that does not lead knows only its own receivers.
func (n *Notifier) routes() map[string]route {
	all := map[string]route{}
	add := func(host ft.HostID, receivers []ft.Receiver) {
		for _, r := range receivers {
			to, known := all[r.Name]
			if !known {
				to.Receiver = r
			}
			to.hosts = append(to.hosts, host)
			all[r.Name] = to
		}
	}
	add(n.cluster.Host, n.ownReceivers.Public())
	reported := n.lead.ReportedReceivers()
	for _, host := range slices.Sorted(maps.Keys(reported)) {
		if host != n.cluster.Host && n.cluster.IsAlive(host) {
			add(host, reported[host])
		}
	}
	return all
}

// send asks the first host of a route to deliver a message. If that fails, up to fallbackHostsMax other hosts try, starting
// with a different one on each call.
func (n *Notifier) send(ctx context.Context, to route, m notify.Message) error {
	first := n.deliver(ctx, to.hosts[0], to.Name, m)
	others := to.hosts[1:]
	if first.Error == "" {
		return nil
	}
	start := int(n.rotation.Add(1))
	for i := range min(len(others), fallbackHostsMax) {
		if n.deliver(ctx, others[(start+i)%len(others)], to.Name, m).Error == "" {
			n.log.Warn().Str("error", first.Error).Str("notify", to.Name).Str("host", string(first.Host)).Msg("another host had to send the notification")
			return nil
		}
	}
	return fmt.Errorf("%s (on %s)", first.Error, first.Host)
}

// deliver asks one host, which may be this one, to deliver a message to a receiver.
func (n *Notifier) deliver(ctx context.Context, host ft.HostID, receiver string, m notify.Message) (result wire.NotifyResult) {
	var err error
	if host == n.cluster.Host {
		result = n.ownReceivers.Deliver(ctx, receiver, m)
	} else if result, err = n.passOn(ctx, host, receiver, m); err != nil {
		result.Error = err.Error()
	}
	result.Name, result.Host = receiver, host
	return result
}

// passOn asks another host to deliver a message to one of its receivers.
func (n *Notifier) passOn(ctx context.Context, host ft.HostID, receiver string, m notify.Message) (wire.NotifyResult, error) {
	message, err := json.Marshal(m)
	if err != nil {
		return wire.NotifyResult{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, notify.Timeout+leader.ReportTimeout)
	defer cancel()
	return n.clientOf(host).Deliver(ctx, wire.Delivery{By: n.cluster.Host, Receiver: receiver, Message: message, Labelled: m.Labelled})
}

// Test sends a test message to one receiver, or to all if receiver is empty. It uses only the first host of each route, because a
// fallback would hide that host's failure.
func (n *Notifier) Test(ctx context.Context, receiver, by string) (out []wire.NotifyResult, err error) {
	routes := n.routes()
	for _, name := range slices.Sorted(maps.Keys(routes)) {
		if receiver == "" || receiver == name {
			out = append(out, wire.NotifyResult{Name: name})
		}
	}
	if len(out) == 0 && receiver != "" {
		return nil, lookup.BadInput("notify: no live host has a receiver %q", receiver)
	}
	m := notify.TestMessage(n.cluster.Host, by)
	membership.AskEach(out, func(result *wire.NotifyResult) {
		*result = n.deliver(ctx, routes[result.Name].hosts[0], result.Name, m)
	})
	return out, nil
}
