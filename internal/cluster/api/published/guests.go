package published

import (
	"time"

	"ftagent/internal/ft/wire"
)

// GuestRequest selects a guest.
type GuestRequest struct {
	Guest string `path:"guest" doc:"The guest's name in libvirt, or its UUID."`
}

// GuestChange is a request that changes a guest. B is its body, or an empty struct if it has none.
type GuestChange[B any] struct {
	GuestRequest
	ChangeOptions
	Body B
}

// GuestList has all guests.
type GuestList struct {
	Guests []Guest `json:"guests" doc:"The guests, sorted by name."`
}

// Guest is a virtual machine on one of the cluster's hosts, whether it is protected or not.
type Guest struct {
	Name           string    `json:"name" doc:"The guest's name in libvirt."`
	UUID           string    `json:"uuid,omitempty" doc:"The guest's UUID in libvirt."`
	State          string    `json:"state" doc:"running, paused, off (on purpose), down (it should be running) or unknown. Newer versions may add values."`
	Host           string    `json:"host,omitempty" doc:"The host on which the guest runs, or was last seen."`
	Protection     string    `json:"protection" doc:"none, syncing, protected, degraded, suspended, standby-only, or inactive for a guest that is paused or off. Newer versions may add values."`
	Kind           string    `json:"kind,omitempty" doc:"mirror, colo, replicated or group. Omitted if the guest has no protection."`
	Replicas       []Replica `json:"replicas" doc:"The guest's replicas."`
	ReplicasWanted int       `json:"replicas_wanted" doc:"How many replicas the guest should have."`
	SyncPercent    *int      `json:"sync_percent,omitempty" doc:"The progress of the replica that is being created."`
	Priority       int       `json:"priority" doc:"Guests with a higher priority start first after a failure."`
	StartAfter     []string  `json:"start_after" doc:"The guests that start before this one."`
	AllowedHosts   []string  `json:"allowed_hosts" doc:"The hosts and labels to which the guest and its replicas are restricted. An empty list allows all hosts."`
	PreferredHost  string    `json:"preferred_host,omitempty" doc:"The host on which the guest should normally run."`
	NoClients      bool      `json:"no_clients,omitempty" doc:"Whether the guest's protection states that no client needs its address."`
	Problem        string    `json:"problem,omitempty" doc:"Why the guest is not running, or what is wrong with its protection, in a sentence."`
	ReasonCodes    []string  `json:"reason_codes,omitempty" doc:"The codes of the reasons for the problem, followed by those that say what happens next. Newer versions may add values."`
}

// Replica is a copy of a guest on another host.
type Replica struct {
	Host   string `json:"host" doc:"The replica's host."`
	InSync bool   `json:"in_sync" doc:"True if the replica has the guest's current data, and could take over."`
}

// Protection is the desired protection of a guest.
type Protection struct {
	Kind          string    `json:"kind,omitempty" enum:"mirror colo" doc:"The kind of protection, which cannot be changed later. The default is the setting protect.kind, or mirror for several replicas."`
	Replicas      *int      `json:"replicas,omitempty" min:"1" max:"3" doc:"The number of replicas. The default is the setting protect.replicas."`
	Priority      *int      `json:"priority,omitempty" min:"-1000" max:"1000" doc:"Guests with a higher priority start first after a failure."`
	StartAfter    *[]string `json:"start_after,omitempty" doc:"The protected guests that start before this one. An empty list removes them."`
	AllowedHosts  *[]string `json:"allowed_hosts,omitempty" doc:"Host names, and labels such as rack=r1, to which the guest and its replicas are restricted. An empty list allows all hosts."`
	PreferredHost *string   `json:"preferred_host,omitempty" doc:"The host on which the guest should normally run. An empty string selects its current host."`
	NoClients     *bool     `json:"no_clients,omitempty" doc:"Whether no client needs the guest's address. Otherwise a guest on a NAT or routed network is degraded until it has an address hook."`
}

// Start says how a guest is started.
type Start struct {
	Overcommit bool `json:"overcommit,omitempty" doc:"Start the guest even if that takes its host beyond the memory limit. A host that runs out of memory kills guests."`
}

// Stop says how a guest is stopped.
type Stop struct {
	Force bool `json:"force,omitempty" doc:"Power the guest off without a shutdown. It loses the data that it has not written to its disks."`
}

// Switchover names the destination of a guest. It is required, because a repeated request would otherwise move the guest back.
type Switchover struct {
	To             string `json:"to" doc:"A host, or a fault domain such as rack=r2. The host becomes the guest's preferred host."`
	LeaveSnapshots bool   `json:"leave_snapshots,omitempty" doc:"Move the guest even if it has libvirt snapshots, which stay behind. Otherwise such a move is refused."`
}

// Failover names the host that a guest has to leave. It is required, so that a repeated request cannot cause a second failover.
type Failover struct {
	From     string `json:"from" doc:"The lost host of the guest."`
	Force    bool   `json:"force,omitempty" doc:"Confirm that the host is powered off, like ftctl failover --force. This requires the role admin."`
	Outdated bool   `json:"outdated,omitempty" doc:"Use an outdated replica if none is in sync. Writes are lost."`
}

// Failback says how a guest returns to its preferred host.
type Failback struct {
	Overwrite      bool `json:"overwrite,omitempty" doc:"Overwrite the guest's stale copy on that host even if it is not known to be safe to delete. A copy that may hold unique writes is never overwritten."`
	LeaveSnapshots bool `json:"leave_snapshots,omitempty" doc:"Move the guest even if it has libvirt snapshots, which stay behind. Otherwise such a move is refused."`
}

// Resize has the new size of a disk. The size is absolute, so that a repeated request cannot grow the disk twice.
type Resize struct {
	Disk       string `json:"disk" doc:"The disk's target device, such as vda."`
	SizeMiB    int64  `json:"size_mib" min:"1" max:"1073741824" doc:"The new size in MiB. A disk is never shrunk."`
	Overcommit bool   `json:"overcommit,omitempty" doc:"Let a thin disk grow by more than a host's free space."`
}

// StaleCopyList has all stale copies.
type StaleCopyList struct {
	StaleCopies []StaleCopy `json:"stale_copies" doc:"The stale copies."`
}

// StaleCopy is an old replica, or the copy that remains on a guest's former host after a failover.
type StaleCopy struct {
	Guest  string `json:"guest" doc:"The copy's name in libvirt, which another guest may have now."`
	UUID   string `json:"uuid" doc:"The UUID of the guest."`
	Host   string `json:"host" doc:"The host that has the copy."`
	Safe   bool   `json:"safe" doc:"True if the copy is known to hold no snapshot, and no acknowledged write that the guest is missing."`
	Unique bool   `json:"unique" doc:"True if the copy may hold writes that no other copy has."`
	Reason string `json:"reason" doc:"Why the copy is kept, or when it will be removed, in a sentence."`
}

// Discard selects a stale copy of a guest.
type Discard struct {
	Host  string `json:"host" doc:"The host that has the copy."`
	Force bool   `json:"force,omitempty" doc:"Delete the copy even if it is not known to be safe. Writes that only this copy has are lost."`
}

// RestorePointsRequest selects the restore points of a guest.
type RestorePointsRequest struct {
	GuestRequest
	Archive string `query:"archive" doc:"Ask only this archive (backup server). By default, all archives must answer."`
}

// RestorePointList has the restore points of a guest.
type RestorePointList struct {
	RestorePoints []RestorePoint `json:"restore_points" doc:"The restore points, by archive and then oldest first."`
}

// RestorePoint is a backup of a guest on an archive.
type RestorePoint struct {
	Archive string    `json:"archive" doc:"The archive (backup server) that stores the restore point."`
	Number  int       `json:"number" doc:"The restore point's number on that archive."`
	Taken   time.Time `json:"taken" doc:"When it was taken, by the archive's clock."`
	Bytes   int64     `json:"bytes" doc:"The space that it uses in addition to earlier restore points."`
	Frozen  bool      `json:"frozen" doc:"True if the guest's file systems were frozen. Otherwise it is crash-consistent."`
	KeepS   int64     `json:"keep_s,omitempty" doc:"The minimum retention in seconds, if it was taken on request."`
	Reason  string    `json:"reason,omitempty" doc:"Why it was requested."`
	Damaged string    `json:"damaged,omitempty" doc:"Why it cannot be restored. Omitted if it can."`
}

// NewRestorePoint asks each archive of a guest for a restore point.
type NewRestorePoint struct {
	RequestID string `json:"request_id" doc:"Any text that identifies the request. Repeating the request returns the same task, unless that task has failed."`
	KeepS     *int64 `json:"keep_s,omitempty" min:"3600" doc:"Keep the restore point for at least this many seconds. The default is seven days."`
	Freeze    bool   `json:"freeze,omitempty" doc:"Have the guest agent freeze the file systems. The task fails if the restore point is only crash-consistent."`
}

// Restore selects the restore point to which a guest is rolled back.
type Restore struct {
	RequestID  string   `json:"request_id" doc:"Any text that identifies the request. Repeating the request returns the same result, unless its task has failed before it could change the guest."`
	Point      int      `json:"point" min:"1" doc:"The number of the restore point."`
	Archive    string   `json:"archive,omitempty" doc:"The archive that stores the restore point. It is required if several archives may read the guest."`
	ShutdownS  *int64   `json:"shutdown_s,omitempty" min:"0" max:"86400" doc:"Power the guest off if it has not shut down after this many seconds. The default is 120."`
	With       []string `json:"with,omitempty" doc:"The names or UUIDs of further guests to roll back to the same instant. All are stopped before any is changed."`
	NoStart    bool     `json:"no_start,omitempty" doc:"Leave the guests shut off, even if the rollback fails."`
	NoUndo     bool     `json:"no_undo,omitempty" doc:"Accept the loss of the guest's current state if it cannot be saved as a restore point."`
	Overcommit bool     `json:"overcommit,omitempty" doc:"Assume that overwriting the guest's data takes no new space in a thin pool or a copy-on-write file system."`
}

// RestorePointOf converts a restore point of an archive.
func RestorePointOf(archive string, p wire.PointSummary) RestorePoint {
	return RestorePoint{
		Archive: archive, Number: p.Number, Taken: p.Taken, Bytes: int64(p.Bytes), Frozen: p.Frozen, KeepS: p.KeepS, Reason: p.Reason, Damaged: p.Damaged,
	}
}
