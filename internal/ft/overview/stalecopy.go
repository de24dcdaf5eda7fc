package overview

import (
	"time"

	"ftagent/internal/ft"
)

// StaleCopy is an outdated copy of a guest that provides no protection but still uses space on a host.
type StaleCopy struct {
	Name string    `json:"name"` // the copy's name in libvirt, which another guest may have now
	UUID string    `json:"uuid"` // the UUID of the guest
	Host ft.HostID `json:"host"` // the host that has the copy
	// `replica`, or `guest` if the guest ran from it until a failover.
	Kind ft.StaleCopyKind `json:"kind"`
	// DataGiB is the amount of data in the copy's images. It is 0 if the copy has no images of its own, or if its host does not
	// report the amount.
	DataGiB float64 `json:"data_gib"`
	// Kept is true if the copy stays until an operator removes it. Otherwise the leader removes or resyncs it.
	Kept bool `json:"kept,omitempty"`
	// Safe is true if the copy is known to hold no snapshot, and no acknowledged write that the guest is missing, and if its
	// images are known to be its own. `ftctl discard --all` deletes such copies.
	Safe bool `json:"safe,omitempty"`
	// Unique is true if the copy may hold writes that no other copy has. Only `ftctl discard` deletes it. If a replica of the guest
	// needs its host, it is set aside, and is then listed under a name and a UUID of its own.
	Unique bool `json:"unique,omitempty"`
	// Recover is set if no host that responds has a current copy of the guest. It is the command that recovers the guest from this one.
	Recover Command `json:"recover,omitzero"`
	// AwaitsFailback is true if `protect.keep_stale` spares the copy, because a failback of its guest is running or pending.
	AwaitsFailback bool `json:"awaits_failback,omitempty"`
	// Until is the earliest time at which `protect.keep_stale` deletes the copy. It is omitted if that setting does not apply.
	Until  time.Time `json:"until,omitzero"`
	Reason string    `json:"reason"` // why the copy is kept, or when it will be removed
	// ForeignFile is a path at which another file has replaced an image of the copy. That file stays when the copy is removed.
	ForeignFile string `json:"foreign_file,omitempty"`
	// KeptImages lists the images that the host has kept although it has removed the copy. It is set only in the result of
	// `ftctl discard`, and only if the host has reported the removal in time.
	KeptImages []string `json:"kept_images,omitempty"`
	// The copy's images have snapshots, so they are kept when its definition is removed.
	Snapshots bool    `json:"snapshots,omitempty"`
	Help      Command `json:"help"` // the command that removes the copy immediately
}
