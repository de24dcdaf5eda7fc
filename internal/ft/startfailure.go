package ft

import (
	"fmt"

	"ftagent/internal/base/text"
)

// StartFailure says that a guest should run, and that libvirt on its host has refused to start it.
type StartFailure struct {
	Reason string `json:"reason"` // libvirt's error message
	// Whether the guest's images may have writes that the replicas are missing: `none` or `possible`. Omitted if the host
	// cannot tell.
	OwnWrites OwnWrites `json:"own_writes,omitempty"`
}

// OwnWrites says whether a guest's images may have changed since its agent last knew that all current replicas had every write.
// If they have not, a failover to a replica loses nothing. Any QEMU process of the guest, even one that failed to start, may
// have written to them.
type OwnWrites string

// The values of OwnWrites.
const (
	OwnWritesUnknown  OwnWrites = ""         // libvirt's hook does not work on this host, so a start may have gone unnoticed
	OwnWritesNone     OwnWrites = "none"     // the guest has not been started outside the agent
	OwnWritesPossible OwnWrites = "possible" // the guest was started outside the agent, or something else has changed an image
)

// Text says that a host cannot start the guest, and why.
func (f StartFailure) Text(on HostID) string {
	return fmt.Sprintf("%s cannot start it (%s)", on, text.Verbatim(f.Reason))
}
