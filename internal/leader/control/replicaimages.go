package control

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// previewImages returns the images that a guest's new replicas would have, for the dry run of ftctl protect. It asks the hosts
// that the planner would choose until the guest has r.PreviewReplicas replicas, and skips a host that refuses or does not answer.
// The result is empty unless the request asks for it.
func (l *Controller) previewImages(ctx context.Context, v *ft.View, guest ft.Pair, r wire.ProtectRequest) (images []ft.ReplicaImage) {
	primary := guest.Primary
	if r.PreviewReplicas == 0 || primary == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	snapshot := v.Snapshot
	snapshot.Hosts = slices.Clone(snapshot.Hosts)
	otherPairs := slices.DeleteFunc(slices.Clone(snapshot.Pairs), func(p ft.Pair) bool { return p.Name == guest.Name })
	planned := guest
	onlyHost := r.To
	for range snapshot.Hosts {
		count := len(planned.Secondaries())
		if count >= min(r.PreviewReplicas, ft.MaxReplicas) {
			break
		}
		if count > 0 {
			planned.Replicas = count + 1
		}
		snapshot.Pairs = append(slices.Clip(otherPairs), planned)
		host := plannedHost(snapshot, guest.Name, onlyHost)
		if host == "" {
			break
		}
		checks, err := l.peers.Preflight(ctx, preflightOrder(v, guest, ft.Move{Pair: guest.Name, Domain: primary.Domain, To: host, Kind: ft.KindProtect}))
		if err != nil || firstRefusal(checks, ft.RefusedClash) != nil || firstRefusal(checks, permanentRefusals...) != nil {
			cordonIn(&snapshot, host)
			continue
		}
		images = append(images, ft.PlannedImages(checks)...)
		planned = withSecondary(planned, ft.Instance{Domain: primary.Domain, Host: host, UUID: primary.UUID})
		onlyHost = "" // The operator chooses only one of the hosts.
	}
	return images
}

// withSecondary returns a pair with one more secondary.
func withSecondary(p ft.Pair, secondary ft.Instance) ft.Pair {
	if p.Secondary == nil {
		p.Secondary = &secondary
	} else {
		p.Others = append(slices.Clip(p.Others), secondary)
	}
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
