package ft

// CountOthers sets HostStatus.Others for each host that has a recent report in v, the leader's view of the cluster. It counts
// the active guests that the status does not show as part of a pair. Such a guest may still have pair metadata: another guest
// may have the same role, it may be an old primary after a failover, or only a newer version may understand the metadata.
//
// The destination domain of a migration is not counted, because the guest is still on the source host. A replica of a mirrored
// guest, such as a stale one, is not counted either, unless a user has started it. Nor is a guest of a rehearsal, whose loss costs nothing.
func (s *Status) CountOthers(v *View) {
	shown := make(map[Instance]bool, 2*len(s.Pairs))
	for i := range s.Pairs {
		for _, instance := range []*InstanceStatus{s.Pairs[i].Primary, s.Pairs[i].FirstSecondary()} {
			if instance != nil {
				shown[Instance{Host: instance.Host, UUID: instance.UUID}] = true
			}
		}
	}
	for i := range s.Hosts {
		hostView := v.Host(s.Hosts[i].Name)
		if hostView == nil || !hostView.Fresh {
			continue
		}
		count := 0
		for j := range hostView.Guests {
			g := &hostView.Guests[j]
			arriving := g.Pair != nil && g.State == GuestIncoming
			replica := g.IsReplica() && g.Pair.Mechanism.Has(DiskReplica)
			if arriving || replica || g.IsRehearsed() {
				continue
			}
			if g.State.Active() && !shown[Instance{Host: hostView.Host, UUID: g.UUID}] {
				count++
			}
		}
		s.Hosts[i].Others = &count
	}
}

// CountOrdinary counts the running guests that are in neither a pair nor a group. The result is Availability.Ordinary.
func CountOrdinary(guests []Guest) (n int) {
	for i := range guests {
		g := &guests[i]
		n += btoi(g.Pair == nil && g.Group == nil && g.State == GuestRunning)
	}
	return n
}
