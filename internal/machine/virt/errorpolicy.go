package virt

import (
	"cmp"
	"context"
	"encoding/xml"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"

	"ftagent/internal/ft"
)

// A mirrored guest must be paused when its disk fails, so that it can continue from its replica without seeing the error. This
// file sets that error policy on the disks for which the user has chosen none. A metadata element lists those disks, and
// travels with the definition, so that any host can remove the policy when the protection ends.
//
// Each disk is updated alone (virDomainUpdateDeviceFlags). Replacing the whole definition could undo a concurrent virsh command.

const (
	// errorPolicySpace is the XML namespace of the metadata element that lists the disks whose error policy ftagent has set.
	errorPolicySpace  = "https://ftagent.org/xmlns/errorpolicy/1"
	errorPolicyPrefix = "ftpolicy"
)

// errorPolicyXML is the metadata element that lists the disks whose error policy ftagent has set.
type errorPolicyXML struct {
	XMLName xml.Name `xml:"errorpolicy"`
	Disks   string   `xml:"disks,attr"` // Disks holds the disks' targets, separated by spaces.
}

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
			listed = append(listed, disk.get("target/@dev"))
		}
		slices.Sort(listed)
		// The list is written first. After an interruption, a policy that is not listed would pass for the user's.
		if err := e.list(slices.Compact(listed)); err != nil {
			return err
		}
		return e.update(disks, func(driver *tag) { driver.set("error_policy", ft.ErrorPolicyStop) })
	})
}

// RemoveErrorPolicy undoes AddErrorPolicy, except on the disks for which the user has since chosen another policy.
func (c *Client) RemoveErrorPolicy(ctx context.Context, uuid string) error {
	return c.editErrorPolicy(ctx, uuid, func(e errorPolicyEditor) error {
		if len(e.listed) == 0 {
			return nil
		}
		if err := e.update(e.disksWith(ft.ErrorPolicyStop, e.listed), func(driver *tag) { driver.drop("@error_policy") }); err != nil {
			return err
		}
		return e.list(nil)
	})
}

// errorPolicyEditor changes the error policies in the persistent definition of one guest.
type errorPolicyEditor struct {
	lv         link
	dom        libvirt.Domain
	definition *tag
	listed     []string // listed has the targets of the disks whose policy ftagent has set.
}

// editErrorPolicy reads a guest's persistent definition and calls edit. It does nothing for a transient guest.
func (c *Client) editErrorPolicy(ctx context.Context, uuid string, edit func(errorPolicyEditor) error) error {
	defer c.recordChange(uuid)
	return c.onGuest(ctx, uuid, "set the error policy of", c.o.CallTimeout, func(lv link, dom libvirt.Domain) error {
		if persistent, err := lv.DomainIsPersistent(dom); err != nil || persistent == 0 {
			return err
		}
		doc, err := lv.DomainGetXMLDesc(dom, libvirt.DomainXMLInactive|libvirt.DomainXMLSecure)
		if err != nil {
			return err
		}
		editor := errorPolicyEditor{lv: lv, dom: dom}
		if editor.definition, err = parseTag(doc); err != nil {
			return err
		}
		if editor.listed, err = listedErrorPolicies(doc); err != nil {
			return err
		}
		return edit(editor)
	})
}

// listedErrorPolicies returns the targets of the disks whose error policy ftagent has set in a definition.
func listedErrorPolicies(doc string) ([]string, error) {
	m, err := readMetadata(doc)
	if err != nil || m == nil {
		return nil, err
	}
	var stored errorPolicyXML
	err = eachElement(m.XML, errorPolicySpace, func(d *xml.Decoder, e xml.StartElement) error { return d.DecodeElement(&stored, &e) })
	return strings.Fields(stored.Disks), err
}

// disksWith returns the disks among targets that have the given error policy.
func (e errorPolicyEditor) disksWith(policy string, targets []string) []*tag {
	return slices.DeleteFunc(e.definition.all("devices/disk"), func(disk *tag) bool {
		return disk.get("driver/@error_policy") != policy || !slices.Contains(targets, disk.get("target/@dev"))
	})
}

// update applies a change to the <driver> element of each disk.
func (e errorPolicyEditor) update(disks []*tag, change func(driver *tag)) error {
	for _, disk := range disks {
		change(disk.child("driver"))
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
		element, err := xml.Marshal(errorPolicyXML{Disks: strings.Join(targets, " ")})
		if err != nil {
			return err
		}
		text = libvirt.OptString{string(element)}
	}
	return e.lv.DomainSetMetadata(e.dom, int32(libvirt.DomainMetadataElement), text, libvirt.OptString{errorPolicyPrefix}, libvirt.OptString{errorPolicySpace}, libvirt.DomainAffectConfig)
}

// errorPoliciesOf returns the error policy of each disk in a definition, by target. It returns nil if doc cannot be parsed.
func errorPoliciesOf(doc string) map[string]string {
	domain, err := parseTag(doc)
	if err != nil {
		return nil
	}
	policies := map[string]string{}
	for _, disk := range domain.all("devices/disk") {
		policies[disk.get("target/@dev")] = disk.get("driver/@error_policy")
	}
	return policies
}

// setReplicaErrorPolicies gives the disks of a replica, as forReplica has returned them, the error policies of the guest's next
// start. A switchover continues the guest in the replica's process, and so applies the policies without a reboot.
func setReplicaErrorPolicies(disks []libvirtxml.DomainDisk, originalDoc string) {
	next := errorPoliciesOf(originalDoc)
	for i := range disks {
		if disk := &disks[i]; disk.Target != nil && !isMedium(disk) {
			disk.Driver.ErrorPolicy = cmp.Or(next[disk.Target.Dev], disk.Driver.ErrorPolicy, ft.ErrorPolicyStop)
		}
	}
}

// hasOtherErrorPolicy reports whether a disk of a running process has another error policy than at the next start.
func hasOtherErrorPolicy(running, next string) bool {
	current := errorPoliciesOf(running)
	for target, policy := range errorPoliciesOf(next) {
		if have, attached := current[target]; attached && have != policy {
			return true
		}
	}
	return false
}
