package agent

import (
	"context"

	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/protect/mirror/offcopy"
	"ftagent/internal/host/protect/mirror/points"
	"ftagent/internal/machine/diskimage"
	"ftagent/internal/machine/virtxml/temporary"
)

// A guest that is shut off has no QEMU that could send its disks to a replica, so the agent opens the images and copies them
// itself (see package offcopy). An encrypted image is read through a decoder: a temporary, paused guest whose QEMU decrypts it.

var (
	_ mirror.OffLibvirt = protectLibvirt{}
	_ points.Libvirt    = protectLibvirt{}
)

// OpenOffDisk implements mirror.OffLibvirt.
func (h protectLibvirt) OpenOffDisk(ctx context.Context, doc, target string) (_ offcopy.GuestDisk, err error) {
	var disk *diskimage.Disk
	if target == datapath.VariablesDisk {
		disk, err = h.OpenVariables(ctx, doc)
	} else {
		disk, err = h.OpenDisk(ctx, doc, target)
	}
	if disk == nil {
		return nil, err
	}
	return offDisk{disk, h, doc}, nil
}

// offDisk is a disk of a shut-off guest, opened for copying to a replica. It implements offcopy.GuestDisk.
type offDisk struct {
	*diskimage.Disk
	libvirt    protectLibvirt
	definition string
}

func (d offDisk) Transfer(ctx context.Context, j offcopy.Job) error {
	return d.libvirt.WhileDecoded(ctx, d.definition, d.Encoded(), j.DialDecoder, func() error { return j.Run(ctx, d.Disk) })
}

// WhileDecoded starts a decoder for each of the images, runs work, and then stops the decoders. It recurses once per image. doc
// is the libvirt definition of the images' guest.
func (h protectLibvirt) WhileDecoded(ctx context.Context, doc string, images []*diskimage.Encoded, dial offcopy.DialDecoder, work func() error) error {
	if len(images) == 0 {
		return work()
	}
	ctx, cancel := context.WithCancel(ctx) // closes the connection to the decoder
	defer cancel()
	image := images[0]
	return offcopy.WhileServed(ctx, image, func(port int, export string) error {
		served := temporary.ServedImage{Source: image.Source, Port: port, Export: export}
		return h.WithDecoder(ctx, doc, served, func(uuid string) (err error) {
			if image.Decoder, err = dial(ctx, uuid); err != nil {
				return err
			}
			return h.WhileDecoded(ctx, doc, images[1:], dial, work)
		})
	})
}
