package capability

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/base/saturating"
	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virt/inventory"
	"ftagent/internal/machine/virtxml/domainxml"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// Needs returns what a guest requires of the destination host of a live migration. Offer, on that host, reports which of these
// needs are met. Needs combines the guest's XML, the state of the running guest, and the libvirt and QEMU versions on this host
// (virConnectGetLibVersion, virConnectGetVersion).
func (pr *Prober) Needs(ctx context.Context, uuid string) (ft.GuestNeeds, error) {
	g, err := pr.guests.Guest(ctx, uuid) // this also measures the disks
	if err != nil {
		return ft.GuestNeeds{}, err
	}
	pools := pr.store.Layout()
	cached, isListed := pr.guests.Entry(g.UUID)
	if !isListed {
		return ft.GuestNeeds{}, fmt.Errorf("guest %s: %w", uuid, daemon.ErrNoGuest)
	}
	needs, err := domainxml.Needs(cached.XML, pools)
	if err != nil {
		return ft.GuestNeeds{}, fmt.Errorf("guest %s: %w", g.Name, err)
	}
	for _, d := range cached.Summary.Disks {
		need := ft.DiskNeed{Target: d.Target, Path: pools.FileOf(d), Pool: d.Pool}
		if !d.Network {
			need.GiB = saturating.Int64(saturating.CeilDiv(cached.Sizes[d.Target].Size, 1<<30))
			need.Copy = !pools.IsSharedDisk(d)
		}
		// The inode lets the destination check whether it sees the same file.
		if need.Copy && pr.files.OnClusterFS(ctx, need.Path) {
			if need.Inode, err = pr.files.Inode(ctx, need.Path); err != nil {
				return ft.GuestNeeds{}, fmt.Errorf("other hosts cannot check whether they see the same disk %s; if they do, add its directory to libvirt.shared_paths: %w", d.Target, err)
			}
		}
		// The disk is declared as shared, but libvirt will not migrate without copying it.
		if !need.Copy && pr.files.OnLocalFS(ctx, d) {
			needs.Blockers = append(needs.Blockers, ft.Blocker{Kind: ft.BlockerLocalDisk, Name: d.Target})
		}
		needs.Disks = append(needs.Disks, need)
	}
	if needs.Locations, err = pr.locationsToCopy(cached, needs.Disks); err != nil {
		return ft.GuestNeeds{}, err
	}
	k, err := pr.daemon.MainConn(ctx)
	if err != nil {
		return ft.GuestNeeds{}, err
	}
	if needs.Versions, err = versionNumbers(ctx, k); err != nil {
		return needs, err
	}
	if needs.CPU, err = withoutUnsupportedFeatures(ctx, k, needs); err != nil {
		return needs, err
	}
	if needs.LiveCPU, err = liveCPU(ctx, k, needs, cached.Summary.HostCPU); err != nil {
		return needs, err
	}
	return needs, pr.qemu.AddRuntimeNeeds(ctx, g, cached.XML, &needs)
}

// Offer returns which of a guest's needs libvirt on this host can meet. Questions that libvirt refuses are listed in Errors,
// and an error is returned only if libvirt does not answer at all. Offer uses a task connection, because the first question
// about a QEMU binary after libvirt's start makes libvirt probe the binary.
func (pr *Prober) Offer(ctx context.Context, n ft.GuestNeeds) (offer ft.HostOffer, err error) {
	offer.Unable = pr.lastUnable()
	err = pr.daemon.Query(ctx, func(k *daemon.Conn) (err error) {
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
		if offer.Networks, err = networks(ctx, k); errors.As(err, new(*daemon.Error)) {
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
	if offer.Pools, err = pr.store.ReadPools(ctx); err != nil { // If a pool hangs, the rest of the offer is still useful.
		offer.Errors = append(offer.Errors, err.Error())
		err = nil
	}
	return offer, err
}

// securityModels returns the drivers with which libvirt confines QEMU (virConnectGetCapabilities).
func securityModels(ctx context.Context, k *daemon.Conn) (names []string, err error) {
	doc, err := daemon.Call(ctx, k, "capabilities", func(lv driver.Link) (string, error) { return lv.ConnectGetCapabilities() })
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
func usesAppArmor(ctx context.Context, k *daemon.Conn) (bool, error) {
	models, err := securityModels(ctx, k)
	if errors.As(err, new(*daemon.Error)) {
		return false, nil
	}
	return slices.Contains(models, "apparmor"), err
}

// versionNumbers returns the versions as numbers, for comparisons.
func versionNumbers(ctx context.Context, k *daemon.Conn) (v ft.Versions, err error) {
	if v.Libvirt, err = daemon.Call(ctx, k, "version", func(lv driver.Link) (uint64, error) { return lv.ConnectGetLibVersion() }); err != nil {
		return v, err
	}
	v.QEMU, err = daemon.Call(ctx, k, "version of QEMU", func(lv driver.Link) (uint64, error) { return lv.ConnectGetVersion() })
	if errors.As(err, new(*daemon.Error)) {
		err = nil // There is no QEMU, which the check of the machine type reports.
	}
	return v, err
}

// machineError returns libvirt's message if it rejects the guest's emulator or machine type, and otherwise an empty string
// (virConnectGetDomainCapabilities).
func machineError(ctx context.Context, k *daemon.Conn, n ft.GuestNeeds) (string, error) {
	_, err := daemon.Call(ctx, k, "capabilities for machine type "+n.Machine, func(lv driver.Link) (string, error) {
		return lv.ConnectGetDomainCapabilities(driver.Optional(n.Emulator), driver.Optional(n.Arch), driver.Optional(n.Machine), driver.Optional(n.VirtType), 0)
	})
	var refusal *daemon.Error
	if errors.As(err, &refusal) {
		return refusal.Message, nil
	}
	return "", err
}

// networks returns the names of libvirt's active networks (virConnectListAllNetworks). The list is empty if libvirt has no
// network driver, and nil after an error.
func networks(ctx context.Context, k *daemon.Conn) ([]string, error) {
	list, err := daemon.Call(ctx, k, "list networks", func(lv driver.Link) ([]libvirt.Network, error) {
		l, _, err := lv.ConnectListAllNetworks(1, libvirt.ConnectListNetworksActive)
		return l, err
	})
	if err != nil && !daemon.IsCode(err, libvirt.ErrNoSupport) {
		return nil, err
	}
	names := make([]string, len(list))
	for i, n := range list {
		names[i] = n.Name
	}
	return names, nil
}

// locationsToCopy returns the locations, with their sizes, of those of a guest's disks that a replica would have.
func (pr *Prober) locationsToCopy(cached inventory.Entry, needs []ft.DiskNeed) (copied []ft.DiskLocation, err error) {
	all, err := pr.store.Editor().Locations(cached.XML)
	for _, need := range needs {
		if location, found := ft.LocationOf(all, need.Target); found && need.Copy && need.Inode == 0 {
			location.Bytes = cached.Sizes[need.Target].Size
			copied = append(copied, location)
		}
	}
	return copied, err
}
