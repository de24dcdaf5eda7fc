package virt

import (
	"context"
	"errors"
	"path"
	"strings"
	"time"

	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/credentials"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/editor"
	"ftagent/internal/machine/virtxml/metadata"
	"ftagent/internal/machine/virtxml/secondary"

	"github.com/digitalocean/go-libvirt"
)

// This file has the basic operations on guests: read the XML, define, start, stop and undefine. A "definition" is a guest's libvirt
// XML. Each operation runs on a task connection, which is a connection of its own, so that a slow call cannot delay other guests.

const (
	// shutdownTimeout limits virDomainShutdown, which waits up to a minute if the guest agent performs the shutdown.
	shutdownTimeout = 70 * time.Second
	// destroyTimeout limits virDomainDestroy, which gives QEMU time to write its data.
	destroyTimeout = 40 * time.Second
)

// DomainXML returns the definition with which a guest will start next time (virDomainGetXMLDesc,
// VIR_DOMAIN_XML_INACTIVE and SECURE).
func (c *Client) DomainXML(ctx context.Context, uuid string) (string, error) {
	return c.guestXML(ctx, uuid, libvirt.DomainXMLInactive|libvirt.DomainXMLSecure)
}

// RunningXML returns the definition of the running guest, with the ids of its devices.
func (c *Client) RunningXML(ctx context.Context, uuid string) (string, error) {
	return c.guestXML(ctx, uuid, 0)
}

// PortableXML returns the definition of the running guest in a form for another host (VIR_DOMAIN_XML_MIGRATABLE).
func (c *Client) PortableXML(ctx context.Context, uuid string) (string, error) {
	return c.guestXML(ctx, uuid, libvirt.DomainXMLMigratable|libvirt.DomainXMLSecure)
}

func (c *Client) guestXML(ctx context.Context, uuid string, flags libvirt.DomainXMLFlags) (doc string, err error) {
	err = c.daemon.OnGuest(ctx, uuid, "xml of guest", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) (err error) {
		doc, err = lv.DomainGetXMLDesc(dom, flags)
		return err
	})
	return doc, err
}

// OriginalDefinition returns a guest's definition as its user made it, and whether the guest is transient or has autostart
// (virDomainIsPersistent, virDomainGetAutostart). For a transient guest, the definition is derived from the live XML.
func (c *Client) OriginalDefinition(ctx context.Context, uuid string) (original wire.OriginalDomain, err error) {
	err = c.daemon.OnGuest(ctx, uuid, "definition of guest", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) error {
		persistent, err := lv.DomainIsPersistent(dom)
		if err != nil {
			return err
		}
		flags := libvirt.DomainXMLInactive | libvirt.DomainXMLSecure
		if persistent == 0 {
			original.Transient = true
			flags = libvirt.DomainXMLMigratable | libvirt.DomainXMLSecure
		} else {
			auto, err := lv.DomainGetAutostart(dom)
			if err != nil {
				return err
			}
			original.Autostart = auto != 0
		}
		original.Definition, err = lv.DomainGetXMLDesc(dom, flags)
		return err
	})
	if err == nil && original.Transient {
		// The live XML is stripped of anything that was added for the process to wait as a replica.
		original.Definition, err = secondary.WithoutSettings(original.Definition)
	}
	return original, err
}

// RestoreDefinition restores what OriginalDefinition returned: the guest's definition, whether it is transient, and its
// autostart flag. The name, console passwords, the cookies of web disks and the group metadata are taken from its current XML.
// For a persistent guest, it also removes the stored copy of the definition from the live metadata.
func (c *Client) RestoreDefinition(ctx context.Context, uuid string, original wire.OriginalDomain) error {
	if err := c.Retitle(ctx, uuid, original.Definition); err != nil {
		return err
	}
	if original.Transient {
		return c.Undefine(ctx, uuid)
	}
	live, err := c.guestXML(ctx, uuid, libvirt.DomainXMLSecure)
	if err != nil {
		return err
	}
	if original.Definition, err = editor.WithNameOf(original.Definition, live); err != nil {
		return err
	}
	if !credentials.HasPassword(original.Definition) { // A definition from the metadata has no passwords.
		original.Definition = credentials.WithPasswords(original.Definition, live)
	}
	if strings.Contains(original.Definition, "protocol=") { // A recently changed network medium appears only in the definition for the next start.
		next, err := c.DomainXML(ctx, uuid)
		if err != nil {
			return err
		}
		original.Definition = credentials.WithCookies(credentials.WithCookies(original.Definition, next), live)
	}
	if err := c.Define(ctx, original.Definition); err != nil {
		return err
	}
	if err := c.SetAutostart(ctx, uuid, original.Autostart); err != nil {
		return err
	}
	if strings.Contains(live, metadata.GroupNamespace) || strings.Contains(original.Definition, metadata.GroupNamespace) { // The group may have changed since the definition was stored.
		current, err := domainxml.Summarize(live)
		if err != nil {
			return err
		}
		if err := c.SetGroup(ctx, uuid, current.Group); err != nil {
			return err
		}
	}
	return c.daemon.OnGuest(ctx, uuid, "metadata of", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) error {
		if active, err := lv.DomainIsActive(dom); err != nil || active == 0 {
			return err
		}
		err := lv.DomainSetMetadata(dom, int32(libvirt.DomainMetadataElement), nil, nil, libvirt.OptString{metadata.OriginalNamespace}, libvirt.DomainAffectLive)
		if daemon.IsCode(err, libvirt.ErrNoDomainMetadata) {
			return nil
		}
		return err
	})
}

// Define creates or replaces the definition of a guest (virDomainDefineXML).
func (c *Client) Define(ctx context.Context, doc string) error {
	return c.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		dom, err := daemon.Call(ctx, k, "define", func(lv driver.Link) (libvirt.Domain, error) {
			return lv.DomainDefineXMLFlags(doc, libvirt.DomainDefineValidate)
		})
		c.RecordChange(driver.FormatUUID(dom.UUID))
		return err
	})
}

// Start starts a defined guest (virDomainCreate). It is not an error if the guest already runs.
func (c *Client) Start(ctx context.Context, uuid string) error { return c.start(ctx, uuid, 0) }

// StartPaused is like Start, but leaves the guest paused (VIR_DOMAIN_START_PAUSED). A managed save image is restored.
func (c *Client) StartPaused(ctx context.Context, uuid string) error {
	return c.start(ctx, uuid, libvirt.DomainStartPaused)
}

// StartWaiting starts a guest whose QEMU waits for an incoming migration. It uses VIR_DOMAIN_START_PAUSED, so that libvirt
// regards the guest as paused by a user. Without the flag, the guest would stay "starting up", and a restart of libvirtd would
// destroy it. A managed save image is not used (VIR_DOMAIN_START_FORCE_BOOT). disks are optional additional disks from
// Definition.DisksToAttach.
func (c *Client) StartWaiting(ctx context.Context, uuid string, disks ...string) error {
	if len(disks) > 0 {
		return c.startWithDisks(ctx, uuid, disks)
	}
	return c.start(ctx, uuid, libvirt.DomainStartPaused|libvirt.DomainStartForceBoot)
}

func (c *Client) start(ctx context.Context, uuid string, flags libvirt.DomainCreateFlags) error {
	return c.daemon.OnGuest(ctx, uuid, "start", daemon.StartTimeout, func(lv driver.Link, dom libvirt.Domain) error {
		if active, err := lv.DomainIsActive(dom); err != nil || active > 0 {
			return err
		}
		_, err := lv.DomainCreateWithFlags(dom, uint32(flags))
		return err
	})
}

// Shutdown asks a running guest to shut down, through its guest agent or ACPI (virDomainShutdown).
func (c *Client) Shutdown(ctx context.Context, uuid string) error {
	return c.daemon.OnGuest(ctx, uuid, "shut down", shutdownTimeout, func(lv driver.Link, dom libvirt.Domain) error { return lv.DomainShutdown(dom) })
}

// Destroy stops a guest immediately (virDomainDestroy). It is not an error if the guest does not run or does not exist.
func (c *Client) Destroy(ctx context.Context, uuid string) error {
	err := c.daemon.OnGuest(ctx, uuid, "destroy", destroyTimeout, func(lv driver.Link, dom libvirt.Domain) error {
		if active, err := lv.DomainIsActive(dom); err != nil || active == 0 {
			return err
		}
		return lv.DomainDestroyFlags(dom, 0)
	})
	if errors.Is(err, daemon.ErrNoGuest) {
		return nil
	}
	return err
}

// Quit terminates the QEMU of a running guest gracefully, so that QEMU first flushes all data to the images (virDomainDestroy
// with VIR_DOMAIN_DESTROY_GRACEFUL). It fails if the guest is not running, or if QEMU takes too long to exit.
func (c *Client) Quit(ctx context.Context, uuid string) error {
	return c.daemon.OnGuest(ctx, uuid, "end", destroyTimeout, func(lv driver.Link, dom libvirt.Domain) error {
		return lv.DomainDestroyFlags(dom, libvirt.DomainDestroyGraceful)
	})
}

// firstLibvirtWithTPMFlags is the first libvirt version with undefine flags that keep or delete a TPM's state.
const firstLibvirtWithTPMFlags = 8009000

// Undefine deletes the definition of a guest (virDomainUndefineFlags). It is not an error if there is none. Disk images are
// kept. The UEFI variables and the TPM state are deleted, unless the guest is running or they are on shared storage, where the
// guest may be using them on another host.
func (c *Client) Undefine(ctx context.Context, uuid string) error {
	doc, err := c.DomainXML(ctx, uuid)
	if errors.Is(err, daemon.ErrNoGuest) {
		return nil
	} else if err != nil {
		return err
	}
	keepNVRAM, err := c.othersUseNVRAM(ctx, doc)
	if err != nil {
		return err
	}
	keepTPM := c.IsOnSharedStorage(ctx, path.Join(domainxml.TPMStateDir, uuid))
	err = c.daemon.OnGuest(ctx, uuid, "undefine", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) error {
		if persistent, err := lv.DomainIsPersistent(dom); err != nil || persistent == 0 {
			return err
		}
		active, err := lv.DomainIsActive(dom)
		if err != nil {
			return err
		}
		nvram, tpm := libvirt.DomainUndefineNvram, libvirt.DomainUndefineTpm
		if active != 0 || keepNVRAM {
			nvram = libvirt.DomainUndefineKeepNvram
		}
		if active != 0 || keepTPM {
			tpm = libvirt.DomainUndefineKeepTpm
		}
		// An older libvirt rejects both TPM flags, and deletes the state unless the definition has persistent_state='yes'. If a
		// TPM's state must be kept, the flag stays, so that the call fails instead of losing the state.
		mayDeleteTPM := tpm == libvirt.DomainUndefineTpm || !strings.Contains(doc, "<tpm")
		if v, err := lv.ConnectGetLibVersion(); err == nil && v < firstLibvirtWithTPMFlags && mayDeleteTPM {
			tpm = 0
		}
		stateFlags := nvram | tpm
		c.ExpectUndefine(uuid)
		return lv.DomainUndefineFlags(dom, libvirt.DomainUndefineManagedSave|libvirt.DomainUndefineSnapshotsMetadata|libvirt.DomainUndefineCheckpointsMetadata|stateFlags)
	})
	if errors.Is(err, daemon.ErrNoGuest) {
		return nil
	}
	return err
}
