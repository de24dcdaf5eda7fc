package reported

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
)

const (
	// copyPerGiB is the estimated time to copy one GiB, for hosts that can spare 200 MiB/s.
	copyPerGiB = 5 * time.Second
	// ShortCopy is the duration up to which a full copy is not worth avoiding. The planner then chooses the host by its load
	// instead of preferring old images.
	ShortCopy = 10 * time.Second
)

// CopyTime estimates how long a full copy of a guest's disks takes.
func CopyTime(p *ft.Pair) time.Duration { return time.Duration(p.CopyGiB) * copyPerGiB }

// PairsByName indexes pairs by their names.
func PairsByName(pairs []ft.Pair) map[string]*ft.Pair {
	all := make(map[string]*ft.Pair, len(pairs))
	for i := range pairs {
		all[pairs[i].Name] = &pairs[i]
	}
	return all
}

// UsedOn returns the results of reserve.UsedBy for a host of the view.
func UsedOn(hv *ft.HostView, pairs map[string]*ft.Pair) (used, listed ft.Compute) {
	return reserve.UsedBy(hv.Guests, func(replica *ft.Guest) bool {
		p := pairs[replica.Pair.Name]
		return p != nil && p.Off == nil && p.HasSecondaryOn(hv.Host)
	})
}

// UUIDOfPair returns the UUID of the guest that a pair's moves are about.
func UUIDOfPair(p *ft.Pair) string {
	return ft.Order{Pair: *p}.GuestUUID()
}

// SameInstance reports whether both instances exist, and are the same guest on the same host.
func SameInstance(a, b *ft.Instance) bool {
	if a == nil || b == nil {
		return false
	}
	return a.Host == b.Host && a.UUID == b.UUID
}

// PrimaryAt returns the host on which the primary of a replicated pair runs. It returns an empty string for other kinds of
// pairs, or if no primary is seen.
func PrimaryAt(p *ft.Pair) ft.HostID {
	if p.Primary == nil || p.Mechanism.IsMirroredOrCOLO() {
		return ""
	}
	return p.Primary.Host
}

// HadSecondarySince implements hadSecondary for the guest's last known state.
func HadSecondarySince(lastKnown ft.LastKnownGuest, pairView *ft.PairView) bool {
	// Began and Ended are the guest's generations (replica numbers) when its protection last began and ended.
	return pairView.Protection.Generation > max(lastKnown.BeganGeneration, lastKnown.EndedGeneration)
}

// MissingSecondaries returns how many secondaries a pair is missing. The result is negative if the pair has too many.
func MissingSecondaries(p *ft.Pair) int {
	return p.Wanted() - len(p.Secondaries)
}

// RemoveFormers removes the hosts whose old images cannot be reused from a pair's former hosts.
func RemoveFormers(p *ft.Pair, isUseless func(ft.HostID) bool) {
	formers := slices.DeleteFunc(p.Formers(), isUseless)
	p.Former, p.OtherFormers = "", nil
	if len(formers) > 0 {
		p.Former, p.OtherFormers = formers[0], append(p.OtherFormers, formers[1:]...)
	}
}
