package secondary

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// A guest's devices, CPUs and memory can change while it runs. A live migration into the replica's QEMU process works only if
// that process has the same virtual hardware, so this file computes a digest of the hardware.

// machineXML is the part of a definition that must be identical on both sides of a migration.
type machineXML struct {
	Memory struct {
		Unit string `xml:"unit,attr"`
		Size string `xml:",chardata"`
	} `xml:"memory"`
	VCPU struct {
		Current string `xml:"current,attr"`
		Most    string `xml:",chardata"`
	} `xml:"vcpu"`
	VCPUs []struct {
		ID      string `xml:"id,attr"`
		Enabled string `xml:"enabled,attr"`
	} `xml:"vcpus>vcpu"`
	Devices struct {
		All []struct {
			XMLName xml.Name
			Target  struct {
				Dev string `xml:"dev,attr"`
			} `xml:"target"`
			MAC struct {
				Address string `xml:"address,attr"`
			} `xml:"mac"`
			Address *struct {
				Attrs []xml.Attr `xml:",any,attr"`
			} `xml:"address"`
		} `xml:",any"`
	} `xml:"devices"`
}

// machineOf returns a digest of a running guest's CPUs, memory, and devices with their addresses. It omits the disks on shared
// storage, which a replica's process does not have. It also omits what can change without a new device: media, images, networks
// and the balloon.
func machineOf(doc string, shared []string) (string, error) {
	var x machineXML
	if err := xml.Unmarshal([]byte(doc), &x); err != nil {
		return "", fmt.Errorf("domain xml: %w", err)
	}
	parts := []string{fmt.Sprint("memory ", x.Memory), fmt.Sprint("vcpu ", x.VCPU), fmt.Sprint("vcpus ", x.VCPUs)}
	for _, d := range x.Devices.All {
		if d.Address == nil || d.XMLName.Local == "disk" && slices.Contains(shared, d.Target.Dev) {
			continue
		}
		at := make([]string, len(d.Address.Attrs))
		for i, a := range d.Address.Attrs {
			at[i] = a.Name.Local + "=" + a.Value
		}
		slices.Sort(at)
		name := d.XMLName.Local
		if name == "disk" {
			name += " " + d.Target.Dev
		}
		parts = append(parts, strings.Join(append([]string{name, d.MAC.Address}, at...), " "))
	}
	slices.Sort(parts)
	digest := sha256.Sum256([]byte(strings.Join(parts, "\n")))
	return hex.EncodeToString(digest[:8]), nil
}

// Machine returns a digest that changes when a running guest gets or loses a device, CPUs or memory.
func (g *Definition) Machine() string { return g.machineDigest }

// sortDisks sorts the disks into the order of the replica's NBD exports. That order can differ from libvirt's, because libvirt
// inserts a hot-plugged disk among the others.
func (g *Definition) sortDisks() {
	if g.replication == nil || len(g.replication.DiskOrder) == 0 {
		return
	}
	place := func(k ft.DiskSpec) int {
		if i := slices.Index(g.replication.DiskOrder, k.Target); i >= 0 {
			return i
		}
		return len(g.replication.DiskOrder)
	}
	slices.SortStableFunc(g.guest.Disks, func(a, b ft.DiskSpec) int { return cmp.Compare(place(a), place(b)) })
}
