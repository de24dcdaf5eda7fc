package qemu

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"

	"github.com/vishvananda/netlink"
	"libvirt.org/go/libvirtxml"
)

// hostInterface is a network interface of a running guest, with its device on this host.
type hostInterface struct {
	alias  string // alias is the device's ID in QEMU.
	device string // device is the tap or macvtap that libvirt has created, if any.
	direct bool   // direct means that device is a macvtap.
	routed bool   // routed means that the host has addresses or routes on device.
	mac    net.HardwareAddr
}

// Unplug permanently disconnects from the network the QEMU process that a guest has left behind after moving to another host.
// The process stays disconnected even if a user resumes it. libvirt does this only for guests that it pauses or migrates
// itself. Unplug needs CAP_NET_ADMIN.
func (m *Monitor) Unplug(ctx context.Context) error {
	return m.eachInterface(ctx, func(i hostInterface) error {
		return errors.Join(m.send(ctx, "set_link", map[string]any{"name": i.alias, "up": false}, nil), i.removeFDBEntry(), i.setDown())
	})
}

// InterfacesDown does what libvirt does when it pauses a guest: it takes macvtap devices down, and removes the guest from the
// forwarding tables of bridges. libvirt undoes both when it resumes the guest.
func (m *Monitor) InterfacesDown(ctx context.Context) error {
	return m.eachInterface(ctx, func(i hostInterface) error {
		if i.direct {
			return i.setDown()
		}
		return i.removeFDBEntry()
	})
}

// SetLinks takes the guest's tap and macvtap devices down, or brings them up. It needs CAP_NET_ADMIN, but works even if QEMU
// hangs or libvirt is running a job. It skips interfaces of type ethernet, because their routes would be lost.
func (m *Monitor) SetLinks(ctx context.Context, up bool) error {
	set := func(i hostInterface) error {
		switch {
		case i.routed:
			return nil
		case up:
			return i.setUp()
		}
		return i.setDown()
	}
	if k, err := m.processes.daemon.MainConn(ctx); err == nil {
		// Use cached XML only if it describes this process. The devices of an earlier process may belong to another guest by
		// now.
		if doc, err := m.processes.guests.CurrentDocument(ctx, k, m.dom, m.processes.daemon.CallTimeout()); err == nil && doc.ID == m.dom.ID {
			return eachInterface(doc.XML, set)
		}
	}
	return m.eachInterface(ctx, set)
}

func (m *Monitor) eachInterface(ctx context.Context, do func(hostInterface) error) error {
	doc, err := daemon.Call(ctx, m.conn, "xml of guest "+m.dom.Name, func(lv driver.Link) (string, error) { return lv.DomainGetXMLDesc(m.dom, 0) })
	if err != nil {
		return err
	}
	return eachInterface(doc, do)
}

func eachInterface(doc string, do func(hostInterface) error) error {
	all, err := hostInterfaces(doc)
	for _, i := range all {
		if doErr := do(i); doErr != nil {
			err = errors.Join(err, fmt.Errorf("interface %s: %w", i.mac, doErr))
		}
	}
	return err
}

// hostInterfaces returns the network interfaces in the live XML of a guest.
func hostInterfaces(doc string) (all []hostInterface, err error) {
	var d libvirtxml.Domain
	if err := d.Unmarshal(doc); err != nil {
		return nil, fmt.Errorf("domain xml: %w", err)
	}
	if d.Devices == nil {
		return nil, nil
	}
	for _, x := range d.Devices.Interfaces {
		if x.Alias == nil || x.MAC == nil {
			continue
		}
		i := hostInterface{alias: x.Alias.Name}
		if i.mac, err = net.ParseMAC(x.MAC.Address); err != nil {
			return nil, fmt.Errorf("domain xml: %w", err)
		}
		// A device that libvirt does not manage is left alone, because the next process needs it unchanged.
		managed := x.Target != nil && x.Target.Managed != "no"
		if s := x.Source; managed && hasHostDevice(s) {
			i.device = x.Target.Dev
			i.direct = s.Direct != nil
			i.routed = s.Ethernet != nil
		}
		all = append(all, i)
	}
	return all, nil
}

// hasHostDevice reports whether an interface with this source has a tap or macvtap device on the host.
func hasHostDevice(s *libvirtxml.DomainInterfaceSource) bool {
	if s == nil {
		return false
	}
	onBridge := s.Bridge != nil || s.Network != nil
	return onBridge || s.Direct != nil || s.Ethernet != nil
}

// setDown takes the device down, and with it the host's routes to the guest.
func (i hostInterface) setDown() error {
	if i.device == "" {
		return nil
	}
	l, err := netlink.LinkByName(i.device)
	if err != nil {
		return err
	}
	return netlink.LinkSetDown(l)
}

// setUp brings the device up. It ignores a missing device and a missing permission, because setDown cannot have had an effect
// then.
func (i hostInterface) setUp() error {
	if i.device == "" {
		return nil
	}
	l, err := netlink.LinkByName(i.device)
	if err == nil {
		err = netlink.LinkSetUp(l)
	}
	if errors.As(err, new(netlink.LinkNotFoundError)) || errors.Is(err, syscall.EPERM) {
		return nil
	}
	return err
}

// removeFDBEntry removes the guest's MAC address from the forwarding table of the device's bridge, if it is there.
func (i hostInterface) removeFDBEntry() error {
	if i.device == "" {
		return nil
	}
	l, err := netlink.LinkByName(i.device)
	if err != nil || l.Attrs().MasterIndex == 0 {
		return err
	}
	err = netlink.NeighDel(&netlink.Neigh{LinkIndex: l.Attrs().Index, Family: syscall.AF_BRIDGE, Flags: netlink.NTF_MASTER, HardwareAddr: i.mac})
	if errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.EOPNOTSUPP) { // Open vSwitch has no such table
		return nil
	}
	return err
}
