package protect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/qmp"
)

// Primary controls a QEMU that runs a guest, with or without a secondary.
type Primary struct{ q qemu }

// NewPrimary returns the Primary behind m.
func NewPrimary(m Monitor) *Primary { return &Primary{qemu{m}} }

// Mirror starts to copy the disks to the secondary, and keeps the copies current from then on (mirroring). The old
// secondary continues to protect the pair. bandwidth is in bytes per second, for all disks together; 0: no limit.
func (p *Primary) Mirror(ctx context.Context, l Link, bandwidth int64) error {
	if l.Disks == 0 && l.TLS { // for the firmware's variables
		return p.q.credentials(ctx, l.id("tls"), "client")
	}
	for n := range l.Disks {
		if err := p.open(ctx, l, n); err != nil {
			return err
		}
	}
	return p.keepDisks(ctx, l, bandwidth)
}

// keepDisks starts to copy all disks. A write in an I/O thread crashes QEMU 7.2 while a job begins: the bitmap in which the
// job notes it is not there yet.
func (p *Primary) keepDisks(ctx context.Context, l Link, bandwidth int64) error {
	limits, err := p.limits(ctx, l, bandwidth)
	if err != nil {
		return err
	}
	return p.standing(ctx, func() error {
		for n := range l.each() {
			if err := p.keep(ctx, quorumOf(n), l.job(n), l.node(n), limits[n]); err != nil {
				return err
			}
		}
		return nil
	})
}

// limits divides a bandwidth among the disks that are copied, by their sizes: then they are complete at about the same
// time. The result is by the number of the disk; without a bandwidth it is empty.
func (p *Primary) limits(ctx context.Context, l Link, bandwidth int64) (map[int]int64, error) {
	if bandwidth <= 0 {
		return nil, nil
	}
	all, err := p.q.devices(ctx)
	if err != nil {
		return nil, err
	}
	sizes, total := map[int]uint64{}, 0.0
	for n := range l.each() {
		sizes[n] = 1
		for _, d := range all {
			if d.node == quorumOf(n) {
				sizes[n] = max(d.bytes, 1)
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

// keep starts a job that copies a node and keeps the copy current from then on.
func (p *Primary) keep(ctx context.Context, node, id, target string, bandwidth int64) error {
	job := args{
		"device": node, "job-id": id, "target": target, "sync": "full",
		"copy-mode": "write-blocking", "auto-dismiss": false, "on-target-error": "report",
	}
	if bandwidth > 0 {
		job["speed"] = bandwidth
	}
	return p.q.do(ctx, "blockdev-mirror", job)
}

// open connects to the copy of a disk on the other host.
func (p *Primary) open(ctx context.Context, l Link, disk int) error {
	if disk == 0 {
		if err := p.identify(ctx, l); err != nil {
			return err
		}
	}
	return p.connect(ctx, l, l.node(disk), exportOf(disk))
}

// identify gives QEMU the certificates with which it connects to a link.
func (p *Primary) identify(ctx context.Context, l Link) error {
	if !l.TLS {
		return nil
	}
	return p.q.credentials(ctx, l.id("tls"), "client")
}

// connect adds a node for an NBD export of the other host.
func (p *Primary) connect(ctx context.Context, l Link, name, export string) error {
	node := args{
		"driver": "nbd", "node-name": name, "export": ownName(l.UUID, export), "detect-zeroes": "on",
		"server": args{"type": "inet", "host": l.Address, "port": strconv.Itoa(l.Ports.NBD)},
	}
	if l.HoldWrites > 0 {
		node["reconnect-delay"] = int(l.HoldWrites.Seconds())
	}
	if l.TLS {
		node["tls-creds"] = l.id("tls")
	}
	err := p.q.do(ctx, "blockdev-add", node)
	if no := new(qmp.Error); errors.As(err, &no) && strings.Contains(no.Desc, "export not available") {
		node["export"] = export // an older agent offers it
		err = p.q.do(ctx, "blockdev-add", node)
	}
	return err
}

// knows reports whether QEMU asks for the exports of a link by the guest's own names, also if a connection is opened again. It
// does not if an older agent, or an agent of an older one, has opened it.
func (p *Primary) knows(ctx context.Context, l Link) (bool, error) {
	var nodes []struct {
		Name string `json:"node-name"`
		File string `json:"file"`
	}
	err := p.q.m.QMP(ctx, "query-named-block-nodes", args{"flat": true}, &nodes)
	for _, n := range nodes {
		if generationOf(n.Name, "nbd") == l.Generation && !strings.Contains(n.File, l.UUID) {
			return false, err
		}
	}
	return err == nil, err
}

// Mirrored returns how far the copy of the disks is, and whether all copies are current. It fails if one of the jobs did.
func (p *Primary) Mirrored(ctx context.Context, l Link) (copied ft.Progress, ready bool, err error) {
	jobs, err := p.jobs(ctx)
	if err != nil {
		return ft.Progress{}, false, err
	}
	ready = true
	for n := range l.each() {
		j := jobs[l.job(n)]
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

type job struct {
	ID      string `json:"id"`
	Type    string `json:"type"`
	Status  string `json:"status"`
	Error   string `json:"error"`
	Current uint64 `json:"current-progress"`
	Total   uint64 `json:"total-progress"`
}

// jobs returns QEMU's jobs by ID.
func (p *Primary) jobs(ctx context.Context) (map[string]*job, error) {
	var all []*job
	if err := p.q.m.QMP(ctx, "query-jobs", nil, &all); err != nil {
		return nil, err
	}
	found := map[string]*job{}
	for _, j := range all {
		found[j.ID] = j
	}
	return found, nil
}

// Leave ends COLO with the secondary of a link, so that the primary runs alone. It also works if the
// secondary has died. If it hangs, call Yank first.
func (p *Primary) Leave(ctx context.Context, l Link) error {
	if err := p.bypass(ctx, l); err != nil {
		return err
	}
	if err := p.q.may(ctx, "x-colo-lost-heartbeat", nil); err != nil { // refused if COLO has ended by itself after a Yank
		return err
	}
	// QEMU reports "completed" before the migration thread has ended, and that thread resumes the guest when it ends.
	// If we paused the guest meanwhile to hand its disk over, its writes would be lost. Once the thread has been
	// joined, the migration can no longer be yanked (migrate_fd_cleanup).
	err := until(ctx, "end of COLO", func(ctx context.Context) (bool, error) {
		all, err := p.yankable(ctx)
		return !slices.ContainsFunc(all, func(i args) bool { return i["type"] == "migration" }), err
	})
	if err != nil {
		return err
	}
	s, err := Ask(ctx, p.q.m)
	if err == nil && s.Mode != "none" {
		err = fmt.Errorf("COLO has ended, but QEMU is %s", s.Mode)
	}
	return err
}

// HandOver replaces the old secondary's disks in the quorums with the new one's. The guest is paused for some
// milliseconds. old is nil if the primary runs alone. With stay, the guest stays paused: strict protection copies
// memory while it is.
func (p *Primary) HandOver(ctx context.Context, old *Link, l Link, stay bool) error {
	if !stay { // to keep the pause as short as possible
		if err := p.dropDisks(ctx, old, l.Disks); err != nil {
			return err
		}
	}
	if old == nil { // otherwise it was done for the old secondary
		if err := p.unmapRootComplex(ctx); err != nil {
			return err
		}
	}
	p = p.foreseeing(ctx)
	err := p.q.do(ctx, "stop", nil)
	if err != nil {
		return err
	}
	if stay {
		err = p.dropDisks(ctx, old, l.Disks)
	}
	if err == nil {
		err = p.putDisks(ctx, l)
	}
	if err == nil && stay {
		return nil
	}
	// Whatever went wrong, the guest must serve.
	return errors.Join(err, p.q.do(context.WithoutCancel(ctx), "cont", nil))
}

// unmapRootComplex pauses the guest for that. Every command takes some milliseconds on a busy host, so two short pauses
// are better than a long one.
func (p *Primary) unmapRootComplex(ctx context.Context) error {
	if err := p.q.do(ctx, "stop", nil); err != nil {
		return err
	}
	return errors.Join(p.q.mapRootComplex(ctx, false), p.q.do(context.WithoutCancel(ctx), "cont", nil))
}

// dropDisks removes an old secondary's disks from the quorums, if there is one.
func (p *Primary) dropDisks(ctx context.Context, old *Link, disks int) error {
	for n := 0; old != nil && n < disks; n++ {
		if err := p.dropCopy(ctx, n, old.node(n)); err != nil {
			return err
		}
	}
	return nil
}

// putDisks adds the copies of the disks to the quorums. The guest is paused.
func (p *Primary) putDisks(ctx context.Context, l Link) error {
	return p.q.inMain(ctx, func() error { return p.addCopies(ctx, l) })
}

func (p *Primary) addCopies(ctx context.Context, l Link) error {
	g, err := p.q.graph(ctx)
	if err != nil {
		return err
	}
	if l.Since == 0 {
		if err := p.endMirrors(ctx, l); err != nil {
			return err
		}
	}
	for n := range l.each() {
		if err := p.q.do(ctx, "x-blockdev-change", args{"parent": g.copies(n), "node": l.node(n)}); err != nil {
			return err
		}
	}
	return nil
}

// endMirrors ends the copying of all disks, once the copies are current.
func (p *Primary) endMirrors(ctx context.Context, l Link) error {
	for n := range l.each() {
		if err := p.q.do(ctx, "block-job-cancel", args{"device": l.job(n), "force": false}); err != nil {
			return err
		}
	}
	failed := map[string]string{}
	err := until(ctx, "end of the disks' copies", func(ctx context.Context) (ended bool, err error) {
		all, err := p.jobs(ctx)
		ended = true
		for n := range l.each() {
			if j := all[l.job(n)]; j != nil {
				failed[j.ID], ended = j.Error, ended && j.Status == "concluded"
			}
		}
		return ended, err
	})
	if err != nil {
		return err
	}
	for n := range l.each() {
		if err := p.q.may(ctx, "job-dismiss", args{"id": l.job(n)}); err != nil {
			return err
		}
		if why := failed[l.job(n)]; why != "" {
			return fmt.Errorf("the copy of the disk failed: %s", why)
		}
	}
	return nil
}

// endMirror stops copying a disk, without waiting until the copy is current.
func (p *Primary) endMirror(ctx context.Context, id string) error {
	cancel := func() error { return p.q.may(ctx, "block-job-cancel", args{"device": id, "force": true}) }
	if err := cancel(); err != nil {
		return err
	}
	err := until(ctx, "end of the disk's copy", func(ctx context.Context) (bool, error) {
		all, err := p.jobs(ctx)
		j := all[id]
		if j != nil && (j.Status == "ready" || j.Status == "running") { // QEMU refused the first cancel
			err = errors.Join(err, cancel())
		}
		return j == nil || j.Status == "concluded", err
	})
	if err != nil {
		return err
	}
	return p.q.may(ctx, "job-dismiss", args{"id": id})
}

// dropCopy removes a copy from a disk's quorum and closes it.
func (p *Primary) dropCopy(ctx context.Context, disk int, node string) error {
	if err := p.dropCopies(ctx, disk, func(child string) bool { return child == node }); err != nil {
		return err
	}
	err := p.q.do(ctx, "blockdev-del", args{"node-name": node})
	if no := new(qmp.Error); errors.As(err, &no) {
		if g, err := p.q.graph(ctx); err != nil || !g.has(node) {
			return err
		}
	}
	return err
}

// dropCopies removes copies from a disk's quorum.
func (p *Primary) dropCopies(ctx context.Context, disk int, which func(node string) bool) error {
	g, err := p.q.graph(ctx)
	if err != nil {
		return err
	}
	return p.standing(ctx, func() error { return p.q.drop(ctx, g, g.copies(disk), which) })
}

// standing pauses the guest around an operation that would crash QEMU while the guest uses an I/O thread. Connections
// to silent hosts have been yanked before.
func (p *Primary) standing(ctx context.Context, do func() error) error {
	theirs, err := p.q.hasThreads(ctx)
	if err != nil {
		return err
	}
	if !theirs {
		return do()
	}
	s, err := Ask(ctx, p.q.m)
	if err != nil {
		return err
	}
	if !s.Running {
		return p.q.inMain(ctx, do)
	}
	if err := p.q.do(ctx, "stop", nil); err != nil {
		return err
	}
	return errors.Join(p.q.inMain(ctx, do), p.q.resume(context.WithoutCancel(ctx)))
}

func bracketed(address string) string {
	if strings.Contains(address, ":") {
		return "[" + address + "]"
	}
	return address
}

// Protect lets packets through the comparison and requests a checkpoint. The pair is protected once that checkpoint is
// made. The caller sees this in the events (STOP and RESUME), or in the mode from Seeded and a little time.
func (p *Primary) Protect(ctx context.Context, l Link, checkpoint time.Duration) error {
	for _, f := range l.filters() {
		if err := p.q.do(ctx, "qom-set", args{"path": "/objects/" + f, "property": "status", "value": "on"}); err != nil {
			return err
		}
	}
	// Setting the delay in COLO requests a checkpoint at once (migration/colo.c).
	return p.q.do(ctx, "migrate-set-parameters", args{"x-checkpoint-delay": checkpoint.Milliseconds()})
}

// Forget removes the objects of a link (cleaning, and the rollback from mirroring). Its COLO must have ended, or never begun.
// Missing objects are not an error.
func (p *Primary) Forget(ctx context.Context, l Link) error {
	objects, chardevs := l.filters(), []string{}
	for n := range l.NICs {
		objects = append(objects, nth(l.id("comp"), n))
		for _, c := range []string{"mirror", "secin", "pri_c", "pri_s", "out_c", "out_s"} {
			chardevs = append(chardevs, nth(l.id(c), n))
		}
	}
	for _, o := range append(objects, l.id("iot")) {
		if err := p.q.may(ctx, "object-del", args{"id": o}); err != nil {
			return err
		}
	}
	for _, c := range chardevs {
		if err := p.q.may(ctx, "chardev-remove", args{"id": c}); err != nil {
			return err
		}
	}
	return nil
}

// Abandon gives up a new secondary that never protected: the old one has protected all the time, and continues to. The copy's connections
// are cut first, because otherwise its end, and each write of the guest, would wait for a silent host.
func (p *Primary) Abandon(ctx context.Context, l Link) error {
	return errors.Join(p.Cut(ctx, l), p.remove(ctx, l))
}

func (p *Primary) remove(ctx context.Context, l Link) error {
	errs := []error{p.endMirror(ctx, l.vars()), p.q.may(ctx, "blockdev-del", args{"node-name": l.vars()})}
	for n := range l.connections() {
		errs = append(errs, p.endMirror(ctx, l.job(n)), p.dropRound(ctx, l, n), p.q.may(ctx, "blockdev-del", args{"node-name": l.node(n)}))
	}
	if l.TLS {
		errs = append(errs, p.q.may(ctx, "object-del", args{"id": l.id("tls")}))
	}
	return errors.Join(append(errs, p.Forget(ctx, l))...)
}

// Yank breaks the connections to a secondary that hangs. Otherwise the primary would pause at the next checkpoint
// forever. Call Leave afterwards.
func (p *Primary) Yank(ctx context.Context, l Link) error { return p.yank(ctx, l, true) }

// Cut breaks the disk and packet connections to a secondary that is no longer wanted. It does not touch COLO, whether
// with this secondary or another.
func (p *Primary) Cut(ctx context.Context, l Link) error { return p.yank(ctx, l, false) }

func (p *Primary) yank(ctx context.Context, l Link, migration bool) error {
	all, err := p.yankable(ctx)
	if err != nil {
		return err
	}
	of := map[any]bool{l.vars(): true}
	for n := range l.NICs {
		of[nth(l.id("mirror"), n)], of[nth(l.id("secin"), n)] = true, true
	}
	for n := range l.connections() {
		of[l.node(n)] = true
	}
	ours := []args{}
	for _, i := range all {
		if migration && i["type"] == "migration" || of[i["id"]] || of[i["node-name"]] {
			ours = append(ours, i)
		}
	}
	if len(ours) == 0 {
		return nil
	}
	if !migration { // one of them may be gone by now
		return p.q.may(ctx, "yank", args{"instances": ours})
	}
	return p.q.do(ctx, "yank", args{"instances": ours})
}

// yankable lists the connections that QEMU can yank.
func (p *Primary) yankable(ctx context.Context) (all []args, err error) {
	err = p.q.m.QMP(ctx, "query-yank", nil, &all)
	return all, err
}
