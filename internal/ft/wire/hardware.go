package wire

// GuestHardware is a guest's virtual hardware, as described by libvirt on its host.
type GuestHardware struct {
	CPUs       int64            `json:"cpus"`                 // the number of vCPUs
	MemoryMiB  int64            `json:"memory_mib"`           // the memory in MiB
	Disks      []GuestDisk      `json:"disks,omitempty"`      // the writable disks
	Interfaces []GuestInterface `json:"interfaces,omitempty"` // the network interfaces
	// WrittenBytes is how much the guest has written to its disks since its QEMU process started. Omitted if the guest has no
	// process, or if libvirt does not say.
	WrittenBytes *uint64 `json:"written_bytes,omitempty"`
	// OpenScreen is true if the guest's VNC or SPICE server listens on an address that other machines can reach.
	OpenScreen bool `json:"open_screen,omitempty"`
}

// GuestDisk is a disk of a guest.
type GuestDisk struct {
	Target string `json:"target"`           // the disk's name in libvirt, such as `vda`
	Source string `json:"source,omitempty"` // the file or block device; omitted if the disk has none on the host
	Bytes  uint64 `json:"bytes,omitempty"`  // the size that the guest sees; omitted if unknown
}

// GuestInterface is a network interface of a guest.
type GuestInterface struct {
	MAC     string `json:"mac"`               // the MAC address
	Network string `json:"network,omitempty"` // the network, bridge or device that the interface is connected to
	// Addresses lists the interface's IP addresses, from the guest agent or else from libvirt's DHCP leases or the host's ARP
	// table. It is omitted if none is known.
	Addresses []string `json:"addresses,omitempty"`
}
