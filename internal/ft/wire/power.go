package wire

import "ftagent/internal/ft"

// PowerAction is a power operation on a guest. Its value is the name of the equivalent virsh command.
type PowerAction string

// The actions.
const (
	PowerStart    PowerAction = "start"
	PowerShutdown PowerAction = "shutdown"
	PowerDestroy  PowerAction = "destroy"
	PowerReboot   PowerAction = "reboot"
	// PowerAutostart and PowerNoAutostart set whether the guest starts when its host boots. They also apply to COLO guests.
	PowerAutostart   PowerAction = "autostart"
	PowerNoAutostart PowerAction = "autostart --disable"
)

// SetsAutostart reports whether the action only changes autostart, and neither starts nor stops the guest.
func (a PowerAction) SetsAutostart() bool { return a == PowerAutostart || a == PowerNoAutostart }

// PowerRequest asks the leader to start or stop a mirrored guest on the host that has its newest data.
type PowerRequest struct {
	Pair string      `json:"pair"`
	Do   PowerAction `json:"do"`
	By   string      `json:"by,omitempty"`
	// All is true if the guest is stopped by ftctl stop --all. The leader records this in the ledger.
	All bool `json:"all,omitempty"`
	// Overcommit allows a start that the leader would refuse with ft.CauseNoMemory.
	Overcommit bool `json:"overcommit,omitempty"`
	// With has the UUIDs of the guests that a dry run would have started before this one, so that their memory counts.
	With []string `json:"with,omitempty"`
}

// PowerOrder is the leader's order to the host with a guest's newest data to execute a PowerRequest.
type PowerOrder struct {
	SecondaryRef
	Do PowerAction `json:"do"`
}

// PowerResponse is the result of starting, stopping or rebooting a guest. A shutdown has only begun when the response is sent.
type PowerResponse struct {
	Pair    string    `json:"pair"`    // the guest's pair
	Host    ft.HostID `json:"host"`    // the guest's host
	Changed bool      `json:"changed"` // false if the guest was already running, or already shut off
}
