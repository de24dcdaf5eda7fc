package stale

import (
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// A unique copy (reported/uniquecopies.go) must not leave its guest without a replica. So when a move is about to put a replica on its host,
// that host first sets the copy aside: it removes the definition, keeps the images, and reports them under another name and UUID.
// The replica then gets other paths. The move starts only when the host no longer reports the old domain.

// SetAsideFor has the unique copy on the destination of a move set aside, and reports whether the move must wait for that.
func (r *Remover) SetAsideFor(m ft.Move) (mustWait bool) {
	p := ft.PairByName(r.View.Snapshot.Pairs, m.Pair)
	if m.Unpaired || p == nil || p.Primary == nil {
		return false
	}
	if !reported.HasUniqueCopy(r.View, p.Primary.UUID, m.To) {
		return false
	}
	for _, s := range r.staleSurvey.CopiesOn(m.To, p.Primary.UUID) {
		request := RemovalRequest(r.Cluster, s.Instance)
		request.Request.SetAside, request.Request.Generation = s.Generation(), -1
		r.sendRemoval(s.Instance, request)
	}
	return true
}

// listSetAside describes the copies that the hosts have set aside.
func listSetAside(v *ft.View) (all []overview.StaleCopy) {
	for i := range v.Hosts {
		if host := &v.Hosts[i]; reported.IsReporting(host) {
			for _, c := range host.SetAside {
				all = append(all, describeSetAside(host.Host, c))
			}
		}
	}
	return all
}

func describeSetAside(host ft.HostID, c ft.SetAsideCopy) overview.StaleCopy {
	return overview.StaleCopy{
		Name: c.Name, UUID: c.UUID, Host: host, Kind: c.Kind, DataGiB: c.DataGiB, Kept: true, Unique: true,
		Reason: reasons.CopySetAside.With(strings.Join(c.Images, ", ")).String(),
		Help:   overview.Command{Line: reasons.DiscardCopy.With(c.Name, host).String()},
	}
}

// discardSetAside is like Discard, for a copy that was set aside.
func discardSetAside(v *ft.View, r wire.DiscardRequest) (overview.StaleCopy, leader.InstanceRequest, error) {
	all := listSetAside(v)
	i := slices.IndexFunc(all, func(c overview.StaleCopy) bool { return c.UUID == r.UUID && c.Host == r.Host })
	switch {
	case i < 0:
		return overview.StaleCopy{}, leader.InstanceRequest{}, reasons.NoSuchStaleCopy.With(strconv.Quote(string(r.Host)), strconv.Quote(r.UUID)).Fault(ft.FaultRefused)
	case r.OnlySafe:
		return all[i], leader.InstanceRequest{}, &ft.Fault{Code: ft.FaultRefused, Text: all[i].Reason}
	}
	request := wire.SecondaryRef{Term: v.Leadership.Term, By: v.Leadership.Leader, Pair: all[i].Name, UUID: r.UUID}
	return all[i], leader.InstanceRequest{At: r.Host, Request: request}, nil
}

// HasCopy reports whether a host has reported a domain, or a copy that it has set aside, with the given UUID.
func HasCopy(v *ft.View, at ft.HostID, uuid string) bool {
	host := v.Host(at)
	if host == nil {
		return false
	}
	return host.Guest(uuid) != nil || slices.ContainsFunc(host.SetAside, func(c ft.SetAsideCopy) bool { return c.UUID == uuid })
}
