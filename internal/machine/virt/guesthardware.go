package virt

import (
	"cmp"
	"context"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/domainxml"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

const (
	// addressesTimeout limits the wait for each source of a guest's IP addresses, because a user is waiting for the result.
	addressesTimeout = time.Second
	// writesTimeout limits the wait for a guest's write counters, for the same reason.
	writesTimeout = time.Second
	// addressesMax limits the number of addresses per interface, because the guest controls how many it reports.
	addressesMax = 8
)

// GuestHardware describes a guest's CPUs, memory, disks and interfaces for display. Sizes and IP addresses that are unavailable
// are omitted.
func (c *Client) GuestHardware(ctx context.Context, uuid string) (wire.GuestHardware, error) {
	g, err := c.Guest(ctx, uuid)
	if err != nil {
		return wire.GuestHardware{}, err
	}
	cached, _ := c.Entry(g.UUID) // Without an entry, the XML is empty, which is an error below.
	pools := c.Layout()
	d, err := domainxml.Read(cached.XML)
	if err != nil {
		return wire.GuestHardware{}, err
	}
	h := wire.GuestHardware{CPUs: cached.Summary.CPU, MemoryMiB: cached.Summary.MemoryMiB, OpenScreen: slices.ContainsFunc(d.Devices.Graphics, isOpenScreen)}
	for _, k := range cached.Summary.Disks {
		h.Disks = append(h.Disks, wire.GuestDisk{Target: k.Target, Source: pools.FileOf(k), Bytes: cached.Sizes[k.Target].Size})
	}
	for _, nic := range d.Devices.Interfaces {
		if nic.MAC != nil {
			h.Interfaces = append(h.Interfaces, wire.GuestInterface{MAC: nic.MAC.Address, Network: connectedTo(nic.Source)})
		}
	}
	if g.State.HasProcess() {
		h.WrittenBytes = c.writtenBytes(ctx, uuid)
	}
	if g.State != ft.GuestRunning || len(h.Interfaces) == 0 {
		return h, nil
	}
	if cached.Summary.AgentConnected {
		addAddresses(h.Interfaces, c.addressesFromAgent(ctx, uuid))
	}
	addAddresses(h.Interfaces, c.leasedAddresses(ctx, uuid))
	table, _ := os.ReadFile("/proc/net/arp") // libvirt 9 cannot read the ARP table of a recent kernel.
	addAddresses(h.Interfaces, parseARP(string(table)))
	return h, nil
}

// writtenBytes returns how much a guest has written to its disks, or nil if libvirt does not say, as while the guest is busy.
// It also returns nil for a guest with a medium on a file server.
func (c *Client) writtenBytes(ctx context.Context, uuid string) *uint64 {
	if !c.MayAskForStatistics(ctx, uuid) {
		return nil
	}
	var records []libvirt.DomainStatsRecord
	err := c.daemon.OnGuest(ctx, uuid, "disk writes of guest", writesTimeout, func(lv driver.Link, dom libvirt.Domain) (err error) {
		records, err = lv.ConnectGetAllDomainStats([]libvirt.Domain{dom}, uint32(libvirt.DomainStatsBlock), uint32(libvirt.ConnectGetAllDomainsStatsNowait))
		return err
	})
	if err != nil || len(records) != 1 {
		return nil
	}
	return sumOfWrites(records[0].Params)
}

// sumOfWrites adds up the bytes written to all disks. It returns nil if no disk has this counter.
func sumOfWrites(ps driver.Params) *uint64 {
	var sum uint64
	found := false
	for _, p := range ps {
		if strings.HasPrefix(p.Field, libvirt.DomainStatsBlockPrefix) && strings.HasSuffix(p.Field, libvirt.DomainStatsBlockSuffixWrBytes) {
			sum += ps.Number(p.Field)
			found = true
		}
	}
	if !found {
		return nil
	}
	return &sum
}

// addressesFromAgent asks the guest agent for the guest's IP addresses, and returns them by MAC address. libvirt's own call for
// this would wait for the guest without a limit, and occupy a worker thread.
func (c *Client) addressesFromAgent(ctx context.Context, uuid string) map[string][]string {
	ctx, cancel := context.WithTimeout(ctx, addressesTimeout)
	defer cancel()
	var interfaces []struct {
		MAC       string `json:"hardware-address"`
		Addresses []struct {
			IP string `json:"ip-address"`
		} `json:"ip-addresses"`
	}
	if c.AskGuestAgent(ctx, uuid, "guest-network-get-interfaces", nil, &interfaces) != nil {
		return nil
	}
	found := map[string][]string{}
	for _, nic := range interfaces {
		mac := strings.ToLower(nic.MAC)
		for _, a := range nic.Addresses {
			found[mac] = append(found[mac], a.IP)
		}
	}
	return found
}

// leasedAddresses returns the IP addresses that libvirt's DHCP server has leased to a guest, by MAC address
// (virDomainInterfaceAddresses).
func (c *Client) leasedAddresses(ctx context.Context, uuid string) map[string][]string {
	var interfaces []libvirt.DomainInterface
	err := c.daemon.OnGuest(ctx, uuid, "addresses of guest", addressesTimeout, func(lv driver.Link, dom libvirt.Domain) (err error) {
		interfaces, err = lv.DomainInterfaceAddresses(dom, uint32(libvirt.DomainInterfaceAddressesSrcLease), 0)
		return err
	})
	if err != nil {
		return nil
	}
	found := map[string][]string{}
	for _, nic := range interfaces {
		mac := cmp.Or(nic.Hwaddr...)
		for _, a := range nic.Addrs {
			found[mac] = append(found[mac], a.Addr)
		}
	}
	return found
}

// parseARP returns the IP addresses in the text of /proc/net/arp by MAC address, without incomplete entries.
func parseARP(table string) map[string][]string {
	const address, flags, mac = 0, 2, 3
	found := map[string][]string{}
	for line := range strings.Lines(table) {
		if columns := strings.Fields(line); len(columns) > mac && columns[flags] != "0x0" {
			found[columns[mac]] = append(found[columns[mac]], columns[address])
		}
	}
	return found
}

// addAddresses adds the global unicast addresses from byMAC to each interface that has no address yet.
func addAddresses(interfaces []wire.GuestInterface, byMAC map[string][]string) {
	for i, nic := range interfaces {
		if len(nic.Addresses) > 0 {
			continue
		}
		for _, address := range byMAC[nic.MAC] {
			if ip := net.ParseIP(address); ip.IsGlobalUnicast() && len(nic.Addresses) < addressesMax {
				nic.Addresses = append(nic.Addresses, ip.String())
			}
		}
		interfaces[i] = nic
	}
}

// connectedTo returns the network, bridge or host device of an interface, or an empty string.
func connectedTo(s *libvirtxml.DomainInterfaceSource) string {
	switch {
	case s == nil:
	case s.Network != nil:
		return s.Network.Network
	case s.Bridge != nil:
		return s.Bridge.Bridge
	case s.Direct != nil:
		return s.Direct.Dev
	}
	return ""
}

// isOpenScreen reports whether a VNC or SPICE console listens on an IP address other than loopback.
func isOpenScreen(g libvirtxml.DomainGraphic) bool {
	var listens net.IP
	if g.VNC != nil {
		listens = net.ParseIP(g.VNC.Listen)
	} else if g.Spice != nil {
		listens = net.ParseIP(g.Spice.Listen)
	}
	return listens != nil && !listens.IsLoopback()
}
