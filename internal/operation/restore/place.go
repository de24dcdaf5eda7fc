package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
	"ftagent/internal/planner"
)

// This file chooses the host of a guest that the cluster does not have.

// chooseHost returns the host on which a guest is restored. If the request names none, as for a new guest, the planner chooses it.
// The guest is restored even if no host can take its replica. status must have all guests.
func (one Restoration) chooseHost(ctx context.Context, l operation.Snapshots, status overview.Status) (host ft.HostID, _ error) {
	if one.Request.Host != "" {
		return one.Request.Host, nil
	}
	s, err := l.Snapshot(ctx)
	if err != nil {
		return "", err
	}
	for _, avoided := range one.hostsToAvoid(status) {
		if host, err = one.place(s, avoided, one.original(status)); err == nil {
			break
		}
	}
	return host, err
}

// HostForRehearsal returns the one host on which all guests of a rehearsal run. The host is allowed for each original, and has
// capacity for all guests together, apart from what it reserves for failovers.
func HostForRehearsal(ctx context.Context, l operation.Snapshots, status overview.Status, members []Restoration) (ft.HostID, error) {
	s, err := l.Snapshot(ctx)
	if err != nil {
		return "", err
	}
	var whole Restoration
	var avoided []ft.HostID
	for _, member := range members {
		demand := &whole.Archived.Demand
		demand.MemoryMiB += member.Archived.Demand.MemoryMiB
		demand.DiskGiB += member.Archived.Demand.DiskGiB
		demand.CPU = max(demand.CPU, member.Archived.Demand.CPU) // The guests serve no clients, so they can share processors.
		allowed := member.original(status).AllowedHosts
		for i := range s.Hosts {
			if !allowed.Permits(&s.Hosts[i]) {
				avoided = append(avoided, s.Hosts[i].Name)
			}
		}
	}
	if !slices.ContainsFunc(s.Hosts, func(h ft.Host) bool { return !h.Witness && !slices.Contains(avoided, h.Name) }) {
		return "", exit.New(exit.Refused, "no host is allowed for all guests of the rehearsal", "run the rehearsal on the archive")
	}
	whole.Request.Guest = fmt.Sprintf("the rehearsal, which needs %v of memory", ft.MiB(whole.Archived.Demand.MemoryMiB))
	return whole.place(s, avoided, overview.GuestStatus{})
}

// original returns the name and the allowed hosts of the guest whose restore point is used. It returns the zero value if the
// cluster no longer knows that guest.
func (one Restoration) original(s overview.Status) overview.GuestStatus {
	uuid := one.Request.Source.UUID
	if i := slices.IndexFunc(s.Deleted, func(g ft.DeletedGuest) bool { return g.UUID == uuid }); i >= 0 {
		return overview.GuestStatus{Name: s.Deleted[i].Name, AllowedHosts: s.Deleted[i].AllowedHosts}
	}
	return operation.GuestWithUUID(s, uuid)
}

// hostsToAvoid returns, for each attempt to place a new guest, the hosts to exclude. The first attempt excludes every host with
// an old copy or another domain of that name. The second allows hosts whose old copy has no data, and the third those with a
// replica of a deleted namesake, which they rename. The last allows all hosts, and the leader's refusal then explains how to remove the conflicting domain.
func (one Restoration) hostsToAvoid(s overview.Status) [][]ft.HostID {
	lost := cmp.Or(one.Lost, &overview.LostGuest{})
	occupied := slices.Clone(lost.Kept)
	for _, staleCopy := range s.StaleCopies {
		if staleCopy.Name == one.Request.Guest && !slices.Contains(lost.Empty, staleCopy.Host) {
			occupied = append(occupied, staleCopy.Host)
		}
	}
	var mustRename []ft.HostID
	for _, deleted := range s.Deleted {
		// A deleted namesake is listed under its new name, even if only some of its replicas were renamed.
		isNamesake := deleted.Name == one.Request.Guest || deleted.Name == ft.NameWhenDeleted(one.Request.Guest, deleted.UUID)
		switch {
		case deleted.UUID == one.Request.UUID:
			occupied = append(occupied, deleted.Replicas...)
		case isNamesake:
			mustRename = append(mustRename, deleted.Replicas...)
		}
	}
	if one.Deleted != nil {
		occupied = append(occupied, one.Deleted.Replicas...)
	}
	return [][]ft.HostID{slices.Concat(occupied, mustRename, lost.Empty), slices.Concat(occupied, mustRename), occupied, nil}
}

// place returns the best host for a new guest, other than the avoided ones. It prefers a host for which a replica can also be
// placed.
func (one Restoration) place(s ft.Snapshot, avoided []ft.HostID, original overview.GuestStatus) (ft.HostID, error) {
	s.Hosts = slices.Clone(s.Hosts)
	for i, h := range s.Hosts {
		s.Hosts[i].Cordoned = h.Cordoned || slices.Contains(avoided, h.Name)
		s.Hosts[i] = withGuests(s.Hosts[i], one.Beside[h.Name])
	}
	found, err := planner.Place(s, one.Archived.Demand, planner.PlaceOptions{Copies: 1, AllowedHosts: original.AllowedHosts})
	switch {
	case err != nil:
		return "", err
	case len(found.Places) > 0:
		return found.Places[0].Primary, nil
	// No replica can be placed, but the best host can run the guest itself.
	case len(found.Hosts) > 0 && found.Hosts[0].Rank > 0:
		return found.Hosts[0].Host, nil
	}
	if len(original.AllowedHosts) > 0 {
		hint := fmt.Sprintf("%s; or lift the restriction with %s", found.Remedy, text.Command("ftctl protect {} --allowed-hosts ''", original.Name))
		return "", exit.New(exit.Refused, fmt.Sprintf("none of the allowed hosts of %s is open and has enough capacity", original.Name), hint)
	}
	return "", exit.New(exit.Refused, fmt.Sprintf("no host has enough capacity for %s: %s", one.Request.Guest, found.Reason), found.Remedy)
}

// withGuests returns a host as it will be when further guests use some of its memory.
func withGuests(h ft.Host, memoryMiB int64) ft.Host {
	h.Free.MemoryMiB -= min(h.Free.MemoryMiB, memoryMiB)
	if h.Used != (ft.Compute{}) {
		h.Used.MemoryMiB += memoryMiB
	}
	return h
}
