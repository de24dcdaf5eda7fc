package wire

import (
	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
)

// MapRequest asks the host of a replica where one of its exports has data.
type MapRequest struct {
	SecondaryRef
	Export string `json:"export"`
	Offset uint64 `json:"offset"`
	// Idle says that the relay does not use the replica yet, so its QEMU may take its time.
	Idle bool `json:"idle,omitempty"`
}

// DataMap describes a disk from the offset that was asked for, up to End.
type DataMap struct {
	Data extent.Set `json:"data,omitempty"` // whole blocks; all others read as zeroes
	End  uint64     `json:"end"`
}

// Blocks are the parts of a disk whose digests are asked for. Each begins with a block.
type Blocks struct {
	Offset int64 `json:"offset"` // bytes
	Length int64 `json:"length"`
	// More follow that part. An agent that does not answer a MapRequest ignores them.
	More extent.Set `json:"more,omitempty"`
}

// BlocksOf describes a set that is not empty.
func BlocksOf(s extent.Set) Blocks { return Blocks{int64(s[0].Offset), int64(s[0].Length), s[1:]} }

// Set returns the parts; none if they are out of order, or have more than so many bytes.
func (b Blocks) Set(most uint64) (all extent.Set) {
	for _, e := range append(extent.Set{{Offset: uint64(b.Offset), Length: uint64(b.Length)}}, b.More...) {
		if int64(e.Offset) < 0 || e.Offset < all.End() || e.Length > most {
			return nil
		}
		all, most = all.Append(e.Offset, e.End()), most-e.Length
	}
	return all
}

// ShareRequest asks the host of a replica how much of its budget a resync or verification gets. It is repeated each second.
type ShareRequest struct {
	By   ft.HostID `json:"by"`
	UUID string    `json:"uuid"`
	Rate int64     `json:"rate"` // bytes per second since the last request
	// Short says that the work has little left to send.
	Short bool `json:"short,omitempty"`
}

// Share is the answer to ShareRequest.
type Share struct {
	Limit int64 `json:"limit"` // bytes per second; 0: none
}
