package virt

import (
	"context"
	"path"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/domainxml"
)

// A replica (the standby copy of a guest on another host) needs its own file for UEFI variables. If libvirt's NVRAM directory
// is on shared storage, the guest's path would refer to the running guest's file. The replica's QEMU would then write to that
// file, and libvirt would delete it together with the replica.

// hostSuffix, followed by the host's name, is appended to the name of a replica's NVRAM file if the guest's path is already
// taken.
const hostSuffix = ".ftagent-"

// PlaceNVRAM returns the definition of a new replica. Its NVRAM file is in libvirt's own directory if this host does not have
// the guest's directory, or if another guest here names the same file. If that file is in use too, or already exists on this
// host, the definition gets a host-specific file name instead.
func (c *Client) PlaceNVRAM(ctx context.Context, doc string, host ft.HostID) (string, error) {
	d, err := domainxml.Read(doc)
	if err != nil || domainxml.NVRAMOf(d) == "" {
		return doc, err
	}
	file := domainxml.NVRAMOf(d)
	ofOthers, err := c.nvramOfOtherGuests(ctx, d.UUID)
	if err != nil {
		return "", err
	}
	hasDir, err := c.HasNVRAMDir(ctx, path.Dir(file))
	if err != nil {
		return "", err
	}
	if !hasDir || ofOthers[file] {
		file = domainxml.NVRAMDir + d.Name + "_VARS" + path.Ext(withoutHostSuffix(file))
	}
	exists, err := c.HasFile(ctx, file)
	if err != nil {
		return "", err
	}
	if !exists && !ofOthers[file] {
		return domainxml.WithNVRAM(doc, file)
	}
	hostFile := withoutHostSuffix(file) + hostSuffix + string(host)
	for hostFile == file || ofOthers[hostFile] { // A guest that ran on this host before still uses the file that it got here.
		hostFile += hostSuffix + string(host)
	}
	return domainxml.WithNVRAM(doc, hostFile)
}

func withoutHostSuffix(file string) string {
	dir, name := path.Split(file)
	name, _, _ = strings.Cut(name, hostSuffix)
	return dir + name
}

// nvramOfOtherGuests returns the set of NVRAM files that the guests other than uuid name. Such a file may not exist yet, because
// libvirt creates it at the guest's first start. It may also be named after another guest, because virsh domrename keeps the path.
func (c *Client) nvramOfOtherGuests(ctx context.Context, uuid string) (map[string]bool, error) {
	others, err := c.OtherGuests(ctx, uuid)
	files := map[string]bool{}
	for _, other := range others {
		if d, err := domainxml.Read(other.XML); err == nil { // Unusual XML of one guest must not prevent the replicas of others.
			files[domainxml.NVRAMOf(d)] = true
		}
	}
	return files, err
}

// othersUseNVRAM reports whether a guest's UEFI variables are in a file that the same guest may use on another host, or
// that another guest on this host names.
func (c *Client) othersUseNVRAM(ctx context.Context, doc string) (bool, error) {
	d, err := domainxml.Read(doc)
	if err != nil {
		return false, err
	}
	file := domainxml.NVRAMOf(d)
	if file == "" {
		return false, nil
	}
	if !strings.Contains(path.Base(file), hostSuffix) && c.IsOnSharedStorage(ctx, file) {
		return true, nil
	}
	ofOthers, err := c.nvramOfOtherGuests(ctx, d.UUID)
	return ofOthers[file] || err != nil, nil // In case of doubt the file is kept, because a failover may be waiting.
}
