package view

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// recordVerification adds the pair's verifications to its view, and returns the alarms about differences.
func (c *pairMaker) recordVerification(view *ft.PairView, all []reported.Instance, primary *reported.Instance) (alarms []ft.Alarm) {
	lastKnown := c.record.LastKnown
	protection := &view.Protection
	name := c.name
	if primary != nil {
		name = primary.Guest.Name
	}
	if primary != nil && primary.HostIsAlive() {
		v := primary.ReportedVerification(lastKnown)
		lastKnown = primary.WithVerification(c.record, lastKnown, all)
		if v != nil && !v.Complete() && !v.Began.Before(lastKnown.Verified.Began) {
			protection.Verifying = v
		}
	}
	if lastKnown.Verified.Began.IsZero() {
		return nil
	}
	for _, last := range append([]ft.Verification{lastKnown.Verified}, lastKnown.OthersVerified...) {
		last.Replaced = last.Replaced || reported.WasRecreated(last, view.UUID, all)
		protection.Verified = cmp.Or(protection.Verified, &last)
		if i := slices.IndexFunc(protection.Replicas, func(r ft.ReplicaStatus) bool { return r.Host == last.Replica }); i >= 0 && !last.Void() {
			protection.Replicas[i].Verified = &last
		}
		if last.Differed() {
			alarms = append(alarms, ft.Alarm{Code: ft.AlarmDiffered, Pair: c.name, Text: describeDifference(name, &last).String()})
		}
	}
	return alarms
}

// describeDifference describes a verification that has found a difference.
func describeDifference(guest string, v *ft.Verification) ft.Reason {
	if v.Unrepaired && !v.Running() {
		return reasons.ReplicaStillDiffers.With(guest, v.Replica, v.Result())
	}
	return reasons.ReplicaDiffered.With(guest, v.Replica, v.Result())
}
