package inventory

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// DiskTimes calls report for every running guest, with the number of disk requests that the guest has made and their total
// duration. Busy guests are skipped, and so are guests with a medium on a file server. Guests are queried in random order, because
// ctx may expire before the last one.
func (c *Cache) DiskTimes(ctx context.Context, report func(uuid string, requests uint64, took time.Duration)) error {
	return c.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		running, err := daemon.Call(ctx, k, "list running guests", func(lv driver.Link) ([]libvirt.DomainStatsRecord, error) {
			return lv.ConnectGetAllDomainStats(nil, uint32(libvirt.DomainStatsState), uint32(libvirt.ConnectGetAllDomainsStatsRunning))
		})
		for _, i := range rand.Perm(len(running)) {
			s := listedDomain{dom: running[i].Dom}
			if !c.MayAskForStatistics(ctx, s.uuid()) {
				continue
			}
			records, statsErr := daemon.Call(ctx, k, "disk times of guest "+s.dom.Name, func(lv driver.Link) ([]libvirt.DomainStatsRecord, error) {
				return lv.ConnectGetAllDomainStats([]libvirt.Domain{s.dom}, uint32(libvirt.DomainStatsBlock), uint32(libvirt.ConnectGetAllDomainsStatsNowait))
			})
			if statsErr != nil {
				return statsErr
			}
			for _, r := range records {
				if requests, took := blockTimes(r.Params); requests > 0 {
					report(s.uuid(), requests, took)
				}
			}
		}
		return err
	})
}

// blockTimes adds up the reads, writes and flushes of all disks.
func blockTimes(ps driver.Params) (requests uint64, took time.Duration) {
	for i := range min(ps.Number(libvirt.DomainStatsBlockCount), uint64(len(ps))) {
		counter := func(suffix string) uint64 {
			return ps.Number(fmt.Sprintf("%s%d%s", libvirt.DomainStatsBlockPrefix, i, suffix))
		}
		requests += counter(libvirt.DomainStatsBlockSuffixRdReqs) + counter(libvirt.DomainStatsBlockSuffixWrReqs) + counter(libvirt.DomainStatsBlockSuffixFlReqs)
		took += time.Duration(counter(libvirt.DomainStatsBlockSuffixRdTimes) + counter(libvirt.DomainStatsBlockSuffixWrTimes) + counter(libvirt.DomainStatsBlockSuffixFlTimes))
	}
	return requests, took
}
