package snapshot

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// A dump is the file that `ftctl cluster dump` writes: a snapshot, with the parts of the status that cannot be derived from it.

// Dump is everything that a decision depends on (docs/formats.md, "Snapshot"). It is written with hosts
// and pairs sorted by name. Readers accept any order.
type Dump struct {
	ft.Snapshot
	// All guests, as the leader has assessed them. Only `ftctl cluster dump` adds this list, and no plan depends on it. If it
	// is omitted, the guests are assessed from the pairs and groups.
	Guests []overview.GuestStatus `json:"guests,omitempty"`
	// The hosts whose guests may be missing from `guests`.
	Unheard []overview.UnheardHost `json:"unheard,omitempty"`
}

// Canonical returns the dump as JSON in the form of ft.Snapshot.Canonical.
func (d Dump) Canonical() []byte {
	withGuests := ft.ExtendCanonical(d.Snapshot.Canonical(), "guests", d.Guests)
	return ft.ExtendCanonical(withGuests, "unheard", d.Unheard)
}
