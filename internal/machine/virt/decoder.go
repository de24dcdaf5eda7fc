package virt

import (
	"context"
	"crypto/rand"
	"errors"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/temporary"

	"github.com/digitalocean/go-libvirt"
)

// libvirt reveals a private secret only to a QEMU process. To read the encrypted image of a guest that is shut off, the agent
// therefore starts a decoder: a temporary, paused guest whose QEMU decrypts the image. The decoder reads the image from the
// agent over NBD, so it neither locks nor relabels the file.

// WithDecoder starts a decoder with the image as its only disk, and calls work with the decoder's UUID. doc is the definition
// of the guest that owns the image. libvirt destroys the decoder when work has returned, or if the agent dies.
func (c *Client) WithDecoder(ctx context.Context, doc string, image temporary.ServedImage, work func(uuid string) error) error {
	guest, err := domainxml.Read(doc)
	if err != nil {
		return err
	}
	if image.Secret != "" {
		if image.Secret, err = c.SecretUUID(ctx, image.Secret); err != nil {
			return err
		}
	}
	var random [6]byte
	_, _ = rand.Read(random[:]) // rand.Read never fails.
	decoder := temporary.Decoder(guest, random)
	domainXML, domainErr := decoder.Marshal()
	diskXML, diskErr := temporary.DecoderDisk(image).Marshal()
	if err := errors.Join(domainErr, diskErr); err != nil {
		return err
	}
	return c.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		defer k.Close() // Closing the connection destroys the decoder.
		_, err := daemon.CallWithTimeout(ctx, k, daemon.StartTimeout, "decoder of an image", func(lv driver.Link) (libvirt.Domain, error) {
			dom, err := lv.DomainCreateXML(domainXML, libvirt.DomainStartPaused|libvirt.DomainStartAutodestroy)
			if err != nil {
				return dom, err
			}
			// The disk is hot-plugged, because on QEMU's command line any local user could read the export's name before QEMU
			// has used it.
			return dom, lv.DomainAttachDeviceFlags(dom, diskXML, uint32(libvirt.DomainDeviceModifyLive))
		})
		if err != nil {
			return err
		}
		return work(decoder.UUID)
	})
}
