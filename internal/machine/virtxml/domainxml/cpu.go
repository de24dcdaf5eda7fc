package domainxml

import (
	"ftagent/internal/ft"

	"libvirt.org/go/libvirtxml"
)

// hostCPUXML is the part of a domain's <cpu> that says whether the guest gets the features of its host.
type hostCPUXML struct {
	Mode     string                        `xml:"mode,attr"`
	Features []libvirtxml.DomainCPUFeature `xml:"feature"`
}

// hostCPU describes a CPU in the mode host-passthrough or maximum, and returns nil for a guest with a named CPU model. libvirt
// turns host-model into a named model when the guest starts.
func (x hostCPUXML) hostCPU() *ft.HostCPU {
	if x.Mode != "host-passthrough" && x.Mode != "maximum" {
		return nil
	}
	return &ft.HostCPU{Disabled: FeaturesWith("disable", x.Features)}
}

// FeaturesWith returns the features of a CPU that have a policy, such as "require".
func FeaturesWith(policy string, all []libvirtxml.DomainCPUFeature) ft.CPUFeatures {
	var names []string
	for _, f := range all {
		if f.Policy == policy {
			names = append(names, f.Name)
		}
	}
	return ft.CPUFeaturesOf(names...)
}
