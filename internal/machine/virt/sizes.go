package virt

import (
	"context"
	"slices"
	"time"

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
// those whose sizes have been expired for longest. The caller must hold Client.mu.
func takeDue(now time.Time, found []*cachedGuest, shouldMeasure func(*cachedGuest) bool) (due []int) {
	var again []int
	for i, f := range found {
		switch {
		case f == nil || !shouldMeasure(f) || len(f.dom.disks) == 0:
		case f.sizesQueriedAt.IsZero():
			due = append(due, i)
		case now.Sub(f.sizesQueriedAt) > sizesTTL:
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
func (c *Client) measure(ctx context.Context, all []listedDomain, found []*cachedGuest, shouldMeasure func(*cachedGuest) bool) {
	type job struct {
		listed listedDomain
		cached *cachedGuest
	}
	var due []job
	now := time.Now()
	c.mu.Lock()
	for _, i := range takeDue(now, found, shouldMeasure) {
		due = append(due, job{all[i], found[i]})
	}
	poolsDue := len(due) > 0 && (c.poolsReadAt.IsZero() || now.Sub(c.poolsReadAt) > sizesTTL)
	if poolsDue {
		c.poolsReadAt = now
	}
	c.mu.Unlock()
	if len(due) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sizesTimeout)
	defer cancel()
	err := c.withTaskConn(ctx, func(k *conn) error {
		_, err := pipeline(due, func(j job) (struct{}, error) {
			return struct{}{}, c.measureGuest(ctx, k, j.listed, j.cached)
		})
		return err
	})
	if err != nil {
		c.o.Log.Warn().Err(err).Msg("sizes of disks are not known for some guests")
	}
	if poolsDue {
		if _, err := c.readPools(ctx); err != nil {
			c.o.Log.Warn().Err(err).Msg("storage pools are not known")
		}
	}
	c.mu.Lock()
	storage := c.pools
	c.mu.Unlock()
	for _, j := range due {
		for _, d := range j.cached.dom.disks {
			if !storage.isSharedDisk(d) {
				c.onClusterFS(ctx, storage.fileOf(d)) // This fills the cache of wasOnClusterFS.
			}
		}
	}
}

// measureGuest updates the disk sizes of one guest.
func (c *Client) measureGuest(ctx context.Context, k *conn, s listedDomain, f *cachedGuest) error {
	if s.active() {
		if media := c.remoteMedia(ctx, f); len(media) > 0 && c.measureWithoutQEMU(ctx, f, media) {
			return nil
		}
	}
	records, err := call(ctx, k, "disk sizes of guest "+s.dom.Name, func(lv link) ([]libvirt.DomainStatsRecord, error) {
		return lv.ConnectGetAllDomainStats([]libvirt.Domain{s.dom}, uint32(libvirt.DomainStatsBlock), uint32(libvirt.ConnectGetAllDomainsStatsNowait|libvirt.ConnectGetAllDomainsStatsBacking))
	})
	if err != nil || len(records) != 1 {
		return err // Without a record, the guest has disappeared.
	}
	sizes := blockSizes(records[0].Params, f.dom.disks, s.active())
	c.mu.Lock()
	pools := c.pools
	c.mu.Unlock()
	for _, d := range f.dom.disks {
		if measured, ok := sizes[d.target]; ok && measured.data == measured.size && !pools.isSharedDisk(d) {
			sizes[d.target] = diskSize{measured.size, c.allocatedIfReportedFull(ctx, pools.fileOf(d), measured.size)}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for target, old := range f.sizes {
		if _, ok := sizes[target]; !ok {
			sizes[target] = old
		}
	}
	f.sizes = sizes
	if !f.hasAllSizes() {
		// Backdate the attempt, so that the sizes expire after sizesRetryDelay.
		f.sizesQueriedAt = time.Now().Add(sizesRetryDelay - sizesTTL)
	}
	return nil
}

// hasAllSizes reports whether the sizes of all disks are known.
func (f *cachedGuest) hasAllSizes() bool {
	for _, d := range f.dom.disks {
		if _, ok := f.sizes[d.target]; !ok && !d.network {
			return false
		}
	}
	return true
}
