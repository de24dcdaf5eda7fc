package virt

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// ProcessMemory returns the memory that a guest's QEMU process currently occupies in ordinary pages and in huge pages.
func (c *Client) ProcessMemory(ctx context.Context, uuid string) (ordinary, huge ft.MiB, err error) {
	err = c.daemon.WithTaskConn(ctx, func(connection *daemon.Conn) error {
		dom, err := daemon.Lookup(ctx, connection, uuid)
		if err != nil {
			return err
		}
		// call runs the libvirt request, and uses the description in its errors. lv is libvirt's RPC client.
		records, err := daemon.Call(ctx, connection, "memory of guest "+dom.Name, func(lv driver.Link) ([]libvirt.DomainStatsRecord, error) {
			return lv.ConnectGetAllDomainStats([]libvirt.Domain{dom}, uint32(libvirt.DomainStatsBalloon), 0)
		})
		for _, r := range records {
			// libvirt reports the resident set size in KiB.
			ordinary = ft.MiB(driver.Params(r.Params).Number("balloon.rss") >> 10)
		}
		return err
	})
	return ordinary, ft.MiB(c.InHugePages()[uuid]), err
}
