package storage

import (
	"context"
	"fmt"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/machine/luks"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/diskxml"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// The agent never reads the value of a secret. libvirt passes the value directly to QEMU and qemu-img, so secrets may be
// private.

// SecretUUID returns the UUID of a secret, given its UUID or its usage (virSecretLookupByUUID, virSecretLookupByUsage).
func (st *Store) SecretUUID(ctx context.Context, secret string) (uuid string, err error) {
	err = st.daemon.Query(ctx, func(k *daemon.Conn) error {
		s, err := daemon.Call(ctx, k, "secret "+secret, func(lv driver.Link) (libvirt.Secret, error) {
			if id, err := driver.ParseUUID(secret); err == nil {
				return lv.SecretLookupByUUID(id)
			}
			return lv.SecretLookupByUsage(int32(libvirt.SecretUsageTypeVolume), secret)
		})
		uuid = driver.FormatUUID(s.UUID)
		return err
	})
	return uuid, err
}

// MissingSecret checks that this host has the secrets of all encrypted disks in a definition. It returns a message that names
// the first missing secret and the commands to add it, or an empty string if none is missing.
func (st *Store) MissingSecret(ctx context.Context, doc string) (why string, err error) {
	_, err = st.Editor().EachDisk(doc, func(_ diskxml.Storage, x *libvirtxml.DomainDisk) (bool, error) {
		for _, e := range diskxml.Encryptions(x) {
			if why != "" || diskxml.SecretOf(e) == "" || x.Target == nil {
				continue
			}
			if _, err := st.SecretUUID(ctx, diskxml.SecretOf(e)); daemon.IsCode(err, libvirt.ErrNoSecret) {
				why = missingSecretMessage(x.Target.Dev, e.Secrets[0])
			} else if err != nil {
				return false, err
			}
		}
		return false, nil
	})
	return why, err
}

func missingSecretMessage(disk string, s libvirtxml.DomainDiskSecret) string {
	if s.UUID == "" {
		disk += " (usage " + text.Shell(s.Usage) + ")"
		s.UUID = "UUID"
	}
	return fmt.Sprintf("the secret of disk %s is missing there. Copy it with virsh secret-dumpxml, virsh secret-define and %s", disk, SetValueCommand(s.UUID))
}

// SetValueCommand returns the command with which a user sets the value of a secret.
func SetValueCommand(uuid string) string {
	return "virsh secret-set-value " + text.Shell(uuid) + " --interactive"
}

// CreateEncryptedImage is like CreateImage, for a LUKS image. The image gets its own key, which this host's value of the secret
// unlocks.
func (st *Store) CreateEncryptedImage(ctx context.Context, disk ft.DiskSpec, bytes uint64) error {
	uuid, err := st.SecretUUID(ctx, disk.Secret)
	if err != nil {
		return err
	}
	// libvirt adds 2 MiB for the header, which is slightly more than needed, and LVM would round up by an extent.
	if strings.HasPrefix(disk.Image, "/dev/") {
		bytes -= bytes % (1 << 20)
	}
	v := newVolume(disk.Image, disk.Format, bytes)
	v.Target.Encryption = &libvirtxml.StorageEncryption{Format: "luks", Secret: &libvirtxml.StorageEncryptionSecret{Type: "passphrase", UUID: uuid}}
	err = luks.RetryTiming(func() error { return st.createVolume(ctx, disk.Image, v) })
	if daemon.IsCode(err, libvirt.ErrNoSecret) {
		return &ft.Refusal{Code: ft.RefusedDisk, Detail: "a secret has no value on the replica's host; on that host, run " + SetValueCommand(uuid)}
	}
	return err
}

// FindSecret returns the UUID of a libvirt secret, given its UUID or its usage.
func (st *Store) FindSecret(ctx context.Context, secret string) (string, error) {
	uuid, err := st.SecretUUID(ctx, secret)
	if daemon.IsCode(err, libvirt.ErrNoSecret) {
		err = fmt.Errorf("libvirt has no secret %s; create it on each host with virsh secret-define and virsh secret-set-value, with any value", text.Shell(secret))
	}
	return uuid, err
}
