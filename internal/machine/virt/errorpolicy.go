package virt

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/metadata"
	"ftagent/internal/machine/virtxml/xmltree"

	"github.com/digitalocean/go-libvirt"
)

// A mirrored guest must be paused when its disk fails, so that it can continue from its replica without seeing the error. This
// file sets that error policy on the disks for which the user has chosen none. A metadata element lists those disks, and
// travels with the definition, so that any host can remove the policy when the protection ends.
//
// Each disk is updated alone (virDomainUpdateDeviceFlags). Replacing the whole definition could undo a concurrent virsh command.

// AddErrorPolicy sets error_policy='stop' on those of the given disks that have no error policy in a guest's persistent
// definition. It does nothing for a transient guest. A running QEMU process keeps its policy.
func (c *Client) AddErrorPolicy(ctx context.Context, uuid string, targets []string) error {
	return c.editErrorPolicy(ctx, uuid, func(e errorPolicyEditor) error {
		disks := e.disksWith("", targets)
		if len(disks) == 0 {
			return nil
		}
		listed := e.listed
		for _, disk := range disks {
			listed = append(listed, disk.Get("target/@dev"))
		}
		slices.Sort(listed)
		// The list is written first. After an interruption, a policy that is not listed would pass for the user's.
		if err := e.list(slices.Compact(listed)); err != nil {
			return err
		}
		return e.update(disks, func(driver *xmltree.Tag) { driver.Set("error_policy", ft.ErrorPolicyStop) })
	})
}

// RemoveErrorPolicy undoes AddErrorPolicy, except on the disks for which the user has since chosen another policy.
func (c *Client) RemoveErrorPolicy(ctx context.Context, uuid string) error {
	return c.editErrorPolicy(ctx, uuid, func(e errorPolicyEditor) error {
		if len(e.listed) == 0 {
			return nil
		}
		if err := e.update(e.disksWith(ft.ErrorPolicyStop, e.listed), func(driver *xmltree.Tag) { driver.Drop("@error_policy") }); err != nil {
			return err
		}
		return e.list(nil)
	})
}

// errorPolicyEditor changes the error policies in the persistent definition of one guest.
type errorPolicyEditor struct {
	lv         driver.Link
	dom        libvirt.Domain
	definition *xmltree.Tag
	listed     []string // listed has the targets of the disks whose policy ftagent has set.
}

// editErrorPolicy reads a guest's persistent definition and calls edit. It does nothing for a transient guest.
func (c *Client) editErrorPolicy(ctx context.Context, uuid string, edit func(errorPolicyEditor) error) error {
	defer c.RecordChange(uuid)
	return c.daemon.OnGuest(ctx, uuid, "set the error policy of", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) error {
		if persistent, err := lv.DomainIsPersistent(dom); err != nil || persistent == 0 {
			return err
		}
		doc, err := lv.DomainGetXMLDesc(dom, libvirt.DomainXMLInactive|libvirt.DomainXMLSecure)
		if err != nil {
			return err
		}
		editor := errorPolicyEditor{lv: lv, dom: dom}
		if editor.definition, err = xmltree.Parse(doc); err != nil {
			return err
		}
		if editor.listed, err = metadata.ListedErrorPolicies(doc); err != nil {
			return err
		}
		return edit(editor)
	})
}

// disksWith returns the disks among targets that have the given error policy.
func (e errorPolicyEditor) disksWith(policy string, targets []string) []*xmltree.Tag {
	return slices.DeleteFunc(e.definition.All("devices/disk"), func(disk *xmltree.Tag) bool {
		return disk.Get("driver/@error_policy") != policy || !slices.Contains(targets, disk.Get("target/@dev"))
	})
}

// update applies a change to the <driver> element of each disk.
func (e errorPolicyEditor) update(disks []*xmltree.Tag, change func(driver *xmltree.Tag)) error {
	for _, disk := range disks {
		change(disk.Child("driver"))
		if err := e.lv.DomainUpdateDeviceFlags(e.dom, disk.String(), libvirt.DomainDeviceModifyConfig); err != nil {
			return err
		}
	}
	return nil
}

// list stores the targets of the disks whose policy ftagent has set. Without targets, it removes the metadata element.
func (e errorPolicyEditor) list(targets []string) error {
	var text libvirt.OptString
	if len(targets) > 0 {
		element, err := metadata.FormatErrorPolicies(targets)
		if err != nil {
			return err
		}
		text = libvirt.OptString{element}
	}
	return e.lv.DomainSetMetadata(e.dom, int32(libvirt.DomainMetadataElement), text, libvirt.OptString{metadata.ErrorPolicyPrefix}, libvirt.OptString{metadata.ErrorPolicyNamespace}, libvirt.DomainAffectConfig)
}
