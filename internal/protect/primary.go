package protect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/qmp"
)

// Primary controls a QEMU that runs a guest, with or without a secondary.
type Primary struct{ QEMU QEMU }

// NewPrimary returns the Primary behind m.
func NewPrimary(m Monitor) *Primary { return &Primary{QEMU{m}} }

// StartResync starts to copy the disks to the secondary, and keeps the copies current from then on (mirroring). The old
// secondary continues to protect the pair. bandwidth is in bytes per second, for all disks together; 0: no limit.
func (p *Primary) StartResync(ctx context.Context, l Link, bandwidth int64) error {
	if l.Disks == 0 && l.TLS { // for the firmware's variables
		return p.QEMU.Credentials(ctx, l.ID("tls"), "client")
	}
	for n := range l.Disks {
		if err := p.ConnectDisk(ctx, l, n); err != nil {
			return err
		}
	}
	return p.StartMirrorJobs(ctx, l, bandwidth)
}

// StartMirrorJobs starts to copy all disks. A write in an I/O thread crashes QEMU 7.2 while a job begins: the bitmap in which the
// job notes it is not there yet.
func (p *Primary) StartMirrorJobs(ctx context.Context, l Link, bandwidth int64) error {
	limits, err := p.Limits(ctx, l, bandwidth)
	if err != nil {
		return err
	}
	return p.standing(ctx, func() error {
		for n := range l.EachDisk() {
			if err := p.StartMirrorJob(ctx, QuorumOf(n), l.Job(n), l.Node(n), limits[n]); err != nil {
				return err
			}
		}
		return nil
	})
}

// Limits divides a bandwidth among the disks that are copied, by their sizes: then they are complete at about the same
// time. The result is by the number of the disk; without a bandwidth it is empty.
func (p *Primary) Limits(ctx context.Context, l Link, bandwidth int64) (map[int]int64, error) {
	if bandwidth <= 0 {
		return nil, nil
	}
	all, err := p.QEMU.Devices(ctx)
	if err != nil {
		return nil, err
	}
	sizes, total := map[int]uint64{}, 0.0
	for n := range l.EachDisk() {
		sizes[n] = 1
		for _, d := range all {
			if d.Node == QuorumOf(n) {
				sizes[n] = max(d.Bytes, 1)
			}
		}
		total += float64(sizes[n])
	}
	limits := map[int]int64{}
	for n, bytes := range sizes {
		limits[n] = max(int64(float64(bandwidth)*(float64(bytes)/total)), 1) // 0 would be no limit
	}
	return limits, nil
}

// StartMirrorJob starts a job that copies a node and keeps the copy current from then on.
func (p *Primary) StartMirrorJob(ctx context.Context, node, id, target string, bandwidth int64) error {
	job := Args{
		"device": node, "job-id": id, "target": target, "sync": "full",
		"copy-mode": "write-blocking", "auto-dismiss": false, "on-target-error": "report",
	}
	if bandwidth > 0 {
		job["speed"] = bandwidth
	}
	return p.QEMU.Do(ctx, "blockdev-mirror", job)
}

// ConnectDisk connects to the copy of a disk on the other host.
func (p *Primary) ConnectDisk(ctx context.Context, l Link, disk int) error {
	if disk == 0 {
		if err := p.LoadCredentials(ctx, l); err != nil {
			return err
		}
	}
	return p.Connect(ctx, l, l.Node(disk), ExportOf(disk))
}

// LoadCredentials gives QEMU the certificates with which it connects to a link.
func (p *Primary) LoadCredentials(ctx context.Context, l Link) error {
	if !l.TLS {
		return nil
	}
	return p.QEMU.Credentials(ctx, l.ID("tls"), "client")
}

// Connect adds a node for an NBD export of the other host.
func (p *Primary) Connect(ctx context.Context, l Link, name, export string) error {
	node := Args{
		"driver": "nbd", "node-name": name, "export": OwnName(l.UUID, export), "detect-zeroes": "on",
		"server": Args{"type": "inet", "host": l.Address, "port": strconv.Itoa(l.Ports.NBD)},
	}
	if l.HoldWrites > 0 {
		node["reconnect-delay"] = int(l.HoldWrites.Seconds())
	}
	if l.TLS {
		node["tls-creds"] = l.ID("tls")
	}
	err := p.QEMU.Do(ctx, "blockdev-add", node)
	if no := new(qmp.Error); errors.As(err, &no) && strings.Contains(no.Desc, "export not available") {
		node["export"] = export // an older agent offers it
		err = p.QEMU.Do(ctx, "blockdev-add", node)
	}
	return err
}

// UsesOwnNames reports whether QEMU asks for the exports of a link by the guest's own names, also if a connection is opened again. It
// does not if an older agent, or an agent of an older one, has opened it.
func (p *Primary) UsesOwnNames(ctx context.Context, l Link) (bool, error) {
	var nodes []struct {
		Name string `json:"node-name"`
		File string `json:"file"`
	}
	err := p.QEMU.Monitor.QMP(ctx, "query-named-block-nodes", Args{"flat": true}, &nodes)
	for _, n := range nodes {
		if GenerationOf(n.Name, "nbd") == l.Generation && !strings.Contains(n.File, l.UUID) {
			return false, err
		}
	}
	return err == nil, err
}

// ResyncProgress returns how far the copy of the disks is, and whether all copies are current. It fails if one of the jobs did.
func (p *Primary) ResyncProgress(ctx context.Context, l Link) (copied ft.Progress, ready bool, err error) {
	jobs, err := p.Jobs(ctx)
	if err != nil {
		return ft.Progress{}, false, err
	}
	ready = true
	for n := range l.EachDisk() {
		j := jobs[l.Job(n)]
		switch {
		case j == nil:
			return ft.Progress{}, false, errors.New("the copy of the disk has ended: there is no such job")
		case j.Type == "backup" && j.Status == "concluded" && j.Error == "": // see resync.go
			j.Status = "ready"
		case j.Status == "concluded":
			return ft.Progress{}, false, fmt.Errorf("the copy of the disk has ended: %s", j.Error)
		}
		copied.DoneBytes += j.Current
		copied.TotalBytes += j.Total
		ready = ready && j.Status == "ready"
	}
	copied.RemainingBytes = copied.TotalBytes - min(copied.DoneBytes, copied.TotalBytes)
	return copied, ready, nil
}

type JobInfo struct {
	ID      string `json:"id"`
	Type    string `json:"type"`
	Status  string `json:"status"`
	Error   string `json:"error"`
	Current uint64 `json:"current-progress"`
	Total   uint64 `json:"total-progress"`
}

// Jobs returns QEMU's jobs by ID.
func (p *Primary) Jobs(ctx context.Context) (map[string]*JobInfo, error) {
	var all []*JobInfo
	if err := p.QEMU.Monitor.QMP(ctx, "query-jobs", nil, &all); err != nil {
		return nil, err
	}
	found := map[string]*JobInfo{}
	for _, j := range all {
		found[j.ID] = j
	}
	return found, nil
}

// AttachDisks adds the copies of the disks to the quorums. The guest is paused.
func (p *Primary) AttachDisks(ctx context.Context, l Link) error {
	return p.QEMU.InMain(ctx, func() error { return p.addCopies(ctx, l) })
}

func (p *Primary) addCopies(ctx context.Context, l Link) error {
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return err
	}
	if l.Since == 0 {
		if err := p.endMirrors(ctx, l); err != nil {
			return err
		}
	}
	for n := range l.EachDisk() {
		if err := p.QEMU.Do(ctx, "x-blockdev-change", Args{"parent": g.Replicas(n), "node": l.Node(n)}); err != nil {
			return err
		}
	}
	return nil
}

// endMirrors ends the copying of all disks, once the copies are current.
func (p *Primary) endMirrors(ctx context.Context, l Link) error {
	for n := range l.EachDisk() {
		if err := p.QEMU.Do(ctx, "block-job-cancel", Args{"device": l.Job(n), "force": false}); err != nil {
			return err
		}
	}
	failed := map[string]string{}
	err := Until(ctx, "end of the disks' copies", func(ctx context.Context) (ended bool, err error) {
		all, err := p.Jobs(ctx)
		ended = true
		for n := range l.EachDisk() {
			if j := all[l.Job(n)]; j != nil {
				failed[j.ID], ended = j.Error, ended && j.Status == "concluded"
			}
		}
		return ended, err
	})
	if err != nil {
		return err
	}
	for n := range l.EachDisk() {
		if err := p.QEMU.May(ctx, "job-dismiss", Args{"id": l.Job(n)}); err != nil {
			return err
		}
		if why := failed[l.Job(n)]; why != "" {
			return fmt.Errorf("the copy of the disk failed: %s", why)
		}
	}
	return nil
}

// CancelJob stops copying a disk, without waiting until the copy is current.
func (p *Primary) CancelJob(ctx context.Context, id string) error {
	cancel := func() error { return p.QEMU.May(ctx, "block-job-cancel", Args{"device": id, "force": true}) }
	if err := cancel(); err != nil {
		return err
	}
	err := Until(ctx, "end of the disk's copy", func(ctx context.Context) (bool, error) {
		all, err := p.Jobs(ctx)
		j := all[id]
		if j != nil && (j.Status == "ready" || j.Status == "running") { // QEMU refused the first cancel
			err = errors.Join(err, cancel())
		}
		return j == nil || j.Status == "concluded", err
	})
	if err != nil {
		return err
	}
	return p.QEMU.May(ctx, "job-dismiss", Args{"id": id})
}

// DropReplica removes a copy from a disk's quorum and closes it.
func (p *Primary) DropReplica(ctx context.Context, disk int, node string) error {
	if err := p.DropReplicas(ctx, disk, func(child string) bool { return child == node }); err != nil {
		return err
	}
	err := p.QEMU.Do(ctx, "blockdev-del", Args{"node-name": node})
	if no := new(qmp.Error); errors.As(err, &no) {
		if g, err := p.QEMU.Graph(ctx); err != nil || !g.Has(node) {
			return err
		}
	}
	return err
}

// DropReplicas removes copies from a disk's quorum.
func (p *Primary) DropReplicas(ctx context.Context, disk int, which func(node string) bool) error {
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return err
	}
	return p.standing(ctx, func() error { return p.QEMU.drop(ctx, g, g.Replicas(disk), which) })
}

// standing pauses the guest around an operation that would crash QEMU while the guest uses an I/O thread. Connections
// to silent hosts have been yanked before.
func (p *Primary) standing(ctx context.Context, do func() error) error {
	theirs, err := p.QEMU.HasThreads(ctx)
	if err != nil {
		return err
	}
	if !theirs {
		return do()
	}
	s, err := Ask(ctx, p.QEMU.Monitor)
	if err != nil {
		return err
	}
	if !s.Running {
		return p.QEMU.InMain(ctx, do)
	}
	if err := p.QEMU.Do(ctx, "stop", nil); err != nil {
		return err
	}
	return errors.Join(p.QEMU.InMain(ctx, do), p.QEMU.Continue(context.WithoutCancel(ctx)))
}

// YankConnections breaks the connections of these block nodes and chardevs and, with migration, that of a migration.
func (p *Primary) YankConnections(ctx context.Context, names []string, migration bool) error {
	all, err := p.Yankable(ctx)
	if err != nil {
		return err
	}
	ours := slices.DeleteFunc(all, func(i Args) bool {
		named := slices.ContainsFunc(names, func(n string) bool { return i["id"] == n || i["node-name"] == n })
		return !named && !(migration && i["type"] == "migration")
	})
	if len(ours) == 0 {
		return nil
	}
	if !migration { // one of them may be gone by now
		return p.QEMU.May(ctx, "yank", Args{"instances": ours})
	}
	return p.QEMU.Do(ctx, "yank", Args{"instances": ours})
}

// Yankable lists the connections that QEMU can yank.
func (p *Primary) Yankable(ctx context.Context) (all []Args, err error) {
	err = p.QEMU.Monitor.QMP(ctx, "query-yank", nil, &all)
	return all, err
}
