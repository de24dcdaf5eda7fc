// Package scenarios runs end-to-end tests of a whole cluster. A scenario is a list of ftctl commands, virsh commands and
// faults, which can be played in a simulation or in the lab. DESIGN.md describes the steps and the checks.
package scenarios

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// Hosts lists the hosts of every world. All of them are voters, and they fill racks of two hosts in this order.
var Hosts = []ft.HostID{"host-a", "host-b", "host-c", "host-d", "host-e"}

// World is a cluster on which a scenario is played. Only Ftctl is called concurrently.
type World interface {
	// Ftctl runs ftctl. Cancelling ctx has the effect of Ctrl-C.
	Ftctl(ctx context.Context, process Process, args []string) Result
	// Status returns what ftctl status would show on a host within a second, or the zero value if it would fail.
	Status(on ft.HostID) (overview.Status, error)
	// Act performs an action on a guest, as an operator would. An error means that the action was refused, which is normal in a
	// scenario.
	Act(on ft.HostID, uuid string, action Action, argument string) error
	// Cause applies an event to a host. An error means that the world itself is broken.
	Cause(on ft.HostID, event Event) error
	// Copies returns the copies of a guest on all hosts, including hosts that are powered off.
	Copies(uuid string) []Copy
	// Images returns the file names of a host's images.
	Images(on ft.HostID) []string
	// Accesses returns the guest's disk accesses since the last call, in order.
	Accesses(uuid string) []Access
	// NewestPoint returns the guest's newest restore point in the archive.
	NewestPoint(uuid string) Point
	// Damage returns any problem that the world itself has detected, such as a panic or a block that was read back with the
	// wrong content.
	Damage() error
}

// Process says where and by whom ftctl is run.
type Process struct {
	On   ft.HostID
	User string // User is empty for the player's own queries.
	// Killed is closed to kill the process, which then sends nothing more. It may be nil.
	Killed <-chan struct{}
}

// Result is the exit code and output of a command.
type Result struct {
	Code           int
	Stdout, Stderr string
}

// Action is something that is done to a guest on one host. Most are verbs of virsh.
type Action string

// These are the basic actions.
const (
	Create     Action = "create" // the argument is the guest's name; the image is NAME.qcow2
	Start      Action = "start"
	Shutdown   Action = "shutdown"
	Destroy    Action = "destroy"
	Save       Action = "managedsave"
	Suspend    Action = "suspend"
	Resume     Action = "resume"
	Autostart  Action = "autostart"
	Define     Action = "define"      // redefines the guest without ftagent's metadata
	Rename     Action = "domrename"   // the argument is the new name
	Undefine   Action = "undefine"    // destroys the guest first, and deletes its images
	Attach     Action = "attach"      // adds a second disk; the argument is the file name of a new image
	AttachLive Action = "attach-live" // like Attach, but leaves the persistent definition alone
	Detach     Action = "detach"      // removes the second disk
	Kill       Action = "kill"        // kills the QEMU process
)

// Event is something that happens to a host.
type Event string

// These are the basic events.
const (
	PowerOff       Event = "off"
	Halt           Event = "halt"      // an orderly shutdown
	SlowHalt       Event = "slow-halt" // an orderly shutdown that takes 16 minutes after the guests have stopped
	PowerOn        Event = "on"
	Cut            Event = "cut"
	Heal           Event = "heal"
	KillAgent      Event = "kill-agent"
	StartAgent     Event = "start-agent"
	RestartAgent   Event = "restart-agent"
	RestartLibvirt Event = "restart-libvirt"
	KillRelay      Event = "kill-relay" // the relay is restarted immediately
)

// Copy is a guest's domain on one host.
type Copy struct {
	Host    ft.HostID
	Active  bool // the domain has a QEMU process
	Marked  bool // the domain has ftagent's metadata
	Replica bool // the metadata says that the domain is a replica
	// MemoryMiB is the guest's memory. It is 0 in a world whose hosts are never short of memory.
	MemoryMiB int64
	// Complete is true if all images exist and, for a replica, the initial copy has finished.
	Complete bool
	// Versions maps the file name of each image to its version. It is nil if the world cannot inspect images.
	Versions map[string]uint64
}

// Point is the newest restore point of a guest.
type Point struct {
	Exists bool
	// Version is the version of the first disk in this restore point, and Previous is its version in the preceding restore
	// point. Both are 0 if the world cannot inspect images.
	Version, Previous uint64
}

// Access is a boot from a disk or a write to it. A version number identifies the contents of a disk, and later contents have a
// higher version.
type Access struct {
	Host  ft.HostID
	Image string // the image's file name
	Found uint64 // the disk's version before the access
	// Flushed is the version that the guest can rely on after this access. It is 0 if the guest has flushed nothing.
	Flushed uint64
	// RolledBack is true if this entry is not an access by the guest, but a rollback that has set all disks to the version
	// Flushed.
	RolledBack bool
}
