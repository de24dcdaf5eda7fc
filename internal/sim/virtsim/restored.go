package virtsim

import (
	"context"
	"encoding/xml"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// A restore builds real XML for a new guest, and for the disks that get new images. This file turns that XML into simulated definitions.

// restoredXML has the parts of a restored guest's XML that the simulation supports.
type restoredXML struct {
	Name      string `xml:"name"`
	UUID      string `xml:"uuid"`
	MemoryMiB int64  `xml:"memory"`
	Disks     []struct {
		Source struct {
			File string `xml:"file,attr"`
		} `xml:"source"`
		Target struct {
			Dev string `xml:"dev,attr"`
		} `xml:"target"`
	} `xml:"devices>disk"`
}

func isXML(doc string) bool { return strings.HasPrefix(doc, "<") }

// readDefinition parses a simulated definition, or the XML of a restore.
func readDefinition(doc string) (qemusim.Definition, error) {
	if !isXML(doc) {
		return qemusim.Read(doc)
	}
	var restored restoredXML
	if err := xml.Unmarshal([]byte(doc), &restored); err != nil {
		return qemusim.Definition{}, err
	}
	def := qemusim.Ordinary(restored.UUID, restored.Name, len(restored.Disks), 1)
	def.Demand = ft.Resources{CPU: 1, MemoryMiB: restored.MemoryMiB, DiskGiB: 1}
	for i, disk := range restored.Disks {
		def.Disks[i].Target = disk.Target.Dev
		def.Disks[i].Image = disk.Source.File
	}
	return def, nil
}

// withNewImages returns a guest's definition with the images that the XML of its rollback names.
func withNewImages(doc, restored string) (string, error) {
	def, err := qemusim.Read(doc)
	if err != nil {
		return "", err
	}
	source, err := readDefinition(restored)
	for _, disk := range source.Disks {
		if i := slices.IndexFunc(def.Disks, func(own ft.DiskSpec) bool { return own.Target == disk.Target }); i >= 0 {
			def.Disks[i].Image = disk.Image
		}
	}
	return def.Doc(), err
}

// TryDefinition returns the error with which Define would refuse a definition. Like the real client, which tries it under a
// temporary name, it does not notice that another guest has the name.
func (l libvirt) TryDefinition(_ context.Context, doc string) error {
	_, err := readDefinition(doc)
	return err
}

// Define also accepts the XML of a restore. If a restore has filled the guest's first image, the guest gets that content.
func (l libvirt) Define(ctx context.Context, doc string) error {
	def, err := readDefinition(doc)
	if err != nil {
		return err
	}
	if err := l.Host.Define(ctx, def.Doc()); err != nil || len(def.Disks) == 0 {
		return err
	}
	h := l.of
	h.c.world.Lock()
	defer h.c.world.Unlock()
	if content, filled := h.journals[def.Disks[0].Image]; filled {
		delete(h.journals, def.Disks[0].Image)
		h.c.Rewritten(h.name, def.UUID, h.kvm.ChangeImages(def.UUID), content)
	}
	return nil
}

// StartTemporary accepts the switch of a rehearsal. The simulation has no packets to forward, and no list of guests shows a switch.
func (l libvirt) StartTemporary(ctx context.Context, uuid, doc string) error {
	def, err := readDefinition(doc)
	if err != nil {
		return err
	}
	if def.UUID != uuid || uuid != ft.RehearsalSwitchUUID {
		return fmt.Errorf("%s is not the UUID of a temporary guest", def.UUID)
	}
	return l.of.Ping(ctx)
}

// PingGuestAgent reports that no guest agent responds, because the guests of a restore have none.
func (l libvirt) PingGuestAgent(ctx context.Context, uuid string) (bool, error) {
	_, err := l.Guest(ctx, uuid)
	return false, err
}

// EraseImages deletes all images of a host that is powered off, as if its disk were replaced. If definitions is true, libvirt
// also loses its guests, without sending an event.
func (h *Host) EraseImages(definitions bool) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.journals = nil
	h.kvm.Erase(definitions)
}
