package wire

import (
	"time"

	"ftagent/internal/ft"
)

// CaptureRequest asks a guest's host for its part in a capture, which is the point-in-time copy for a restore point. The host of
// the replica that is being captured sends it.
type CaptureRequest struct {
	By   ft.HostID     `json:"by"`
	UUID string        `json:"uuid"`
	Do   CaptureAction `json:"do"`
	// Generation identifies the sender's replica. Hold is a random ID, which a release must repeat.
	Generation int    `json:"generation,omitempty"`
	Hold       string `json:"hold,omitempty"`
}

// CaptureAction is what a CaptureRequest asks for.
type CaptureAction string

// The actions.
const (
	CaptureMayFreeze CaptureAction = "may-freeze" // answer with MayFreeze; fails with the reason if a guest with an agent may not be frozen
	CaptureIsOff     CaptureAction = "is-off"     // answer with IsOff
	CaptureHold      CaptureAction = "hold"       // hold the guest's writes, for at most a second
	CaptureRelease   CaptureAction = "release"    // end the hold and answer with Held; fails if the hold has not lasted until now
)

// CaptureAnswer is the answer to a CaptureRequest.
type CaptureAnswer struct {
	// MayFreeze reports that the guest agent answers, and that the guest may be frozen without an operator's request.
	MayFreeze bool          `json:"may_freeze,omitempty"`
	IsOff     bool          `json:"is_off,omitempty"` // the guest has no process
	Held      time.Duration `json:"held,omitempty"`   // how long the writes were held
}
