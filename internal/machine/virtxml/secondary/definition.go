// Package secondary derives the definition of a guest's replica or COLO secondary.
package secondary

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virtxml/credentials"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"

	"libvirt.org/go/libvirtxml"
)

// This file analyses a guest's libvirt definition before the guest is protected, and derives the definition of its secondary.
// The secondary is a domain on another host that stands by for the guest. For a mirrored guest it is a replica: a paused QEMU
// process that receives the disk writes. For a COLO pair it runs the guest in lockstep with the primary.

// These are the names in QEMU of the objects that protection adds. Primary and secondary use the same names, because a promoted
// secondary becomes the next primary.
const (
	firstQuorum  = "colo-disk0" // The quorum node of the guest's first disk.
	exportName   = "parent0"    // The name under which a secondary exports its image.
	firstNetDev  = "hostnet0"
	coloRewriter = "rew0"
)

// Definition is a guest's parsed libvirt definition, together with the facts that are needed to protect the guest. The
// definition of a secondary or replica is derived from it.
type Definition struct {
	guest       ft.GuestSpec
	domain      libvirtxml.Domain    // domain is the parsed XML, without ftagent's QEMU arguments and shared disks.
	original    *wire.OriginalDomain // original is the user's definition. Only a secondary has it.
	replication *ft.Replication      // replication is nil if the guest is not protected yet.
	storage     diskxml.Storage
	// sourcesDigest is a digest of the shared disks' images. See diskxml.SourcesDigest.
	sourcesDigest string
	// machineDigest is a digest of the virtual hardware. See machineOf.
	machineDigest   string
	doc             string                  // doc is the XML that domain was parsed from.
	allDisks        []libvirtxml.DomainDisk // allDisks holds all disks and drives, including those on shared storage.
	diskInArguments bool                    // diskInArguments means that QEMU's arguments define the disk. See coloargs.go.
}

// Guest returns the facts that are needed to protect the guest.
func (g *Definition) Guest() ft.GuestSpec { return g.guest }

// Read parses the definition of an ordinary guest, or of one instance of a protected guest. If the guest cannot be
// protected, the error lists its unsupported features.
//
// s is the storage of the guest's host, and root is its file system.
func Read(doc string, s diskxml.Storage, root fs.FS) (*Definition, error) {
	g := &Definition{storage: s, doc: doc}
	if err := g.domain.Unmarshal(doc); err != nil {
		return nil, fmt.Errorf("domain xml: %w", err)
	}
	var err error
	if g.domain.Metadata, err = metadata.Read(doc); err != nil {
		return nil, err
	}
	g.replication = recordedReplication(g.domain.UUID, g.domain.Metadata)
	if g.domain.Devices == nil {
		g.domain.Devices = &libvirtxml.DomainDeviceList{}
	}
	if err := g.removeOwnArguments(); err != nil {
		return nil, err
	}
	var errs []error
	if g.diskInArguments {
		g.domain.Devices.MemBalloon = &libvirtxml.DomainMemBalloon{Model: "none"}
	} else {
		errs = g.readDisks()
	}
	errs = append(errs, g.deviceObstacles()...)
	if len(errs) > 0 {
		return nil, fmt.Errorf("guest %s cannot be protected: %w", g.domain.Name, metadata.OneLine(errs))
	}
	coloObstacles := slices.Concat(g.ioThreadObstacles(), g.encryptionObstacles(), g.readInterfaces(), g.lockStepObstacles())
	if len(coloObstacles) > 0 {
		g.guest.NoLockStep = metadata.OneLine(coloObstacles).Error()
	}
	if g.original, err = metadata.ReadOriginal(g.domain.Metadata); err != nil {
		return nil, err
	}
	if g.machineDigest, err = machineOf(doc, g.sharedDiskNames()); err != nil {
		return nil, err
	}
	g.guest.Unfit = unfitReasons(doc, root)
	g.guest.UUID = g.domain.UUID
	g.guest.Name = g.domain.Name
	g.domain.ID = nil
	g.guest.UEFI = g.domain.OS != nil && (g.domain.OS.NVRam != nil || g.domain.OS.Firmware == "efi")
	return g, nil
}

// readDisks records the guest's disks in g.guest, removes those on shared storage from g.domain, and returns the reasons why
// disks cannot be protected. Drives and read-only disks stay in the definition, but are not mirrored (see diskxml.IsMedium).
func (g *Definition) readDisks() (errs []error) {
	all := g.domain.Devices.Disks
	disks := make([]libvirtxml.DomainDisk, 0, len(all))
	for i := range all {
		if !g.isShared(&all[i]) {
			disks = append(disks, all[i])
			continue
		}
		for _, why := range g.recordSharedDisk(&all[i]) {
			errs = append(errs, fmt.Errorf("its disk %s %s", all[i].Target.Dev, why))
		}
	}
	g.allDisks = all
	g.domain.Devices.Disks = disks
	g.sourcesDigest = diskxml.SourcesDigest(all, g.sharedDiskNames())
	for i := range disks {
		disk := &disks[i]
		if diskxml.IsMedium(disk) {
			disk.BackingStore = nil
			if disk.Source != nil {
				disk.Source.Index = 0
			}
			continue
		}
		spec := ft.DiskSpec{Format: diskxml.Format(disk), Secret: diskxml.SecretOf(diskxml.EncryptionOf(disk))}
		if d := disk.Driver; d != nil {
			spec.Discard = d.Discard == "unmap" && !diskxml.IsRawLUKS(disk)
			spec.ErrorPolicy = d.ErrorPolicy
			spec.Direct = isDirect(d)
		}
		if disk.Target != nil {
			spec.Target = disk.Target.Dev
			spec.SATA = disk.Target.Bus == "sata"
		}
		if disk.Alias != nil {
			spec.Device = disk.Alias.Name
		}
		spec.Image = g.storage.File(disk)
		for _, why := range g.diskObstacles(disk, spec) {
			errs = append(errs, fmt.Errorf("its disk %s %s", spec.Target, why))
		}
		// A secondary's image normally holds the entire disk and has no backing chain. The exception is an image on which the guest ran before.
		disk.BackingStore = diskxml.EncryptedChain(disk)
		disk.Mirror = nil
		if disk.Source != nil {
			disk.Source.Index = 0
		}
		g.guest.Disks = append(g.guest.Disks, spec)
	}
	g.sortDisks()
	if len(g.guest.Disks)+len(g.sharedDiskNames()) == 0 {
		errs = append(errs, errors.New("it has no disk"))
	}
	return errs
}

// diskObstacles returns the reasons why a disk cannot be protected. Each one continues the sentence "its disk vda ...".
func (g *Definition) diskObstacles(disk *libvirtxml.DomainDisk, spec ft.DiskSpec) (why []string) {
	for _, check := range []struct {
		applies bool
		reason  string
	}{
		{spec.Image == "", "is neither a file nor a block device of this host"},
		{spec.Format != "qcow2" && spec.Format != "raw", "is " + spec.Format + ", but must be qcow2 or raw"},
		{disk.Device != "" && disk.Device != "disk", "is passed through (device='" + disk.Device + "')"},
		{disk.Target != nil && !slices.Contains([]string{"virtio", "scsi", "sata", "ide"}, disk.Target.Bus), "is on the bus " + busOf(disk) + ", but must be on virtio, scsi or sata"},
		{disk.Shareable != nil, "is shared with other guests"},
		{spec.Format == "qcow2" && strings.HasPrefix(spec.Image, "/dev/"), "is qcow2 on a block device, but must be raw there"},
		{diskxml.EncryptionOf(disk) != nil && spec.Secret == "", "uses encryption other than LUKS with one secret"},
		{disk.Transient != nil, "is transient"},
		{g.hasMultipleIOThreads(disk), "is on a SCSI controller with several I/O threads; give it one (<driver iothread='1'/>)"},
	} {
		if check.applies {
			why = append(why, check.reason)
		}
	}
	return why
}

// ioThreadObstacles returns an error for each disk that uses an I/O thread, which COLO does not support.
func (g *Definition) ioThreadObstacles() (errs []error) {
	for i := range g.domain.Devices.Disks {
		if x := &g.domain.Devices.Disks[i]; x.Target != nil && g.hasIOThread(x) {
			errs = append(errs, fmt.Errorf("its disk %s has an I/O thread, in which QEMU cannot replicate it; remove <driver iothread=…>", x.Target.Dev))
		}
	}
	return errs
}

func busOf(x *libvirtxml.DomainDisk) string {
	if x.Target == nil {
		return ""
	}
	return x.Target.Bus
}

// hasIOThread reports whether a disk, or its controller, uses an I/O thread.
func (g *Definition) hasIOThread(x *libvirtxml.DomainDisk) bool {
	if x.Driver != nil && (x.Driver.IOThread != nil || x.Driver.IOThreads != nil) {
		return true
	}
	c := g.scsiController(x)
	if c == nil || c.Driver == nil {
		return false
	}
	return c.Driver.IOThread != 0 || c.Driver.IOThreads != nil
}

// scsiController returns the controller of a disk on a SCSI bus, or nil.
func (g *Definition) scsiController(x *libvirtxml.DomainDisk) *libvirtxml.DomainController {
	if busOf(x) != "scsi" || x.Address == nil {
		return nil
	}
	if x.Address.Drive == nil || x.Address.Drive.Controller == nil {
		return nil
	}
	for i := range g.domain.Devices.Controllers {
		if c := &g.domain.Devices.Controllers[i]; c.Type == "scsi" && c.Index != nil && *c.Index == *x.Address.Drive.Controller {
			return c
		}
	}
	return nil
}

// hasMultipleIOThreads reports whether a disk's SCSI controller spreads its queues over several I/O threads.
func (g *Definition) hasMultipleIOThreads(x *libvirtxml.DomainDisk) bool {
	c := g.scsiController(x)
	return c != nil && c.Driver != nil && c.Driver.IOThreads != nil
}

// readInterfaces records the guest's network interfaces in g.guest, and returns the reasons why they rule out COLO. For COLO,
// each interface must be a tap device on a bridge, named directly or through a libvirt network.
func (g *Definition) readInterfaces() (errs []error) {
	all := slices.Clone(g.domain.Devices.Interfaces)
	g.domain.Devices.Interfaces = all
	if len(all) == 0 {
		errs = append(errs, errors.New("it has no network interface"))
	}
	for i := range all {
		x := &all[i]
		name := fmt.Sprintf("its network interface %d", i+1)
		if x.MAC != nil {
			name = "its network interface " + x.MAC.Address
		}
		if x.Source == nil || x.Source.Bridge == nil && x.Source.Network == nil {
			errs = append(errs, errors.New(name+" is neither on a bridge nor on a libvirt network"))
		}
		n := ft.NICSpec{NetDev: fmt.Sprintf("hostnet%d", i), Virtio: x.Model != nil && strings.HasPrefix(x.Model.Type, "virtio")}
		if x.Alias != nil {
			n.NetDev = "host" + x.Alias.Name
		}
		n.InQEMU = domainxml.IsHandledByQEMU(x)
		if x.Driver != nil && x.Driver.Queues > 1 {
			errs = append(errs, errors.New(name+" has several queues, but must have one"))
		}
		g.guest.NICs = append(g.guest.NICs, n)
		x.Alias = nil
		if x.Target != nil && x.Target.Managed != "no" && domainxml.IsGeneratedName(x.Target.Dev) { // A generated name is valid only for the running guest.
			x.Target = nil
		}
	}
	return errs
}

// Secondary returns the definition of the guest's secondary, whose QEMU waits for an incoming migration. A COLO secondary is
// connected to isolatedBridge, whereas the replica of a mirrored guest keeps the guest's networks.
//
// meta is the secondary's pair metadata, and address and ports are where it listens. original is the definition that the
// secondary gets when it is promoted. It is nil for a pair whose disk is in QEMU's arguments.
func (g *Definition) Secondary(meta ft.PairMetadata, original *wire.OriginalDomain, isolatedBridge, address string, ports ft.Ports) (string, error) {
	if !ports.Valid() || net.ParseIP(address) == nil || isolatedBridge == "" {
		return "", fmt.Errorf("secondary of %s: address %q, ports %+v, bridge %q: want an IP address, four ports and a bridge", g.domain.Name, address, ports, isolatedBridge)
	}
	if meta.Mechanism.Has(ft.DiskReplica) {
		replica := *g
		devices := *g.domain.Devices
		devices.Disks = forReplica(devices.Disks)
		if original != nil {
			setReplicaErrorPolicies(devices.Disks, original.Definition)
		}
		devices.Controllers = withoutThreads(devices.Controllers)
		replica.domain.Devices = &devices
		return replica.instanceXML(meta, original, "", []string{"-incoming", "defer"})
	}
	var arguments []string
	if g.diskInArguments {
		arguments = g.secondaryArgs(address, ports)
	}
	secondary := *g
	devices := *g.domain.Devices
	devices.Disks = ejected(devices.Disks)
	secondary.domain.Devices = &devices
	return secondary.instanceXML(meta, original, isolatedBridge, append(arguments, "-incoming", "defer"))
}

// withoutThreads returns a copy of the controllers in which SCSI controllers have no I/O thread. QEMU 7.2 cannot remove an NBD
// export that runs in such a thread.
func withoutThreads(all []libvirtxml.DomainController) []libvirtxml.DomainController {
	all = slices.Clone(all)
	for i := range all {
		if c := &all[i]; c.Type == "scsi" && c.Driver != nil && c.Driver.IOThread != 0 {
			driver := *c.Driver
			driver.IOThread = 0
			c.Driver = &driver
		}
	}
	return all
}

// OriginalDefinition returns the definition that a secondary gets when it is promoted.
func (g *Definition) OriginalDefinition(meta ft.PairMetadata) (wire.OriginalDomain, error) {
	if g.original != nil {
		return *g.original, nil
	}
	if !g.diskInArguments {
		return wire.OriginalDomain{}, fmt.Errorf("the definition of %s does not record its original settings as a primary", g.domain.Name)
	}
	doc, err := g.instanceXML(meta, nil, meta.Replication.Bridge, g.primaryArgs())
	return wire.OriginalDomain{Definition: doc}, err
}

// instanceXML returns the definition with the given pair metadata and additional QEMU arguments. If bridge is not empty, all
// interfaces are connected to it, without vhost. If original is not nil, the result is a secondary that stores original in its
// metadata, without credentials.
func (g *Definition) instanceXML(meta ft.PairMetadata, original *wire.OriginalDomain, bridge string, arguments []string) (string, error) {
	d := g.domain
	devices := *d.Devices
	devices.Interfaces = slices.Clone(devices.Interfaces)
	for i := range devices.Interfaces {
		if bridge == "" {
			break
		}
		x := &devices.Interfaces[i]
		x.Source = &libvirtxml.DomainInterfaceSource{Bridge: &libvirtxml.DomainInterfaceSourceBridge{Bridge: bridge}}
		x.VirtualPort, x.Target = nil, nil
	}
	if bridge != "" {
		// COLO compares packets in QEMU, and vhost would bypass that.
		domainxml.SetVhost(devices.Interfaces, false)
	}
	d.Devices = &devices
	element, err := metadata.FormatPairOf(d.UUID, meta, metadata.Newer{})
	if err != nil {
		return "", err
	}
	elements, err := metadata.WithPair(d.Metadata, element)
	if err != nil {
		return "", err
	}
	if original != nil {
		secondary, err := d.Marshal()
		if err != nil {
			return "", err
		}
		withoutCredentials := *original
		withoutCredentials.Definition = credentials.WithoutCookies(original.Definition, secondary)
		text, err := metadata.FormatOriginal(withoutCredentials)
		if err != nil {
			return "", err
		}
		elements += text
		d.Title = titleOf(d.Name, meta)
	}
	d.Metadata = &libvirtxml.DomainMetadata{XML: elements}
	domainxml.AddArguments(&d, arguments)
	doc, err := domainxml.Marshal(&d, g.doc)
	if err == nil && original != nil {
		doc = credentials.WithAllPasswords(doc, original.Definition)
	}
	return doc, err
}

// ReplicationMetadata returns the part of the replication metadata that follows from the guest's definition, and that is identical in
// all instances of the guest. It changes nothing.
func (g *Definition) ReplicationMetadata() ft.Replication {
	m := ft.Replication{Disk: firstQuorum, Local: exportName}
	if len(g.guest.NICs) > 0 {
		m.NetDev = g.guest.NICs[0].NetDev
		if x := g.domain.Devices.Interfaces[0].Source; x != nil && x.Bridge != nil {
			m.Bridge = x.Bridge.Bridge
		}
	}
	m.Shared, m.Sources = g.sharedDiskNames(), g.sourcesDigest
	m.TPM, _ = domainxml.TPMVersion(g.domain.Devices.TPMs) // Read has already rejected unsupported TPMs.
	if n := len(g.guest.Disks); n > 1 || len(m.Shared) > 0 {
		m.Disks = n
	}
	if n := len(g.guest.NICs); n > 1 {
		m.NICs = n
	}
	return m
}

// InArguments reports whether the guest's disk is defined in QEMU's arguments, where libvirt does not see it.
func (g *Definition) InArguments() bool { return g.diskInArguments }
