package copystate

import (
	"time"

	"ftagent/internal/ft"
)

// A Copy is this host's record of the definition and images that it has of one guest. It follows the guest's metadata in libvirt,
// with one exception. Once a failover has "retired" the copy, it stays retired even if someone removes the metadata or restores old
// ones, so that the stale images are not started. The generation is a number that grows with each new replica of the guest.

// IsRetired reports whether another host has taken the guest over from this copy.
func (c Copy) IsRetired() bool { return !c.Retired.IsZero() }

// Bars reports whether a definition with the metadata m must not be started, because it would run the guest from the retired
// copy. m may be nil.
//
// Metadata that describe a replica, or that have a later generation, are not barred. The copy gets such metadata only from a
// resync or a takeover, which makes it current again.
func (c Copy) Bars(m *ft.PairMetadata) bool {
	if !c.IsRetired() {
		return false
	}
	if !isInstance(m) {
		return true
	}
	return m.WasPrimary() && m.Replication.Generation <= c.Generation
}

// LastMetadata returns the last known metadata of the copy, or nil if there is no copy. It adds the list of images, which is
// stored separately because the JSON of the metadata omits it.
func (c Copy) LastMetadata() *ft.PairMetadata {
	if !isInstance(c.Metadata) {
		return nil
	}
	return withImages(*c.Metadata, c.Images)
}

// WithKnownImages returns the metadata m, which the leader has recreated for a primary, with the list of images from the copy's
// last metadata. The leader does not know that list, and without it ftctl discard would keep the copy's images after a failover.
// It returns m unchanged, which may be nil, unless the copy was the primary of the same pair and is not retired.
func (c Copy) WithKnownImages(m *ft.PairMetadata) *ft.PairMetadata {
	if !isInstance(m) || !isInstance(c.Metadata) || c.IsRetired() {
		return m
	}
	isSamePrimary := m.Name == c.Metadata.Name && m.Role == ft.RolePrimary && c.Metadata.Role == ft.RolePrimary
	if !isSamePrimary || len(m.Replication.Images) > 0 {
		return m
	}
	return withImages(*m, c.Images)
}

// afterWrite returns the state of the copy after the agent has written the metadata m, or has removed the metadata if m is nil.
// A retired copy stays retired if Bars is true for m.
func (c Copy) afterWrite(now time.Time, m *ft.PairMetadata) Copy {
	switch {
	case !isInstance(m):
		return Copy{}
	case m.State() == ft.FormerPrimary:
		retired := copyWith(*m, now.UTC())
		retired.Mirrored = c.Mirrored || c.hasRequiredReplica()
		return retired
	case c.Bars(m):
		return c
	}
	return copyWith(*m, time.Time{})
}

// afterListing returns the state of the copy after libvirt has described its guest as g. Anyone may have written the metadata that
// libvirt shows, so missing or barred metadata change nothing unless the guest runs.
//
// isStored reports that c comes from the previous agent, and no listing has confirmed it yet.
func (c Copy) afterListing(now time.Time, g ft.Guest, isStored bool) Copy {
	switch {
	// A retired copy that runs is not retired any more. An operator has started it without the agent's consent,
	// or the guest has returned to this host without a record of that in its copy state.
	case c.IsRetired() && runsAsGuest(g):
		return Copy{}.afterWrite(now, g.Pair)
	case c.Bars(g.Pair), !isInstance(g.Pair):
		return c
	case isStored: // the state may be out of date, so Mirrored is not carried over
		return Copy{}.afterWrite(now, g.Pair)
	}
	return c.afterWrite(now, g.Pair) // a listing can show the agent's write before Written is called
}

// runsAsGuest reports whether g is running and its metadata do not mark it as a former primary.
func runsAsGuest(g ft.Guest) bool {
	return g.State == ft.GuestRunning && g.Pair.State() != ft.FormerPrimary
}

// copyWith returns the Copy for the metadata m. retiredAt is zero for a copy that is not retired.
func copyWith(m ft.PairMetadata, retiredAt time.Time) Copy {
	return Copy{Generation: m.Replication.Generation, Retired: retiredAt, Images: m.Replication.Images, Metadata: withImages(m, nil)}
}

// withImages returns a copy of the metadata with the given list of images.
func withImages(m ft.PairMetadata, images []string) *ft.PairMetadata {
	if next, err := m.Apply(ft.Reconfigure(func(r *ft.Replication) { r.Images = images })); err == nil { // every state allows this event
		return &next
	}
	return &m
}

// isInstance reports whether m is the metadata of a primary or secondary of a mirrored or COLO guest. m may be nil.
func isInstance(m *ft.PairMetadata) bool {
	return m != nil && m.Replication != nil && m.Mechanism.IsMirroredOrCOLO()
}
