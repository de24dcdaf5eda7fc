package scenarios

import (
	"testing/fstest"
	"testing/synctest"
)

// rootFiles returns the files that the host's agent reads: libvirt's hook, and the guests' bridge with its uplink.
func (h *simHost) rootFiles() fstest.MapFS {
	if h.carrier.Data == nil {
		h.carrier.Data = []byte("1")
	}
	return fstest.MapFS{
		"etc/libvirt/hooks/qemu.d/50-ftagent": {Mode: 0o755},
		"sys/class/net/br0/brif/eth1":         {},
		"sys/class/net/eth1/address":          {Data: []byte("52:54:00:00:00:01")},
		"sys/class/net/eth1/carrier":          &h.carrier,
	}
}

func (h *simHost) setLink(isUp bool) {
	synctest.Wait() // The agent does not read the file now.
	h.carrier.Data = []byte(map[bool]string{true: "1", false: "0"}[isUp])
}
