package restore

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/store"
)

// A guest with the original's addresses may be booted while the original runs, if its bridges are dead ends. It does not stand in
// for the original then, so the cluster continues to restart the original and raises no alarm.

// besideOriginalFile is in the directory of a recovery instance that was connected to dead ends while its original was running.
const besideOriginalFile = "beside-original"

// interfacesDir has a directory for each network interface of this machine.
const interfacesDir = "/sys/class/net"

// IsDeadEnd reports whether a network is a Linux bridge that leads nowhere. It has no address and no upper device, such as a VLAN,
// through which this machine would route. Its only ports are those of guests that were booted beside their originals.
func IsDeadEnd(s store.Store, network definition.Network) bool {
	if network.Kind != "bridge" {
		return false
	}
	bridge, err := net.InterfaceByName(network.Name)
	if err != nil {
		return false
	}
	addresses, err := bridge.Addrs()
	return err == nil && isDeadEnd(os.DirFS(interfacesDir), bridge.Name, addresses, macsBesideOriginals(s))
}

// isDeadEnd does the work of IsDeadEnd. guestMACs has the addresses of the guests that may be on the bridge.
func isDeadEnd(interfaces fs.FS, bridge string, addresses []net.Addr, guestMACs []string) bool {
	isRoutable := func(address net.Addr) bool {
		ip, isIP := address.(*net.IPNet)
		return !isIP || !ip.IP.IsLinkLocalUnicast()
	}
	isForeign := func(port fs.DirEntry) bool {
		address, _ := fs.ReadFile(interfaces, path.Join(port.Name(), "address")) // A port that cannot be read is foreign.
		// libvirt gives a tap device the address of its guest, with another first byte.
		return !slices.ContainsFunc(guestMACs, func(mac string) bool { return string(address) == "fe"+mac[2:]+"\n" })
	}
	isUpper := func(entry fs.DirEntry) bool { return strings.HasPrefix(entry.Name(), "upper_") }
	ports, err := fs.ReadDir(interfaces, path.Join(bridge, "brif")) // Only a Linux bridge has this directory.
	if err != nil || slices.ContainsFunc(ports, isForeign) {
		return false
	}
	entries, err := fs.ReadDir(interfaces, bridge)
	return err == nil && !slices.ContainsFunc(entries, isUpper) && !slices.ContainsFunc(addresses, isRoutable)
}

// macsBesideOriginals returns the MAC addresses of the recovery instances that were booted while their originals were running.
func macsBesideOriginals(s store.Store) (macs []string) {
	guests, _ := s.Guests() // Without them, every port counts as an uplink.
	for _, g := range guests {
		for _, r := range RecoveryInstancesOf(g) {
			if r.wasBootedBesideOriginal() {
				macs = append(macs, r.initialDefinition.MACs()...)
			}
		}
	}
	return macs
}

// markBesideOriginal creates the guest's besideOriginalFile if the request calls for one.
func (r Request) markBesideOriginal(guest Restored) error {
	if !r.BesideOriginal {
		return nil
	}
	return writePrivate(guest.file(besideOriginalFile), nil)
}

func (r RecoveryInstance) wasBootedBesideOriginal() bool {
	_, err := os.Stat(r.file(besideOriginalFile))
	return err == nil
}

// isBesideOriginal reports whether the instance was booted while its original was running, and its bridges still lead nowhere.
func (r RecoveryInstance) isBesideOriginal() bool {
	archive := store.Store{Dir: filepath.Dir(r.original.Dir)}
	leadsOut := func(network definition.Network) bool {
		_, err := os.Stat(filepath.Join(interfacesDir, network.Name))
		return !errors.Is(err, fs.ErrNotExist) && !IsDeadEnd(archive, network) // A temporary bridge is gone after a reboot.
	}
	return r.wasBootedBesideOriginal() && !slices.ContainsFunc(r.initialDefinition.Networks(), leadsOut)
}
