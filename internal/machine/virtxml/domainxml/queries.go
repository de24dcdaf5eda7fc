package domainxml

import (
	"encoding/xml"
	"errors"
	"fmt"

	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/xmltree"
)

// EmulatorOf returns the path of the QEMU binary in a definition, or an empty string if there is none.
func EmulatorOf(doc string) string {
	var x struct {
		Path string `xml:"devices>emulator"`
	}
	_ = xml.Unmarshal([]byte(doc), &x) // After an error, the path is empty.
	return x.Path
}

// NamesBackingFile reports whether a definition names a backing file of a disk. libvirt adds one with each external snapshot.
func NamesBackingFile(doc string) (bool, error) {
	var parsed struct {
		Sources []struct{} `xml:"devices>disk>backingStore>source"`
	}
	err := xml.Unmarshal([]byte(doc), &parsed)
	return len(parsed.Sources) > 0, err
}

// UserModeMAC returns the MAC address of a guest's first user-mode network interface, or an empty string if it has none.
func UserModeMAC(doc string) string {
	var x struct {
		Interfaces []struct {
			Type string `xml:"type,attr"`
			MAC  struct {
				Address string `xml:"address,attr"`
			} `xml:"mac"`
		} `xml:"devices>interface"`
	}
	if err := xml.Unmarshal([]byte(doc), &x); err != nil {
		return "" // This cannot happen, because the document was parsed before.
	}
	for _, i := range x.Interfaces {
		if i.Type == "user" {
			return i.MAC.Address
		}
	}
	return ""
}

// CheckResettable returns an error if the guest's QEMU would treat a reset as a shutdown.
func CheckResettable(doc string) error {
	d, err := Read(doc)
	if err == nil && d.OnReboot == "destroy" {
		return errors.New("with <on_reboot>destroy</on_reboot> a reset would shut the guest off")
	}
	return err
}

// WritableDiskIDs identifies the writable disks in a live definition by their indexes, which libvirt does not reuse in a process.
func WritableDiskIDs(doc string) (ids []string, err error) {
	var x domainXML
	if err := xml.Unmarshal([]byte(doc), &x); err != nil {
		return nil, fmt.Errorf("domain xml: %w", err)
	}
	for i := range x.Devices.Disks {
		disk := &x.Devices.Disks[i]
		if d, isWritable := diskxml.ReadWritable(disk); isWritable {
			ids = append(ids, fmt.Sprintf("%s[%d]", d.Target, disk.Source.Index))
		}
	}
	return ids, nil
}

// ErrorPoliciesOf returns the error policy of each disk in a definition, by target. It returns nil if doc cannot be parsed.
func ErrorPoliciesOf(doc string) map[string]string {
	domain, err := xmltree.Parse(doc)
	if err != nil {
		return nil
	}
	policies := map[string]string{}
	for _, disk := range domain.All("devices/disk") {
		policies[disk.Get("target/@dev")] = disk.Get("driver/@error_policy")
	}
	return policies
}

// HasOtherErrorPolicy reports whether a disk of a running process has another error policy than at the next start.
func HasOtherErrorPolicy(running, next string) bool {
	current := ErrorPoliciesOf(running)
	for target, policy := range ErrorPoliciesOf(next) {
		if have, attached := current[target]; attached && have != policy {
			return true
		}
	}
	return false
}
