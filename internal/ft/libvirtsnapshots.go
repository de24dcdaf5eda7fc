package ft

import (
	"fmt"
	"strings"
)

// LibvirtSnapshots lists the libvirt snapshots and backup checkpoints of a guest on one host. They belong to the images on that
// host, so a replica does not have them and they do not move with the guest. They are unrelated to the restore points on an
// archive.
type LibvirtSnapshots struct {
	Snapshots   Listed `json:"snapshots,omitzero"`   // the snapshots, as in virsh snapshot-list, if there are any
	Checkpoints Listed `json:"checkpoints,omitzero"` // the checkpoints, as in virsh checkpoint-list, if there are any
	// Layered is true if there are snapshots and an image has a backing file, as after an external snapshot. Once such images are
	// stale, they cannot be compared with the guest's disks, so a new replica gets other images.
	Layered bool `json:"layered,omitempty"`
	// OldGuest is true if the images are those that the guest ran from until a failover.
	OldGuest bool `json:"old_guest,omitempty"`
}

// IsLayered is like the field Layered, but returns false if r is nil.
func (r *LibvirtSnapshots) IsLayered() bool { return r != nil && r.Layered }

// SnapshotsThatHoldIt returns the snapshots because of which a guest makes a planned move only with an operator's permission.
// Nothing holds a guest on a failing disk. p may be nil.
func (p *PairProtection) SnapshotsThatHoldIt() Listed {
	if p == nil || p.LibvirtSnapshots == nil || p.DiskFails {
		return Listed{}
	}
	return p.LibvirtSnapshots.Snapshots
}

// Listed is a truncated list of names, which keeps a report small.
type Listed struct {
	Count int      `json:"count"` // the total number of items
	Names []string `json:"names"` // the names of at most eight items
}

// listedMax is the maximum number of names in a Listed.
const listedMax = 8

// ListOf returns a Listed that counts all names and keeps the first few.
func ListOf(names ...string) Listed {
	if len(names) == 0 {
		return Listed{}
	}
	return Listed{Count: len(names), Names: names[:min(len(names), listedMax)]}
}

// String returns the names as `"a", "b" and 3 more`.
func (l Listed) String() string {
	quoted := make([]string, len(l.Names))
	for i, name := range l.Names {
		quoted[i] = fmt.Sprintf("%q", name)
	}
	text := strings.Join(quoted, ", ")
	if more := l.Count - len(l.Names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// NewLibvirtSnapshots returns the LibvirtSnapshots with the given names, or nil if there are neither snapshots nor checkpoints.
func NewLibvirtSnapshots(snapshots, checkpoints []string) *LibvirtSnapshots {
	if len(snapshots)+len(checkpoints) == 0 {
		return nil
	}
	return &LibvirtSnapshots{Snapshots: ListOf(snapshots...), Checkpoints: ListOf(checkpoints...)}
}

// LeftOn describes what the guest leaves behind on host when it moves, in one sentence for its snapshots and one for its
// checkpoints. It returns nil if r is nil.
func (r *LibvirtSnapshots) LeftOn(host HostID) (notes []string) {
	if r == nil {
		return nil
	}
	if r.Snapshots.Count > 0 {
		notes = append(notes, fmt.Sprintf("its snapshots (%v) stay on %s, so on another host the guest cannot be reverted to them", r.Snapshots, host))
	}
	if r.Checkpoints.Count > 0 {
		notes = append(notes, fmt.Sprintf("its backup checkpoints (%v) stay on %s, so on another host its next backup is a full backup", r.Checkpoints, host))
	}
	return notes
}

// BusyWith returns the refusal to switch over a guest for which libvirt is running a job, such as "a backup".
func BusyWith(pair, job string) *Refusal {
	return &Refusal{Code: RefusedBusy, Detail: fmt.Sprintf("%s is busy with %s; try again when the job has finished, or abort it with virsh domjobabort or blockjob --abort", pair, job)}
}
