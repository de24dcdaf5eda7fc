package secondary

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"

	"libvirt.org/go/libvirtxml"
)

// A replica is a paused QEMU process on another host, into which the guest can be live-migrated. That process gets the guest's
// disks on shared storage only when the guest is about to move there. If the move is abandoned, the process exits while the
// guest keeps running on its old host. libvirt would then reset the files' owner to root, which affects all hosts and would
// lock the running guest out. This file therefore defines these disks with relabelling (libvirt's change of a file's owner and
// SELinux label) turned off.

// DisksToAttach returns the XML of the guest's disks, to be passed to StartWaiting. It returns nil if the guest has no disk on
// shared storage. Local disks are listed with only their target names. They keep their place in the list, because libvirt boots
// from the first disk unless the definition says otherwise.
func (g *Definition) DisksToAttach() (all []string, err error) {
	if len(g.guest.Shared) == 0 {
		return nil, nil
	}
	for _, disk := range g.allDisks {
		if !g.isShared(&disk) {
			disk = libvirtxml.DomainDisk{Target: disk.Target}
		}
		doc, err := disk.Marshal()
		if err != nil {
			return nil, err
		}
		var clone libvirtxml.DomainDisk // Marshalling and unmarshalling makes a deep copy.
		if err := clone.Unmarshal(doc); err != nil {
			return nil, err
		}
		clone.Alias = nil
		if clone.Source != nil {
			clone.Source.Index = 0
		}
		if labels := g.sharedLabelsOf(&clone); labels != nil {
			*labels = g.withoutRelabelling(*labels)
		}
		if disk.Source != nil { // Local disks have only a target name, and no source.
			doc, err = domainxml.MarshalDevice(&clone, &disk, g.doc, "disk", disk.Target.Dev)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, doc)
	}
	return all, nil
}

// sharedLabelsOf returns a pointer to the security labels of a disk whose file labels are seen by all hosts, and nil for any
// other disk. A block device has its own owner on each host. Disks marked <shareable/> also yield nil, because libvirt does not
// reset their labels.
func (g *Definition) sharedLabelsOf(x *libvirtxml.DomainDisk) *[]libvirtxml.DomainDeviceSecLabel {
	if !g.isShared(x) || x.Source == nil {
		return nil
	}
	if x.Shareable != nil || strings.HasPrefix(g.storage.File(x), "/dev/") {
		return nil
	}
	switch {
	case x.Source.File != nil:
		return &x.Source.File.SecLabel
	case x.Source.Volume != nil:
		return &x.Source.Volume.SecLabel
	}
	return nil
}

// relabellingModels returns the security models (dac, selinux) that relabel a file of the running guest. fileLabels holds the
// file's own <seclabel> elements, which can turn relabelling off. AppArmor does not change files.
func (g *Definition) relabellingModels(fileLabels []libvirtxml.DomainDeviceSecLabel) (models []string) {
	for _, l := range g.domain.SecLabel {
		exempt := slices.ContainsFunc(fileLabels, func(o libvirtxml.DomainDeviceSecLabel) bool { return o.Model == l.Model && o.Relabel == "no" })
		labelsFiles := l.Model == "dac" || l.Model == "selinux"
		if labelsFiles && l.Relabel == "yes" && !exempt {
			models = append(models, l.Model)
		}
	}
	return models
}

// withoutRelabelling returns a file's <seclabel> elements, extended so that libvirt does not relabel the file.
func (g *Definition) withoutRelabelling(fileLabels []libvirtxml.DomainDeviceSecLabel) []libvirtxml.DomainDeviceSecLabel {
	for _, model := range g.relabellingModels(fileLabels) {
		fileLabels = slices.DeleteFunc(fileLabels, func(l libvirtxml.DomainDeviceSecLabel) bool { return l.Model == model })
		fileLabels = append(fileLabels, libvirtxml.DomainDeviceSecLabel{Model: model, Relabel: "no"})
	}
	return fileLabels
}

// WithDisks adds the disks from DisksToAttach that a definition does not have yet, and sorts all disks into the order of that
// list.
func WithDisks(doc string, disks []string) (string, error) {
	var d libvirtxml.Domain
	err := d.Unmarshal(doc)
	if err == nil {
		d.Metadata, err = metadata.Read(doc)
	}
	if err != nil || d.Devices == nil {
		return "", fmt.Errorf("domain xml: %w", cmp.Or(err, errors.New("no devices")))
	}
	var all []libvirtxml.DomainDisk
	rest := d.Devices.Disks
	for _, text := range disks {
		var x libvirtxml.DomainDisk
		if err := x.Unmarshal(text); err != nil || x.Target == nil {
			return "", fmt.Errorf("disk xml: %w", cmp.Or(err, errors.New("no target")))
		}
		if i := slices.IndexFunc(rest, func(o libvirtxml.DomainDisk) bool { return o.Target.Dev == x.Target.Dev }); i >= 0 {
			x = rest[i]
			rest = slices.Delete(rest, i, i+1)
		} else if end := strings.LastIndex(doc, "</devices>"); end >= 0 {
			doc = doc[:end] + text + doc[end:] // marshal restores unknown XML from doc.
		}
		all = append(all, x)
	}
	d.Devices.Disks = append(all, rest...)
	return domainxml.Marshal(&d, doc)
}
