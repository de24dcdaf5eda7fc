package wire

import (
	"time"

	"ftagent/internal/ft"
)

// FreeRequest makes a retired copy on the agent's host an ordinary guest.
type FreeRequest struct {
	// Guest is the copy's name in libvirt, or its UUID.
	Guest string `json:"guest"`
	By    string `json:"by,omitempty"`
}

// RetiredCopy is the definition and the stale images that a guest has left on a host in a failover.
type RetiredCopy struct {
	// Guest is the copy's name in libvirt.
	Guest string `json:"guest"`
	// UUID is that of the guest, and of all its copies.
	UUID string `json:"uuid"`
	// Host has the copy.
	Host ft.HostID `json:"host"`
	// Retired is when that host learned that another one had taken over. The images may be much older.
	Retired time.Time `json:"retired"`
	// Shared names the disks on shared storage, which the copy has in common with the guest.
	Shared []string `json:"shared,omitempty"`
	// Freed says that the copy is an ordinary guest now.
	Freed bool `json:"freed"`
}
