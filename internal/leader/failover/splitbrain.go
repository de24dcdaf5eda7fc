package failover

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
)

// This file finds out on which hosts a guest is active, to report split brain (one guest running twice). A guest
// is identified by its UUID. ftagent's metadata in its libvirt domain may be missing or out of date, so the leader never relies
// on them alone to decide whether the guest runs somewhere.

// splitBrainDelay is how long after the first sighting both hosts must report a guest again before it counts as running twice.
// The delay avoids a false alarm at the end of a live migration, when the destination may report before the source.
const splitBrainDelay = 2 * time.Second

// FindSplitBrain raises an alarm for each guest that runs on several hosts, in a pair or not.
func FindSplitBrain(r *round.Round) {
	firstHost, furtherHosts := make(map[string]*ft.HostView, len(r.View.Snapshot.Pairs)), map[string][]*ft.HostView{}
	for i := range r.View.Hosts {
		hv := &r.View.Hosts[i]
		if !reported.IsReporting(hv) {
			continue
		}
		for j := range hv.Guests {
			g := &hv.Guests[j]
			switch {
			case !g.State.Active(), g.State == ft.GuestIncoming:
			case g.IsReplica(), reported.IsPausedPrimary(g):
			case firstHost[g.UUID] == nil:
				firstHost[g.UUID] = hv
			default:
				furtherHosts[g.UUID] = append(furtherHosts[g.UUID], hv)
			}
		}
	}
	before := r.State.SplitBrain
	r.State.SplitBrain, r.State.Alarms = map[string]time.Time{}, nil
	for uuid, more := range furtherHosts {
		since, known := before[uuid]
		if !known {
			since = r.Now
		}
		r.State.SplitBrain[uuid] = since
		hosts := append([]*ft.HostView{firstHost[uuid]}, more...)
		// Raise the alarm only when every host has reported again, at least splitBrainDelay after the first sighting.
		if !slices.ContainsFunc(hosts, func(hv *ft.HostView) bool { return r.Now.Sub(since)-hv.Age < splitBrainDelay }) {
			alarmSplitBrain(r, uuid, hosts)
		}
	}
	slices.SortFunc(r.State.Alarms, func(a, b ft.Alarm) int { return cmp.Compare(a.Text, b.Text) })
}

// alarmSplitBrain adds a split-brain alarm for a guest, unless the view already has one for its pair.
func alarmSplitBrain(r *round.Round, uuid string, hosts []*ft.HostView) {
	alarm := ft.Alarm{Code: ft.AlarmSplitBrain, Host: hosts[0].Host}
	var names []string
	for _, hv := range hosts {
		names = append(names, string(hv.Host))
		if metadata := hv.Guest(uuid).Pair; metadata != nil {
			alarm.Pair = metadata.Name
		}
	}
	if slices.ContainsFunc(r.View.Alarms, func(o ft.Alarm) bool { return o.Code == ft.AlarmSplitBrain && o.Pair == alarm.Pair }) {
		return
	}
	alarm.Text = reasons.RunsOnSeveralHosts.With(hosts[0].Guest(uuid).Name, uuid, strings.Join(names, " and ")).String()
	r.State.Alarms = append(r.State.Alarms, alarm)
}
