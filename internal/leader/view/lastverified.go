package view

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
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
			alarms = append(alarms, ft.Alarm{Code: ft.AlarmDiffered, Pair: c.name, Text: differedText(name, &last)})
		}
	}
	return alarms
}

// differedText is the text of the alarm about a verification that has found a difference.
func differedText(guest string, v *ft.Verification) string {
	found := fmt.Sprintf("%s and its replica on %s differed, and either may be wrong (%s)", guest, v.Replica, v.Result())
	if v.Unrepaired && !v.Running() {
		return fmt.Sprintf("%s. If the guest's data are intact, run ftctl verify %s --overwrite", found, text.Shell(guest))
	}
	return fmt.Sprintf("%s. Check the guest's data and both hosts, then run ftctl verify %s", found, text.Shell(guest))
}
