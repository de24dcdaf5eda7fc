package preflight

import (
	"cmp"
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/loop"
)

// PreviewReplicas returns the images that a guest's new replicas would have, for the dry run of ftctl protect. It asks the hosts
// that the planner would choose until the guest has r.PreviewReplicas replicas, and skips a host that refuses or does not answer.
// The shortfall is nil unless it is certain that a replica after the first has no host. Both results are empty unless the request
// asks for them.
func (c *Checker) PreviewReplicas(ctx context.Context, v *ft.View, guest ft.Pair, r wire.ProtectRequest) (images []ft.ReplicaImage, _ *wire.ReplicaShortfall) {
	primary := guest.Primary
	if r.PreviewReplicas == 0 || primary == nil {
		return nil, nil
	}
	wanted := min(r.PreviewReplicas, ft.MaxReplicas)
	if !guest.Mechanism.Has(ft.DiskReplica) {
		wanted = 1
	}
	ctx, cancel := context.WithTimeout(ctx, loop.MetadataTimeout)
	defer cancel()
	snapshot := v.Snapshot
	snapshot.Hosts = slices.Clone(snapshot.Hosts)
	otherPairs := slices.DeleteFunc(slices.Clone(snapshot.Pairs), func(p ft.Pair) bool { return p.Name == guest.Name })
	planned := guest
	if r.Hosts.Allowed != nil {
		planned.AllowedHosts = *r.Hosts.Allowed
	}
	onlyHost := r.To
	if guest.HasSecondaryOn(onlyHost) {
		onlyHost = ""
	}
	isCertain := v.Unsettled.IsZero()
	for range snapshot.Hosts {
		count := len(planned.Secondaries)
		if count >= wanted {
			break
		}
		if count > 0 {
			planned.Replicas = wanted
			// As in the real run, a further replica must fit into the reserve, except during a maintenance.
			planned.FirstCopy = c.Voter.Ledger().Controls.Maintenance.Over()
		}
		snapshot.Pairs = append(slices.Clip(otherPairs), planned)
		host := plannedHost(snapshot, guest.Name, onlyHost)
		if host == "" && count > 0 && isCertain {
			return images, shortfallOf(snapshot, planned, onlyHost)
		}
		if host == "" {
			break
		}
		checks, err := c.peers.Preflight(ctx, OrderOf(v, guest, ft.Move{Pair: guest.Name, Domain: primary.Domain, To: host, Kind: ft.KindProtect}))
		if err != nil || firstRefusal(checks, ft.RefusedClash) != nil || firstRefusal(checks, permanentRefusals...) != nil {
			cordonIn(&snapshot, host)
			isCertain = false
			continue
		}
		images = append(images, ft.PlannedImages(checks)...)
		planned = withSecondary(planned, ft.Instance{Domain: primary.Domain, Host: host, UUID: primary.UUID})
		onlyHost = "" // The operator chooses only one of the hosts.
	}
	return images, nil
}

// shortfallOf explains why the planner finds no host for a further replica of a pair of the snapshot. It returns nil if the planner
// gives no reason.
func shortfallOf(snapshot ft.Snapshot, p ft.Pair, onlyHost ft.HostID) *wire.ReplicaShortfall {
	plan, err := planSecondary(snapshot, p.Name, onlyHost)
	if err != nil || len(plan.Unresolved) == 0 {
		return nil
	}
	problem := plan.Unresolved[0]
	why := cmp.Or(problem.NoFurtherHost, problem.Reason) // The guest may not have the replicas yet that Reason counts.
	return &wire.ReplicaShortfall{Replicas: len(p.Secondaries), Why: why, Remedy: withReserveHint(problem.Remedy, snapshot, p.Name, onlyHost)}
}

// withSecondary returns a pair with one more secondary.
func withSecondary(p ft.Pair, secondary ft.Instance) ft.Pair {
	p.Secondaries = append(slices.Clip(p.Secondaries), secondary)
	return p
}

// cordonIn cordons a host in a private copy of a snapshot, so that the planner chooses another one.
func cordonIn(snapshot *ft.Snapshot, host ft.HostID) {
	for i := range snapshot.Hosts {
		if snapshot.Hosts[i].Name == host {
			snapshot.Hosts[i].Cordoned = true
		}
	}
}
