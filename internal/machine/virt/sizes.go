package virt

import (
	"context"
	"slices"
	"time"

	"github.com/digitalocean/go-libvirt"
)

// sizesTimeout limits how long Guests waits for disk sizes and pools. If a QEMU or a storage daemon hangs, it delays a
// list by this much when it is asked, once a minute.
const sizesTimeout = 2 * time.Second

// sizesAgain is when a guest is asked again that did not report the sizes of all its disks because it was busy, such as
// an incoming migration.
const sizesAgain = 5 * time.Second

// remeasuredMax is how many guests one list measures again. Hundreds would not fit into sizesTimeout, and the last ones would never
// have their turn.
const remeasuredMax = 32

// takeDue returns the indexes of the guests to measure now, and notes the attempt: the new or changed ones, and those that have waited
// longest. It is called under mu.
func takeDue(now time.Time, found []*cached, sized func(*cached) bool) (due []int) {
	var again []int
	for i, f := range found {
		switch {
		case f == nil || !sized(f) || len(f.dom.disks) == 0:
		case f.sizedAt.IsZero():
			due = append(due, i)
		case now.Sub(f.sizedAt) > sizesFor:
			again = append(again, i)
		}
	}
	slices.SortStableFunc(again, func(a, b int) int { return found[a].sizedAt.Compare(found[b].sizedAt) })
	due = append(due, again[:min(len(again), remeasuredMax)]...)
	for _, i := range due {
		found[i].sizedAt = now
	}
	return due
}

// measure queries outdated disk sizes, pools and file systems (virConnectGetAllDomainStats with VIR_DOMAIN_STATS_BLOCK and NOWAIT, on
// a visit, because this asks each QEMU). Values that cannot be queried now stay as they were.
func (c *Client) measure(ctx context.Context, all []seen, found []*cached, sized func(*cached) bool) {
	type job struct {
		s seen
		f *cached
	}
	var due []job
	now := time.Now()
	c.mu.Lock()
	for _, i := range takeDue(now, found, sized) {
		due = append(due, job{all[i], found[i]})
	}
	pools := len(due) > 0 && (c.poolsAt.IsZero() || now.Sub(c.poolsAt) > sizesFor)
	if pools {
		c.poolsAt = now
	}
	c.mu.Unlock()
	if len(due) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sizesTimeout)
	defer cancel()
	err := c.visit(ctx, func(k *conn) error {
		_, err := pipeline(due, func(j job) (struct{}, error) {
			return struct{}{}, c.measureGuest(ctx, k, j.s, j.f)
		})
		return err
	})
	if err != nil {
		c.o.Log.Warn().Err(err).Msg("sizes of disks are not known for some guests")
	}
	if pools {
		if _, err := c.readPools(ctx); err != nil {
			c.o.Log.Warn().Err(err).Msg("storage pools are not known")
		}
	}
	c.mu.Lock()
	storage := c.pools
	c.mu.Unlock()
	for _, j := range due {
		for _, d := range j.f.dom.disks {
			if !storage.disk(d) {
				c.onClusterFS(ctx, storage.fileOf(d)) // for wasOnClusterFS
			}
		}
	}
}

func (c *Client) measureGuest(ctx context.Context, k *conn, s seen, f *cached) error {
	records, err := call(ctx, k, "disk sizes of guest "+s.dom.Name, func(lv link) ([]libvirt.DomainStatsRecord, error) {
		return lv.ConnectGetAllDomainStats([]libvirt.Domain{s.dom}, uint32(libvirt.DomainStatsBlock), uint32(libvirt.ConnectGetAllDomainsStatsNowait|libvirt.ConnectGetAllDomainsStatsBacking))
	})
	if err != nil || len(records) != 1 {
		return err // no records: the guest has gone
	}
	sizes := blockSizes(records[0].Params, f.dom.disks, s.active())
	c.mu.Lock()
	pools := c.pools
	c.mu.Unlock()
	for _, d := range f.dom.disks {
		if is, ok := sizes[d.target]; ok && is.data == is.size && !pools.disk(d) {
			sizes[d.target] = diskSize{is.size, c.allocated(ctx, pools.fileOf(d), is.size)}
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
	if !f.measured() {
		f.sizedAt = time.Now().Add(sizesAgain - sizesFor)
	}
	return nil
}

// measured reports whether the sizes of all disks are known.
func (f *cached) measured() bool {
	for _, d := range f.dom.disks {
		if _, ok := f.sizes[d.target]; !ok && !d.network {
			return false
		}
	}
	return true
}
