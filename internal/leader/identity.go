package leader

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ownership"
)

// This file finds out on which hosts a guest is active, to prevent and to report split brain (one guest running twice). A guest
// is identified by its UUID. ftagent's metadata in its libvirt domain may be missing or out of date, so the leader never relies
// on them alone to decide whether the guest runs somewhere.

// isPrimary reports whether a domain exists and has the metadata of a primary.
func isPrimary(g *ft.Guest) bool { return g != nil && g.Pair != nil && g.Pair.Role == ft.RolePrimary }

// isPausedPrimary reports whether a domain is a paused primary, which its agent resumes only if the cluster state allows it.
func isPausedPrimary(g *ft.Guest) bool {
	return isMirroredOrCOLO(g) && g.Pair.Role == ft.RolePrimary && g.State == ft.GuestPaused
}

// activeOn returns a host that is not dead and reports the guest as active, or an empty string. It ignores replicas, and
// domains for which except returns true.
func activeOn(v *ft.View, uuid string, except func(reportedInstance) bool) ft.HostID {
	for i := range v.Hosts {
		hv := &v.Hosts[i]
		if hv.State == ft.StateDead {
			continue
		}
		g := hv.Guest(uuid)
		if g == nil || !g.State.Active() || g.IsReplica() {
			continue
		}
		if !except(reportedInstance{hv, g}) {
			return hv.Host
		}
	}
	return ""
}

// rivalHostOf returns a host on which the guest would keep running beside the instance that a failover starts, or an empty
// string. The failover's source is no rival in a drill or a switchover, which pauses the guest itself. Nor is it a rival if its
// writes go through the relay to the replica. The guest then runs only under a short lease from the replica's host, and the
// target waits until that lease has expired.
func rivalHostOf(v *ft.View, record ownership.Guest, f ft.Failover) ft.HostID {
	return activeOn(v, f.UUID, func(s reportedInstance) bool {
		host := s.host.Host
		if host == f.To {
			return true
		}
		if host == f.From && (f.Kind().Planned() || s.behindRelay(f)) {
			return true
		}
		return isPausedPrimary(s.guest) && (host == f.From || s.staleIn(record))
	})
}

// splitBrainDelay is how long after the first sighting both hosts must report a guest again before it counts as running twice.
// The delay avoids a false alarm at the end of a live migration, when the destination may report before the source.
const splitBrainDelay = 2 * time.Second

// findSplitBrain raises an alarm for each guest that runs on several hosts, in a pair or not.
func (d *decision) findSplitBrain() {
	firstHost, furtherHosts := make(map[string]*ft.HostView, len(d.view.Snapshot.Pairs)), map[string][]*ft.HostView{}
	for i := range d.view.Hosts {
		hv := &d.view.Hosts[i]
		if !isReporting(hv) {
			continue
		}
		for j := range hv.Guests {
			g := &hv.Guests[j]
			switch {
			case !g.State.Active(), g.State == ft.GuestIncoming:
			case g.IsReplica(), isPausedPrimary(g):
			case firstHost[g.UUID] == nil:
				firstHost[g.UUID] = hv
			default:
				furtherHosts[g.UUID] = append(furtherHosts[g.UUID], hv)
			}
		}
	}
	before := d.state.SplitBrain
	d.state.SplitBrain, d.state.Alarms = map[string]time.Time{}, nil
	for uuid, more := range furtherHosts {
		since, known := before[uuid]
		if !known {
			since = d.now
		}
		d.state.SplitBrain[uuid] = since
		hosts := append([]*ft.HostView{firstHost[uuid]}, more...)
		// Raise the alarm only when every host has reported again, at least splitBrainDelay after the first sighting.
		if !slices.ContainsFunc(hosts, func(hv *ft.HostView) bool { return d.now.Sub(since)-hv.Age < splitBrainDelay }) {
			d.alarmSplitBrain(uuid, hosts)
		}
	}
	slices.SortFunc(d.state.Alarms, func(a, b ft.Alarm) int { return cmp.Compare(a.Text, b.Text) })
}

// alarmSplitBrain adds a split-brain alarm for a guest, unless the view already has one for its pair.
func (d *decision) alarmSplitBrain(uuid string, hosts []*ft.HostView) {
	alarm := ft.Alarm{Code: ft.AlarmSplitBrain, Host: hosts[0].Host}
	var names []string
	for _, hv := range hosts {
		names = append(names, string(hv.Host))
		if metadata := hv.Guest(uuid).Pair; metadata != nil {
			alarm.Pair = metadata.Name
		}
	}
	if slices.ContainsFunc(d.view.Alarms, func(o ft.Alarm) bool { return o.Code == ft.AlarmSplitBrain && o.Pair == alarm.Pair }) {
		return
	}
	alarm.Text = fmt.Sprintf("%s (%s) is running on %s at the same time. Find out which one serves its clients, and stop the other",
		hosts[0].Guest(uuid).Name, uuid, strings.Join(names, " and "))
	d.state.Alarms = append(d.state.Alarms, alarm)
}
