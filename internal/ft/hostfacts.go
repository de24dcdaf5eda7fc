package ft

// HostFacts is information that a host reports about itself for operators and their tools. The leader copies it unchanged from
// the host's Report to its overview.HostStatus. Every field needs omitempty.
type HostFacts struct {
	// Driver is how the host's agent talks to libvirt: rpc or native, or none for a witness. Omitted if unknown, as in a
	// snapshot.
	Driver string `json:"driver,omitempty"`
	// The address and port at which Prometheus can read the host's /metrics. Omitted if metrics are disabled.
	Metrics string `json:"metrics,omitempty"`
	// The URI at which other hosts reach the host's libvirt, without parameters. Omitted if it is `qemu+tls://HOST/system` or
	// unknown.
	Libvirt string `json:"libvirt,omitempty"`
	// The version of the host's agent. Omitted if the host has not reported to this leader.
	AgentVersion string `json:"agent_version,omitempty"`
	// The versions of libvirt and QEMU on the host, such as `libvirt 9.0.0, QEMU 7.2.22`. Omitted if unknown.
	HypervisorVersion string `json:"hypervisor_version,omitempty"`
}

// DriverNone is the driver of a witness: a host without libvirt, which votes and has no guests.
const DriverNone = "none"

// IsWitness reports whether the host only votes.
func (f HostFacts) IsWitness() bool { return f.Driver == DriverNone }

// UsualLibvirtURI returns the default libvirt URI of a host, which applies if the host reports none.
func UsualLibvirtURI(h HostID) string { return "qemu+tls://" + string(h) + "/system" }
