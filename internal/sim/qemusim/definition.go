package qemusim

import (
	"cmp"
	"errors"
	"slices"

	json "github.com/go-json-experiment/json/v1"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Definition stands in for a guest's libvirt XML, and is serialised as JSON. It implements protect.Definition.
type Definition struct {
	UUID, Name string
	Disks      []ft.DiskSpec
	NICs       []NIC
	// Arguments means that the disk is given in QEMU's arguments, as the first version did.
	Arguments bool                     `json:",omitempty"`
	Shared    []ft.SharedDisk          `json:",omitempty"`
	Files     bool                     `json:",omitempty"` // the shared disks are files, whose ownership libvirt changes
	Threads   bool                     `json:",omitempty"` // its disks use an I/O thread
	Pinned    bool                     `json:",omitempty"` // its disks are on a SCSI controller with an I/O thread
	Batches   bool                     `json:",omitempty"` // its QEMU is 10.0, whose I/O threads batch interrupts
	Discards  bool                     `json:",omitempty"` // it may discard blocks of its first disk
	UEFI      bool                     `json:",omitempty"` // its firmware stores variables
	TPM       string                   `json:",omitempty"` // the version of its TPM
	Waits     bool                     `json:",omitempty"` // its QEMU is started with -incoming
	Ports     ft.Ports                 // on which QEMU listens because of its arguments
	Pair      *ft.PairMetadata         `json:",omitempty"` // its metadata
	Back      *wire.OriginalDomain     `json:",omitempty"` // for a secondary: its original definition, used when it is promoted
	Origins   map[string]ft.DiskOrigin `json:",omitempty"` // the original locations of images that have other paths here
	Media     []ft.Medium              `json:",omitempty"`
	Chain     bool                     `json:",omitempty"` // it names a backing chain for its disks
	Unfit     string                   `json:",omitempty"` // why it cannot be protected, such as an NVDIMM; empty if it can
	Other     string                   `json:",omitempty"` // anything else that a user has defined
	Group     *ft.GroupMetadata        `json:",omitempty"` // the metadata of its group
	Demand    ft.Resources             `json:",omitzero"`
	HostCPU   *ft.HostCPU              `json:",omitempty"`
	CopyGiB   int64                    `json:",omitempty"`

	ErrorPolicies map[string]string `json:",omitempty"` // the error policies of its disks, by target
	AddedPolicies []string          `json:",omitempty"` // the disks whose error policy ftagent has set
	SATA          bool              `json:",omitempty"` // its disks are on the SATA bus, where QEMU does not count failed requests
}

// NIC is a network interface.
type NIC struct {
	ft.NICSpec
	Bridge string
	VHost  bool   // its packets bypass QEMU
	Unfit  string `json:",omitempty"` // why a replica cannot have this interface; empty if it can
}

// Ordinary returns an ordinary guest with this number of disks and network interfaces.
func Ordinary(uuid, name string, disks, nics int) Definition {
	d := Definition{UUID: uuid, Name: name}
	for i := range disks {
		letter := string(rune('a' + i))
		k := ft.DiskSpec{Target: "vd" + letter, Device: "virtio-disk" + string(rune('0'+i)), Image: "/images/" + name + ".qcow2", Format: "qcow2"}
		if i > 0 {
			k.Target = "sd" + letter
			k.Device = "scsi0-0-0-" + string(rune('0'+i))
			k.Image = "/images/" + name + "-" + letter + ".qcow2"
		}
		d.Disks = append(d.Disks, k)
	}
	for i := range nics {
		d.NICs = append(d.NICs, NIC{NICSpec: ft.NICSpec{NetDev: "hostnet" + string(rune('0'+i)), Virtio: true}, Bridge: "br" + string(rune('0'+i))})
	}
	return d
}

// InTheOldWay returns the guest as the first version of ftagent defined a primary, with its disk in QEMU's arguments.
func (d Definition) InTheOldWay() Definition {
	d.Arguments = true
	d.Disks = []ft.DiskSpec{{Device: "vd0", Image: d.Disks[0].Image, Format: d.Disks[0].Format}}
	return d
}

// WithVhost returns the guest with virtio interfaces that use vhost, or whose packets QEMU handles.
func (d Definition) WithVhost(on bool) Definition {
	d.NICs = slices.Clone(d.NICs)
	for i, n := range d.NICs {
		d.NICs[i].VHost, d.NICs[i].InQEMU = on && n.Virtio, !on && n.Virtio
	}
	return d
}

// Doc returns the definition serialised as JSON.
func (d Definition) Doc() string {
	doc := document{Definition: d}
	for _, k := range d.Disks {
		doc.Secrets = append(doc.Secrets, k.Secret)
	}
	if cmp.Or(doc.Secrets...) == "" {
		doc.Secrets = nil
	}
	if d.Pair != nil && d.Pair.Replication != nil {
		doc.Images = d.Pair.Replication.Images
	}
	b, err := json.Marshal(doc)
	if err != nil {
		panic("qemusim: a definition that is no JSON: " + err.Error()) // cannot happen: strings and numbers only
	}
	return string(b)
}

// Read parses a definition that Doc has serialised.
func Read(doc string) (Definition, error) {
	var d document
	err := json.Unmarshal([]byte(doc), &d)
	if len(d.Images) > 0 {
		d.Pair.Replication.Images = d.Images
	}
	for i, secret := range d.Secrets {
		d.Disks[i].Secret = secret
	}
	return d.Definition, err
}

// document is a Definition with the part of its metadata that libvirt stores, but that has no JSON key.
type document struct {
	Definition
	Images  []string `json:",omitempty"`
	Secrets []string `json:",omitempty"` // the secrets of its disks
}

// Guest returns what the drivers need to know about the guest.
func (d Definition) Guest() ft.GuestSpec {
	g := ft.GuestSpec{UUID: d.UUID, Name: d.Name, Disks: d.ordered(), UEFI: d.UEFI, Shared: d.Shared}
	g.Unfit.Any = d.Unfit
	g.Disks = slices.Clone(g.Disks)
	for i := range g.Disks {
		g.Disks[i].ErrorPolicy = d.ErrorPolicies[g.Disks[i].Target]
		g.Disks[i].SATA = d.SATA
	}
	if d.Discards && len(g.Disks) > 0 {
		g.Disks[0].Discard = true
	}
	for _, n := range d.NICs {
		g.NICs = append(g.NICs, n.NICSpec)
		g.Unfit.Mirror += n.Unfit
	}
	return g
}

// ordered returns the disks in the order of their replica's exports (ft.Replication.DiskOrder).
func (d Definition) ordered() []ft.DiskSpec {
	if d.Pair == nil || d.Pair.Replication == nil || len(d.Pair.Replication.DiskOrder) == 0 {
		return d.Disks
	}
	all, order := slices.Clone(d.Disks), d.Pair.Replication.DiskOrder
	place := func(k ft.DiskSpec) int {
		if i := slices.Index(order, k.Target); i >= 0 {
			return i
		}
		return len(order)
	}
	slices.SortStableFunc(all, func(a, b ft.DiskSpec) int { return place(a) - place(b) })
	return all
}

// Machine returns a summary of the devices that must match on both sides of a migration.
func (d Definition) Machine() (all string) {
	for _, k := range d.ordered() {
		all += k.Target + " "
	}
	for _, n := range d.NICs {
		all += n.NetDev + " "
	}
	return all
}

// ReplicationMetadata returns the replication metadata that primary and secondary have in common.
func (d Definition) ReplicationMetadata() ft.Replication {
	m := ft.Replication{NetDev: d.NICs[0].NetDev, Bridge: d.NICs[0].Bridge, Disk: "colo-disk0", Local: "parent0"}
	for _, k := range d.Shared {
		m.Shared = append(m.Shared, k.Target)
	}
	m.Sources, m.TPM = d.sources(), d.TPM
	if d.Waits && d.Pair != nil {
		m.Shared = d.Pair.Replication.Shared
	}
	if n := len(d.Disks); n > 1 || len(m.Shared) > 0 {
		m.Disks = n
	}
	if n := len(d.NICs); n > 1 {
		m.NICs = n
	}
	return m
}

func (d Definition) sources() (all string) {
	for _, k := range d.Shared {
		all += k.Path + ";"
	}
	return all
}

// InArguments reports whether the disk is given in QEMU's arguments.
func (d Definition) InArguments() bool { return d.Arguments }

// WithOrdinaryDisk returns the serialised definition without QEMU arguments.
func (d Definition) WithOrdinaryDisk() (string, error) {
	d.Arguments = false
	return d.Doc(), nil
}

// Secondary returns the serialised definition of a secondary or replica, which waits for an incoming migration.
func (d Definition) Secondary(meta ft.PairMetadata, original *wire.OriginalDomain, isolated, _ string, ports ft.Ports) (string, error) {
	if meta.Mechanism == ft.MechanismMirror {
		d.Waits = true
		d.Pair = &meta
		d.Back = original
		d.Shared = nil
		d.Pinned = false
		d.Chain = false
		if original != nil {
			d.setReplicaErrorPolicies(original.Definition)
		}
		return d.Doc(), nil
	}
	d = d.onBridge(isolated)
	d.Waits = true
	d.Pair = &meta
	d.Back = original
	d.Ports = ports
	return d.Doc(), nil
}

// OriginalDefinition returns what a secondary becomes when it is promoted.
func (d Definition) OriginalDefinition(meta ft.PairMetadata) (wire.OriginalDomain, error) {
	if d.Back != nil {
		return *d.Back, nil
	}
	if !d.Arguments {
		return wire.OriginalDomain{}, errors.New("the definition does not record its original settings as a primary")
	}
	d = d.onBridge(meta.Replication.Bridge)
	d.Waits = false
	d.Pair = &meta
	d.Ports = ft.Ports{}
	return wire.OriginalDomain{Definition: d.Doc()}, nil
}

func (d Definition) onBridge(bridge string) Definition {
	d.NICs = slices.Clone(d.NICs)
	for i := range d.NICs {
		d.NICs[i].Bridge, d.NICs[i].VHost = bridge, false
	}
	return d
}
