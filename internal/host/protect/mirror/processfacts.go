package mirror

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// The relay, which forwards a guest's writes, knows which of them a replica has received, but not whether they also succeeded
// on the guest's own disk. Only QEMU knows that, and only while it runs. So the probe (probe.go) collects these facts for each
// process. Without them, the agent cannot rely on both sides being equal: it neither resets the bitmaps of changes (rotate.go)
// nor writes a shutdown record (guestrecord.go).

// processFacts is what the probe has observed about one QEMU process of a guest.
type processFacts struct {
	// process is the relay's identifier of the process. It is 0 if there are no facts.
	process int
	failed  bool // failed means that a request to the guest's own disks, or a mirror job, has failed at some time.
	// layouts has the files of each disk at the last check. It is nil if not all disks used the relay, or if they may have
	// changed.
	layouts         map[string]datapath.Layout
	graph           qmp.Graph              // graph is the block graph from which layouts was read.
	diskBytes       map[string]uint64      // diskBytes has the relay's disks and their sizes at that time.
	fileStats       map[string]ft.FileStat // fileStats has the stats of those files at that check, as far as the agent can see them.
	checkedAt       time.Time              // checkedAt is the time of that check. Zero means that another check is due.
	queriedRevision worker.Revision        // queriedRevision is the guest's revision, which changes with each event, when QEMU was last queried.
	watchedUntil    time.Time              // watchedUntil is the time up to which no event from QEMU was missed.
}

// factsCheckInterval is how often the file stats are taken, and how often the layouts of a changed guest are read. A stale
// layout is safe, because it matches no later process, unless an operator has undone the change by hand: see docs/limits.md.
const factsCheckInterval = 5 * time.Second

// fileStatsTimeout is how long a hanging mount may delay the probe.
const fileStatsTimeout = 250 * time.Millisecond

// processTable gives access to the processFacts of each guest.
type processTable struct {
	workers         *worker.Pool
	shutdownRecords *shutdownrecord.Store // shutdownRecords is nil if this host keeps none.
}

func (p *processTable) of(uuid string) processFacts {
	return memoryOf(p.workers, uuid).process.Get()
}

// change modifies a guest's facts. The change is discarded if the facts belong to no process afterwards.
func (p *processTable) change(uuid string, change func(*processFacts)) {
	memoryOf(p.workers, uuid).process.Change(func(facts *processFacts) {
		change(facts)
		if facts.process == 0 {
			*facts = processFacts{}
		}
	})
}

func (p *processTable) forget(uuid string) {
	p.change(uuid, func(facts *processFacts) { *facts = processFacts{} })
}

func (p *processTable) recordFailure(uuid string) {
	p.change(uuid, func(facts *processFacts) { facts.failed = true })
}

// opened schedules a new check, because events may have been missed before the probe's new session.
func (p *processTable) opened(uuid string) {
	p.change(uuid, func(facts *processFacts) { facts.checkedAt = time.Time{} })
}

func (p *processTable) event(uuid string, e qmp.Event) {
	switch e.Event {
	case qmp.EventQuorumBad:
		p.recordFailure(uuid)
	case qmp.EventDeviceDeleted:
		p.forgetLayouts(uuid)
	}
}

// forgetLayouts has the layouts read again, because a disk was detached or has grown. A shutdown record with the old ones would
// not match at the next start, which would outdate the replicas.
func (p *processTable) forgetLayouts(uuid string) {
	p.change(uuid, func(facts *processFacts) {
		facts.layouts = nil
		facts.checkedAt = time.Time{}
	})
}

// poll refreshes a guest's facts. It is called whenever the guest's QEMU has answered the probe. g is the relay's record of the
// guest, or nil.
func (p *processTable) poll(ctx context.Context, q protect.QEMU, g *relay.Guest, method ft.Method) {
	if g == nil || g.UUID == "" {
		return
	}
	facts := p.of(g.UUID)
	now := clock.Now(ctx)
	if facts.process != g.Process {
		facts = processFacts{process: g.Process}
	}
	if now.Sub(facts.checkedAt) >= p.workers.PollInterval(factsCheckInterval) || facts.layouts == nil && newestRequired(*g) > 0 {
		queryCtx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
		defer cancel()
		revision := p.workers.Revision(now, g.UUID)
		eventsReport := method == ft.MethodQuorum && facts.layouts != nil // A quorum sends an event for each failed request, but a mirror job does not.
		if !eventsReport || !revision.CoveredBy(facts.queriedRevision) {
			facts.queriedRevision = revision
			if facts.queryQEMU(queryCtx, q, *g) != nil { // The process may be exiting.
				return
			}
		}
		facts.checkedAt = now
		facts.fileStats = p.fileStatsOf(queryCtx, facts)
	}
	facts.watchedUntil = now
	p.change(g.UUID, func(stored *processFacts) { *stored = facts })
}

// queryQEMU refreshes the facts that only QEMU knows.
func (p *processFacts) queryQEMU(ctx context.Context, q protect.QEMU, g relay.Guest) error {
	failed, err := datapath.HasFailed(ctx, q)
	p.failed = p.failed || failed
	if err != nil {
		return err
	}
	graph, err := q.Graph(ctx)
	if err != nil {
		return err
	}
	// With the same graph and sizes, a layout can only have gained or lost a checkpoint. If a new one is missed, the disks are compared
	// after the next start.
	if p.layouts != nil && graph.Equal(p.graph) && maps.Equal(g.Disks, p.diskBytes) {
		ctx = qmp.Periodic(ctx)
	}
	layouts, err := datapath.RelayedLayoutsIn(ctx, q, graph, slices.Sorted(maps.Keys(g.Disks)))
	if qmp.IsWithheld(err) { // The last layouts stay, so that the guest keeps its replicas if it is restarted.
		return nil
	}
	p.layouts = layouts
	p.graph, p.diskBytes = graph.Graph, g.Disks
	return err
}

// fileStatsOf returns the stats of the files of a process's disks. It omits block devices, which have no useful inode or
// modification time. A path keeps its earlier stat if it is missing now or names another file, because after mv QEMU still
// writes to the file that it has open.
func (p *processTable) fileStatsOf(ctx context.Context, facts processFacts) map[string]ft.FileStat {
	if p.shutdownRecords == nil {
		return nil
	}
	ctx, cancel := clock.WithTimeout(ctx, fileStatsTimeout)
	defer cancel()
	files := slices.DeleteFunc(filesIn(facts.layouts), func(file string) bool { return strings.HasPrefix(file, "/dev/") })
	fileStats := p.shutdownRecords.KnownFileStats(ctx, files)
	for _, file := range files {
		if earlier, known := facts.fileStats[file]; known && fileStats[file].Inode != earlier.Inode {
			fileStats[file] = earlier
		}
	}
	return fileStats
}

// filesIn returns all files of some disks.
func filesIn(layouts map[string]datapath.Layout) (files []string) {
	for _, disk := range slices.Sorted(maps.Keys(layouts)) {
		files = append(files, layouts[disk].Files...)
	}
	return files
}
