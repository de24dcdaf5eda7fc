package contact

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// HeartbeatsFrom returns the name of a pair whose replica still receives heartbeats from the given host, or an empty string.
// Such a host is up, whatever membership says.
func HeartbeatsFrom(v *ft.View, h ft.HostID) (pair string) {
	for s := range reported.AllDomains(v) {
		if reported.IsMirroredOrCOLO(s.Guest) && s.GetsHeartbeats() && s.Metadata().Peer.Host == h {
			return s.Guest.Pair.Name
		}
	}
	return ""
}

// MissesHeartbeats reports whether a required replica in the report has just begun to miss heartbeats. Its host then reports at
// the short interval ReportMissing, and the leader evaluates each of these reports.
func MissesHeartbeats(r ft.Report) bool {
	return slices.ContainsFunc(r.Guests, func(g ft.Guest) bool {
		s := reported.Instance{Guest: &g}
		if !g.IsReplica() || !s.Metadata().ReplicaRequired {
			return false
		}
		return s.DisconnectedFor() > 0 && s.DisconnectedFor() < s.EarlyProbePeriod()
	})
}
