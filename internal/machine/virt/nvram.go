package virt

import (
	"context"
	"errors"
	"path"
	"strings"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"

	"ftagent/internal/ft"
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
	d, err := readDomain(doc)
	if err != nil || nvramOf(d) == "" {
		return doc, err
	}
	file := nvramOf(d)
	ofOthers, err := c.nvramOfOtherGuests(ctx, d.UUID)
	if err != nil {
		return "", err
	}
	hasDir, err := c.hasNVRAMDir(ctx, path.Dir(file))
	if err != nil {
		return "", err
	}
	if !hasDir || ofOthers[file] {
		file = nvramDir + d.Name + "_VARS" + path.Ext(withoutHostSuffix(file))
	}
	exists, err := c.hasFile(ctx, file)
	if err != nil {
		return "", err
	}
	if !exists && !ofOthers[file] {
		return withNVRAM(doc, file)
	}
	hostFile := withoutHostSuffix(file) + hostSuffix + string(host)
	for hostFile == file || ofOthers[hostFile] { // A guest that ran on this host before still uses the file that it got here.
		hostFile += hostSuffix + string(host)
	}
	return withNVRAM(doc, hostFile)
}

func withoutHostSuffix(file string) string {
	dir, name := path.Split(file)
	name, _, _ = strings.Cut(name, hostSuffix)
	return dir + name
}

// nvramOfOtherGuests returns the set of NVRAM files that the guests other than uuid name. Such a file may not exist yet, because
// libvirt creates it at the guest's first start. It may also be named after another guest, because virsh domrename keeps the path.
func (c *Client) nvramOfOtherGuests(ctx context.Context, uuid string) (map[string]bool, error) {
	others, err := c.otherGuests(ctx, uuid)
	files := map[string]bool{}
	for _, other := range others {
		if d, err := readDomain(other.xml); err == nil { // Unusual XML of one guest must not prevent the replicas of others.
			files[nvramOf(d)] = true
		}
	}
	return files, err
}

// hasNVRAMDir reports whether this host has a directory for NVRAM files. libvirt creates only its own.
func (c *Client) hasNVRAMDir(ctx context.Context, dir string) (bool, error) {
	if dir == path.Clean(nvramDir) {
		return true, nil
	}
	_, err := c.stat(ctx, dir)
	if needsLibvirt(err) {
		err = c.inDir(ctx, dir, func(link, libvirt.StoragePool) error { return nil })
	}
	if errors.Is(err, errNoFile) || isCode(err, libvirt.ErrNoStoragePool) {
		return false, nil
	}
	return err == nil, err
}

// nvramDir is where libvirt keeps the variables of a guest whose definition names no file.
const nvramDir = "/var/lib/libvirt/qemu/nvram/"

// nvramOf returns the file with a guest's UEFI variables, or an empty string if it has none.
func nvramOf(d *libvirtxml.Domain) string {
	if leavesNVRAMToLibvirt(d) {
		return nvramDir + d.Name + "_VARS.fd"
	}
	if p := nvramPath(d); p != nil {
		return strings.TrimSpace(*p)
	}
	return ""
}

// leavesNVRAMToLibvirt reports whether a guest has UEFI variables whose file is named only in the live XML, as before libvirt
// 9.2.
func leavesNVRAMToLibvirt(d *libvirtxml.Domain) bool {
	if d.OS == nil || d.OS.Firmware != "efi" {
		return false
	}
	if loader := d.OS.Loader; loader != nil && (loader.Stateless == "yes" || loader.Type == "rom") {
		return false
	}
	named := d.OS.NVRam
	return named == nil || named.Source == nil && strings.TrimSpace(named.NVRam) == ""
}

// nvramPath returns a pointer to the path of the NVRAM file in a definition, or nil if the definition has no place for one.
func nvramPath(d *libvirtxml.Domain) *string {
	switch {
	case d.OS == nil || d.OS.NVRam == nil:
		return nil
	case d.OS.NVRam.Source == nil:
		return &d.OS.NVRam.NVRam
	case d.OS.NVRam.Source.File != nil:
		return &d.OS.NVRam.Source.File.File
	}
	return nil
}

// withNVRAM returns a definition whose UEFI variables are in the given file. It returns doc unchanged if file is empty or the
// guest has no NVRAM file.
func withNVRAM(doc, file string) (string, error) {
	d, err := readDomain(doc)
	if err != nil || file == "" || nvramOf(d) == file {
		return doc, err
	}
	if leavesNVRAMToLibvirt(d) && d.OS.NVRam == nil {
		d.OS.NVRam = &libvirtxml.DomainNVRam{}
	}
	if nvramPath(d) == nil {
		return doc, nil
	}
	*nvramPath(d) = file
	return marshal(d, doc)
}

// othersUseNVRAM reports whether a guest's UEFI variables are in a file that the same guest may use on another host, or
// that another guest on this host names.
func (c *Client) othersUseNVRAM(ctx context.Context, doc string) (bool, error) {
	d, err := readDomain(doc)
	if err != nil {
		return false, err
	}
	file := nvramOf(d)
	if file == "" {
		return false, nil
	}
	if !strings.Contains(path.Base(file), hostSuffix) && c.isOnSharedStorage(ctx, file) {
		return true, nil
	}
	ofOthers, err := c.nvramOfOtherGuests(ctx, d.UUID)
	return ofOthers[file] || err != nil, nil // In case of doubt the file is kept, because a failover may be waiting.
}
