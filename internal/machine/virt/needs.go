package virt

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/ft"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// Needs returns what a guest requires of the destination host of a live migration. Offer, on that host, reports which of these
// needs are met. Needs combines the guest's XML, the state of the running guest, and the libvirt and QEMU versions on this host
// (virConnectGetLibVersion, virConnectGetVersion).
func (c *Client) Needs(ctx context.Context, uuid string) (ft.GuestNeeds, error) {
	g, err := c.Guest(ctx, uuid) // this also measures the disks
	if err != nil {
		return ft.GuestNeeds{}, err
	}
	c.mu.Lock()
	cached, pools := c.cache[g.UUID], c.pools
	c.mu.Unlock()
	if cached == nil {
		return ft.GuestNeeds{}, fmt.Errorf("guest %s: %w", uuid, ErrNoGuest)
	}
	needs, err := parseNeeds(cached.xml, pools)
	if err != nil {
		return ft.GuestNeeds{}, fmt.Errorf("guest %s: %w", g.Name, err)
	}
	for _, d := range cached.dom.disks {
		need := ft.DiskNeed{Target: d.target, Path: pools.fileOf(d), Pool: d.pool}
		if !d.network {
			need.GiB = clampToInt64(ceilDiv(cached.sizes[d.target].size, 1<<30))
			need.Copy = !pools.isSharedDisk(d)
		}
		// The inode lets the destination check whether it sees the same file.
		if need.Copy && c.onClusterFS(ctx, need.Path) {
			if need.Inode, err = c.inode(ctx, need.Path); err != nil {
				return ft.GuestNeeds{}, fmt.Errorf("other hosts cannot check whether they see the same disk %s; if they do, add its directory to libvirt.shared_paths: %w", d.target, err)
			}
		}
		// The disk is declared as shared, but libvirt will not migrate without copying it.
		if !need.Copy && c.onLocalFS(ctx, d) {
			needs.Blockers = append(needs.Blockers, ft.Blocker{Kind: ft.BlockerLocalDisk, Name: d.target})
		}
		needs.Disks = append(needs.Disks, need)
	}
	if needs.Locations, err = c.locationsToCopy(cached, needs.Disks); err != nil {
		return ft.GuestNeeds{}, err
	}
	k, err := c.mainConn(ctx)
	if err != nil {
		return ft.GuestNeeds{}, err
	}
	if needs.Versions, err = versionNumbers(ctx, k); err != nil {
		return needs, err
	}
	if needs.CPU, err = withoutUnsupportedFeatures(ctx, k, needs); err != nil {
		return needs, err
	}
	if needs.LiveCPU, err = liveCPU(ctx, k, needs, cached.dom.hostCPU); err != nil {
		return needs, err
	}
	return needs, c.addRuntimeNeeds(ctx, g, cached.xml, &needs)
}

// NeedsToStart returns what a definition needs to start on this host.
func (c *Client) NeedsToStart(doc string) (ft.GuestNeeds, error) {
	c.mu.Lock()
	pools := c.pools
	c.mu.Unlock()
	d, err := parseDomain(doc)
	if err != nil {
		return ft.GuestNeeds{}, err
	}
	n, err := parseNeeds(doc, pools)
	for _, k := range d.disks {
		n.Disks = append(n.Disks, ft.DiskNeed{Target: k.target, Path: pools.fileOf(k), Pool: k.pool})
	}
	return n, err
}

// Offer returns which of a guest's needs libvirt on this host can meet. Questions that libvirt refuses are listed in Errors,
// and an error is returned only if libvirt does not answer at all. Offer uses a task connection, because the first question
// about a QEMU binary after libvirt's start makes libvirt probe the binary.
func (c *Client) Offer(ctx context.Context, n ft.GuestNeeds) (offer ft.HostOffer, err error) {
	offer.Unable = c.lastUnable()
	err = c.query(ctx, func(k *conn) (err error) {
		offer.Errors = nil
		if offer.Versions, err = versionNumbers(ctx, k); err != nil {
			return err
		}
		if offer.MachineError, err = machineError(ctx, k, n); err != nil {
			return err
		}
		if offer.CPU, offer.CPUError, err = compareCPU(ctx, k, n); err != nil {
			return err
		}
		if offer.AppArmor, err = usesAppArmor(ctx, k); err != nil {
			return err
		}
		if offer.Networks, err = networks(ctx, k); errors.As(err, new(*Error)) {
			offer.Errors = append(offer.Errors, err.Error())
			err = nil
		}
		if err == nil && n.HugePages {
			offer.HugePages, err = hugePages(ctx, k)
		}
		if err == nil && len(n.HostCells) > 0 {
			offer.Cells, err = hostCells(ctx, k)
		}
		return err
	})
	if err != nil || len(n.Disks)+len(n.Reads) == 0 {
		return offer, err
	}
	if offer.Pools, err = c.readPools(ctx); err != nil { // If a pool hangs, the rest of the offer is still useful.
		offer.Errors = append(offer.Errors, err.Error())
		err = nil
	}
	return offer, err
}

// securityModels returns the drivers with which libvirt confines QEMU (virConnectGetCapabilities).
func securityModels(ctx context.Context, k *conn) (names []string, err error) {
	doc, err := call(ctx, k, "capabilities", func(lv link) (string, error) { return lv.ConnectGetCapabilities() })
	if err != nil {
		return nil, err
	}
	var caps libvirtxml.Caps
	if err := xml.Unmarshal([]byte(doc), &caps); err != nil {
		return nil, fmt.Errorf("capabilities xml: %w", err)
	}
	for _, m := range caps.Host.SecModel {
		names = append(names, m.Name)
	}
	return names, nil
}

// usesAppArmor reports whether libvirt confines QEMU with AppArmor.
func usesAppArmor(ctx context.Context, k *conn) (bool, error) {
	models, err := securityModels(ctx, k)
	if errors.As(err, new(*Error)) {
		return false, nil
	}
	return slices.Contains(models, "apparmor"), err
}

// versionNumbers returns the versions as numbers, for comparisons.
func versionNumbers(ctx context.Context, k *conn) (v ft.Versions, err error) {
	if v.Libvirt, err = call(ctx, k, "version", func(lv link) (uint64, error) { return lv.ConnectGetLibVersion() }); err != nil {
		return v, err
	}
	v.QEMU, err = call(ctx, k, "version of QEMU", func(lv link) (uint64, error) { return lv.ConnectGetVersion() })
	if errors.As(err, new(*Error)) {
		err = nil // There is no QEMU, which the check of the machine type reports.
	}
	return v, err
}

// optional converts a string for a libvirt call, in which an empty string means "not given".
func optional(s string) libvirt.OptString {
	if s == "" {
		return nil
	}
	return libvirt.OptString{s}
}

// machineError returns libvirt's message if it rejects the guest's emulator or machine type, and otherwise an empty string
// (virConnectGetDomainCapabilities).
func machineError(ctx context.Context, k *conn, n ft.GuestNeeds) (string, error) {
	_, err := call(ctx, k, "capabilities for machine type "+n.Machine, func(lv link) (string, error) {
		return lv.ConnectGetDomainCapabilities(optional(n.Emulator), optional(n.Arch), optional(n.Machine), optional(n.VirtType), 0)
	})
	var refusal *Error
	if errors.As(err, &refusal) {
		return refusal.Message, nil
	}
	return "", err
}

// networks returns the names of libvirt's active networks (virConnectListAllNetworks). The list is empty if libvirt has no
// network driver, and nil after an error.
func networks(ctx context.Context, k *conn) ([]string, error) {
	list, err := call(ctx, k, "list networks", func(lv link) ([]libvirt.Network, error) {
		l, _, err := lv.ConnectListAllNetworks(1, libvirt.ConnectListNetworksActive)
		return l, err
	})
	if err != nil && !isCode(err, libvirt.ErrNoSupport) {
		return nil, err
	}
	names := make([]string, len(list))
	for i, n := range list {
		names[i] = n.Name
	}
	return names, nil
}
