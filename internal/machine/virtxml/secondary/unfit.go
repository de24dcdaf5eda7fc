package secondary

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/metadata"
)

// unfitXML is the part of a running guest's definition that can prevent its protection. In the live XML, an interface on a
// libvirt network shows the type and the port that the network has given it.
type unfitXML struct {
	Interfaces []struct {
		Type string `xml:"type,attr"`
		MAC  struct {
			Address string `xml:"address,attr"`
		} `xml:"mac"`
		Source struct {
			Bridge string `xml:"bridge,attr"`
		} `xml:"source"`
		Port struct {
			Type string `xml:"type,attr"`
		} `xml:"virtualport"`
	} `xml:"devices>interface"`
}

// unfitReasons returns the reasons why a guest cannot be newly protected. Unlike the errors of Read, they only degrade
// a guest that is already protected. root is this host's file system.
//
// A mirrored guest's replica is a paused QEMU process on another host. It has the same network interfaces as the guest, so it
// must not have one that would take an address or a switch port away from the running guest.
func unfitReasons(doc string, root fs.FS) (u ft.Unfit) {
	var x unfitXML
	_ = xml.Unmarshal([]byte(doc), &x) // the caller has parsed it
	if errs := unreplicatedStorage(doc); len(errs) > 0 {
		u.Any = metadata.OneLine(errs).Error()
	}
	var errs []error
	for _, i := range x.Interfaces {
		var why string
		switch {
		case i.Type == "hostdev":
			why = "is a device of the host (SR-IOV), whose address a replica would take"
		case i.Type == "vdpa":
			why = "is a device of the host (vDPA), whose address a replica would take"
		case i.Port.Type == "openvswitch" && hasOVN(root, i.Source.Bridge):
			why = "is an Open vSwitch port on a host with OVN, which a replica would claim"
		case slices.Contains([]string{"802.1Qbg", "802.1Qbh", "midonet"}, i.Port.Type):
			why = fmt.Sprintf("has a <virtualport type='%s'>, which a replica would claim", i.Port.Type)
		default:
			continue
		}
		errs = append(errs, errors.New("its interface "+i.MAC.Address+" "+why))
	}
	if len(errs) > 0 {
		u.Mirror = metadata.OneLine(errs).Error()
	}
	return u
}

// hasOVN reports whether OVN may bind the ports of an Open vSwitch bridge. It has to guess, because only root may query which
// bridge OVN manages. If OVN's controller runs in a container, the only signs are its Geneve tunnel device and its default
// bridge, br-int.
func hasOVN(root fs.FS, bridge string) bool {
	has := func(name string) bool {
		_, err := fs.Stat(root, name)
		return err == nil
	}
	if has("run/ovn/ovn-controller.pid") || has("run/openvswitch/ovn-controller.pid") {
		return true
	}
	return bridge == "br-int" && has("sys/class/net/genev_sys_6081")
}
