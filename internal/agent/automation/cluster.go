package automation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// This file converts the status of the cluster and of its hosts, and its events, to the published types.

// GetCluster implements published.Service.
func (s *Service) GetCluster(ctx context.Context, _ struct{}) (published.Cluster, error) {
	status, err := s.ReadOnlyStatus(ctx)
	if err != nil {
		return published.Cluster{}, err
	}
	n := status.GuestCount
	cluster := published.Cluster{
		Health: "ok", Leader: string(*status.Leader), Settled: status.Settled, Paused: status.Paused(), Problems: []published.Problem{},
		Guests: published.GuestCounts{
			Total: n.Guests, Protected: n.Protected, Syncing: n.Syncing, Degraded: n.Degraded + n.Suspended + n.StandbyOnly,
			Unprotected: n.Unprotected + n.Ignored, Inactive: n.Paused + n.Off, Down: n.Down, Unknown: n.Unknown,
		},
	}
	worst := ft.SeverityWarning
	for _, c := range summary.Problems(&status, time.Now()) {
		worst = max(worst, c.Severity)
		cluster.Health = worst.String()
		cluster.Problems = append(cluster.Problems, published.Problem{Severity: c.Severity.String(), Text: c.Text, Host: string(c.Host), Guest: status.Called(c.Pair)})
	}
	return cluster, nil
}

// ListHosts implements published.Service.
func (s *Service) ListHosts(ctx context.Context, _ struct{}) (published.HostList, error) {
	status, err := s.ReadOnlyStatus(ctx)
	list := published.HostList{Hosts: []published.Host{}}
	for i := range status.Hosts {
		list.Hosts = append(list.Hosts, hostOf(&status, &status.Hosts[i]))
	}
	return list, err
}

// GetHost implements published.Service.
func (s *Service) GetHost(ctx context.Context, r published.HostRequest) (published.Host, error) {
	list, err := s.ListHosts(ctx, struct{}{})
	if i := slices.IndexFunc(list.Hosts, func(h published.Host) bool { return h.Name == r.Host }); i >= 0 {
		return list.Hosts[i], nil
	}
	return published.Host{}, cmp.Or(err, notFound(fmt.Sprintf("there is no host %q", r.Host)))
}

func hostOf(status *overview.Status, h *overview.HostStatus) published.Host {
	host := published.Host{
		Name: string(h.Name), State: h.State.String(), FaultDomain: string(h.FaultDomain), Labels: map[string][]string{},
		Voter: status.Failover != nil && slices.Contains(status.Failover.Voters, h.Name), Cordoned: h.Cordoned, Draining: h.Draining, Problem: h.Detail,
	}
	for key, value := range map[string]string{"datacenter": h.Labels.Datacenter, "pod": h.Labels.Pod, "rack": h.Labels.Rack, "chassis": h.Labels.Chassis} {
		if value != "" {
			host.Labels[key] = []string{value}
		}
	}
	for _, key := range h.Labels.More.Keys() {
		host.Labels[key] = h.Labels.More.Values(key)
	}
	if u := h.Usage; u != nil && h.State != ft.StateDead {
		host.MemoryMiB = &published.Usage{Used: u.Used.MemoryMiB, Reserved: u.Reserved.MemoryMiB, Free: u.Free.MemoryMiB}
		host.VCPUs = &published.Usage{Used: u.Used.CPU, Reserved: u.Reserved.CPU, Free: u.Free.CPU}
	}
	return host
}

// ListEvents implements published.Service.
func (s *Service) ListEvents(ctx context.Context, r published.EventsRequest) (published.EventList, error) {
	list := published.EventList{Events: []published.Event{}}
	status, err := s.ReadOnlyStatus(ctx)
	if err != nil {
		return list, err
	}
	for e, err := range s.Cluster.Events(ctx, wire.EventFilter{After: uint64(r.After), Since: time.Duration(r.SinceS) * time.Second}) {
		if err != nil {
			return list, err
		}
		list.Events = append(list.Events, published.Event{
			Seq: int64(e.Seq), At: e.At, Kind: e.Kind.String(), Text: e.Text, Guest: cmp.Or(e.Guest, status.Called(e.Pair)), Host: string(e.Host),
			Outcome: e.Outcome, By: e.By, Reason: e.Reason,
		})
	}
	return list, nil
}
