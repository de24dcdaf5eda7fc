package inventory

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// sizesTimeout limits how long Guests waits for disk sizes and pools. A hanging QEMU or storage daemon delays the guest list by
// this much, once a minute.
const sizesTimeout = 2 * time.Second

// sizesRetryDelay is the delay before a guest is queried again if it was too busy to report all disk sizes, as during an incoming
// migration.
const sizesRetryDelay = 5 * time.Second

// remeasuredMax limits how many guests are measured again in one guest list. Hundreds would not fit into sizesTimeout, and the
// last ones would never be measured.
const remeasuredMax = 32

// takeDue returns the indexes of the guests to measure now, and records the attempt. It selects all new or changed guests, and
// those whose sizes have been expired for longest. The caller must hold Cache.mu.
func takeDue(now time.Time, found []*Entry, shouldMeasure func(*Entry) bool) (due []int) {
	var again []int
	for i, f := range found {
		switch {
		case f == nil || !shouldMeasure(f) || len(f.Summary.Disks) == 0:
		case f.sizesQueriedAt.IsZero():
			due = append(due, i)
		case now.Sub(f.sizesQueriedAt) > SizesTTL:
			again = append(again, i)
		}
	}
	slices.SortStableFunc(again, func(a, b int) int { return found[a].sizesQueriedAt.Compare(found[b].sizesQueriedAt) })
	due = append(due, again[:min(len(again), remeasuredMax)]...)
	for _, i := range due {
		found[i].sizesQueriedAt = now
	}
	return due
}

// measure refreshes the expired disk sizes, pools and file system types (virConnectGetAllDomainStats with
// VIR_DOMAIN_STATS_BLOCK and NOWAIT). It uses a task connection, because libvirt asks each QEMU. Values that cannot be queried
// keep their old value.
func (c *Cache) measure(ctx context.Context, all []listedDomain, found []*Entry, shouldMeasure func(*Entry) bool) {
	type job struct {
		listed listedDomain
		cached *Entry
	}
	var due []job
	now := time.Now()
	c.mu.Lock()
	for _, i := range takeDue(now, found, shouldMeasure) {
		due = append(due, job{all[i], found[i]})
	}
	c.mu.Unlock()
	if len(due) == 0 {
		return
	}
	poolsDue := c.store.TakePoolsDue(now)
	ctx, cancel := context.WithTimeout(ctx, sizesTimeout)
	defer cancel()
	err := c.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		_, err := pipeline(due, func(j job) (struct{}, error) {
			return struct{}{}, c.measureGuest(ctx, k, j.listed, j.cached)
		})
		return err
	})
	if err != nil {
		c.log.Warn().Err(err).Msg("sizes of disks are not known for some guests")
	}
	if poolsDue {
		if _, err := c.store.ReadPools(ctx); err != nil {
			c.log.Warn().Err(err).Msg("storage pools are not known")
		}
	}
	storage := c.store.Layout()
	for _, j := range due {
		for _, d := range j.cached.Summary.Disks {
			if !storage.IsSharedDisk(d) {
				c.files.OnClusterFS(ctx, storage.FileOf(d)) // This fills the cache of WasOnClusterFS.
			}
		}
	}
}

// measureGuest updates the disk sizes of one guest.
func (c *Cache) measureGuest(ctx context.Context, k *daemon.Conn, s listedDomain, f *Entry) error {
	if s.active() {
		if media := c.remoteMedia(ctx, f); len(media) > 0 && c.measureWithoutQEMU(ctx, f, media) {
			return nil
		}
	}
	records, err := daemon.Call(ctx, k, "disk sizes of guest "+s.dom.Name, func(lv driver.Link) ([]libvirt.DomainStatsRecord, error) {
		return lv.ConnectGetAllDomainStats([]libvirt.Domain{s.dom}, uint32(libvirt.DomainStatsBlock), uint32(libvirt.ConnectGetAllDomainsStatsNowait|libvirt.ConnectGetAllDomainsStatsBacking))
	})
	if err != nil || len(records) != 1 {
		return err // Without a record, the guest has disappeared.
	}
	sizes := blockSizes(records[0].Params, f.Summary.Disks, s.active())
	pools := c.store.Layout()
	for _, d := range f.Summary.Disks {
		if measured, ok := sizes[d.Target]; ok && measured.Data == measured.Size && !pools.IsSharedDisk(d) {
			sizes[d.Target] = DiskSize{measured.Size, c.files.AllocatedIfReportedFull(ctx, pools.FileOf(d), measured.Size)}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for target, old := range f.Sizes {
		if _, ok := sizes[target]; !ok {
			sizes[target] = old
		}
	}
	f.Sizes = sizes
	if !f.hasAllSizes() {
		// Backdate the attempt, so that the sizes expire after sizesRetryDelay.
		f.sizesQueriedAt = time.Now().Add(sizesRetryDelay - SizesTTL)
	}
	return nil
}

// hasAllSizes reports whether the sizes of all disks are known.
func (f *Entry) hasAllSizes() bool {
	for _, d := range f.Summary.Disks {
		if _, ok := f.Sizes[d.Target]; !ok && !d.Network {
			return false
		}
	}
	return true
}
