package wire

import (
	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
)

// A resync copies a guest's disks to a replica on another host, which offers each disk as an NBD export. With the requests in
// this file, the guest's host finds out which blocks it can skip, and how fast it may send the rest.

// MapRequest asks the host of a replica which parts of one of its exports contain data.
type MapRequest struct {
	SecondaryRef
	Export string `json:"export"`
	Offset uint64 `json:"offset"`
	// Idle is true if the guest's writes are not forwarded to the replica yet, so a slow query of the replica's QEMU delays
	// none of them.
	Idle bool `json:"idle,omitempty"`
}

// DataMap is the response to a MapRequest. It describes a disk from the requested offset up to End.
type DataMap struct {
	Data extent.Set `json:"data,omitempty"` // aligned to blocks; all other blocks read as zeroes
	End  uint64     `json:"end"`
}

// Blocks lists the ranges of a disk whose digests are requested. Each range begins at a block boundary.
type Blocks struct {
	Offset int64 `json:"offset"` // bytes
	Length int64 `json:"length"`
	// More lists further ranges after the first.
	More extent.Set `json:"more,omitempty"`
}

// BlocksOf converts a set of extents, which must not be empty, to Blocks.
func BlocksOf(s extent.Set) Blocks { return Blocks{int64(s[0].Offset), int64(s[0].Length), s[1:]} }

// Set returns the ranges as a set of extents. It returns nil if they are out of order, or if together they exceed maxBytes.
func (b Blocks) Set(maxBytes uint64) (all extent.Set) {
	for _, e := range append(extent.Set{{Offset: uint64(b.Offset), Length: uint64(b.Length)}}, b.More...) {
		if int64(e.Offset) < 0 || e.Offset < all.End() || e.Length > maxBytes {
			return nil
		}
		all = all.Append(e.Offset, e.End())
		maxBytes -= e.Length
	}
	return all
}

// ShareRequest asks the host of a replica how much of its bandwidth budget a resync or verification may use. It is repeated
// every second.
type ShareRequest struct {
	By   ft.HostID `json:"by"`
	UUID string    `json:"uuid"`
	Rate int64     `json:"rate"` // bytes per second since the last request
	// Short is true if little data remains to be sent.
	Short bool `json:"short,omitempty"`
}

// Share is the answer to ShareRequest.
type Share struct {
	Limit int64 `json:"limit"` // bytes per second, or 0 for no limit
}
