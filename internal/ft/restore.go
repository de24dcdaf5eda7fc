package ft

// An archive is a backup server outside the cluster that keeps restore points of guests. A restore brings a guest in the
// cluster back to such a point, which is called a rollback if the guest still exists. If the whole cluster is lost, the archive
// can also boot a guest itself, as a recovery instance, whose writes a later restore returns to the cluster.

// RestoreProgress is a host's progress in restoring a guest from an archive.
type RestoreProgress struct {
	Guest  string        `json:"guest"`         // the guest's name in the cluster
	UUID   string        `json:"uuid"`          // the guest's UUID in the cluster
	Host   HostID        `json:"host"`          // the host on which the guest is restored
	New    bool          `json:"new,omitempty"` // the guest did not exist in the cluster
	Source RestoreSource `json:"source"`        // the state to which the guest is restored
	// The stage: `fetching` and then `ready`, during which the guest is untouched; then `stopping`, `saving` its current state,
	// `completing` the transfer, `committing`, which outdates its replicas, `writing` its disks, `starting`, and `done`.
	Stage     RestoreStage `json:"stage"`
	Request   string       `json:"request"`              // the ID of the last request that the host has accepted
	DoneBytes uint64       `json:"done_bytes,omitempty"` // the bytes compared or copied in this stage
	LeftBytes uint64       `json:"left_bytes,omitempty"` // the bytes known to remain in this stage
	SentBytes uint64       `json:"sent_bytes"`           // the bytes that the archive has sent
	// For a guest of a rehearsal, the result of its boot: `answered`, `ran` or `silent`, as for a test boot.
	Boot string `json:"boot,omitempty"`
	// UndoPoint is the restore point that holds the guest's state before the restore. Omitted if there is none.
	UndoPoint int      `json:"undo_point,omitempty"`
	NoUndo    string   `json:"no_undo,omitempty"`   // NoUndo is why the current state cannot be saved as a restore point. Omitted if it can.
	DownS     float64  `json:"down_s,omitempty"`    // seconds from the end of the guest's shutdown to its start
	Notes     []string `json:"notes,omitempty"`     // how the result differs from the source, one sentence per difference
	Error     string   `json:"error,omitempty"`     // why the last attempt failed, if it did
	Mixed     bool     `json:"mixed,omitempty"`     // the disks are partly written, so the guest cannot start
	Halted    bool     `json:"halted,omitempty"`    // the host makes no further attempt until the command is repeated
	StaysOff  bool     `json:"stays_off,omitempty"` // the guest is not started afterwards
	JointProgress
}

// IsFinishing reports whether the restore is in one of the stages from stopping the guest to starting it again.
func (r RestoreProgress) IsFinishing() bool {
	switch r.Stage {
	case "", RestoreFetching, RestoreReady, RestoreDone:
		return false
	default:
		return true
	}
}

// IsStuck reports whether the writing of the guest's disks keeps failing.
func (r RestoreProgress) IsStuck() bool { return r.Stage == RestoreWriting && r.Error != "" }

// RestoreSource identifies the state of a guest on an archive: either a restore point or a recovery instance.
type RestoreSource struct {
	Archive          string `json:"archive"`         // the archive's name
	UUID             string `json:"uuid"`            // the UUID of the guest to which the restore points belong
	Point            int    `json:"point,omitempty"` // the number of the restore point
	RecoveryInstance string `json:"twin,omitempty"`  // the name of a recovery instance on the archive, instead of a restore point
}

// RestoreStage is a step of a restore. The guest keeps its old state until RestoreWriting, and cannot be started during that
// stage.
type RestoreStage string

// The stages, in their order.
const (
	RestoreFetching   RestoreStage = "fetching"
	RestoreReady      RestoreStage = "ready"
	RestoreStopping   RestoreStage = "stopping"
	RestoreSaving     RestoreStage = "saving"
	RestoreCompleting RestoreStage = "completing"
	RestoreCommitting RestoreStage = "committing"
	RestoreWriting    RestoreStage = "writing"
	RestoreStarting   RestoreStage = "starting"
	RestoreDone       RestoreStage = "done"
)

// RecoveryInstance is a guest that was booted on an archive from a restore point, and whose writes have not been returned to
// the cluster.
type RecoveryInstance struct {
	Of        string `json:"of"`                  // the UUID of the original guest
	Name      string `json:"name"`                // the recovery instance's name on the archive
	Running   bool   `json:"running,omitempty"`   // the recovery instance has a process
	Connected bool   `json:"connected,omitempty"` // it has network interfaces, with the addresses of the original
	// The original guest has run in the cluster since the recovery instance was started, so the cluster continues to start it
	// and fail it over.
	Rivalled bool `json:"rivalled,omitempty"`
}

// Serves reports whether the recovery instance is standing in for the original guest: it is running and connected to the
// network.
func (t RecoveryInstance) Serves() bool { return t.Running && t.Connected }
