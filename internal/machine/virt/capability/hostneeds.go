package capability

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/netstat"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/hostparts"

	"github.com/digitalocean/go-libvirt"
)

// ThisHost describes this host for the guest with the given UUID. It takes the other guests from the last guest list, and
// probes everything else on demand. A probe that fails yields unchecked, because a failed probe must never keep a guest from
// starting.
func (pr *Prober) ThisHost(ctx context.Context, uuid string) *hostparts.Host {
	root := os.DirFS("/")
	h := &hostparts.Host{
		Others: map[hostparts.Need]string{}, Addresses: sync.OnceValue(ownAddresses), Shared: func(file string) bool { return pr.store.IsOnSharedStorage(ctx, file) },
		CPUs: sync.OnceValue(func() string {
			set, _ := fs.ReadFile(root, "sys/devices/system/cpu/online") // After an error, the set is empty, which means unknown.
			return strings.TrimSpace(string(set))
		}),
	}
	inUse := map[hostparts.NeedKind]func() (map[int]bool, error){
		hostparts.NeedPort: sync.OnceValues(func() (map[int]bool, error) { return netstat.Listening(root) }),
		hostparts.NeedUDP:  sync.OnceValues(func() (map[int]bool, error) { return netstat.BoundUDP(root) }),
	}
	h.Meets = func(n hostparts.Need) hostparts.Availability {
		switch n.Kind {
		case hostparts.NeedPort, hostparts.NeedUDP:
			ports, err := inUse[n.Kind]()
			if port, parseErr := strconv.Atoi(n.Name); err == nil && parseErr == nil {
				return hostparts.MetIf(!ports[port])
			}
		case hostparts.NeedAddress:
			return hasAddress(ctx, n.Name, h.Addresses())
		case hostparts.NeedPath:
			return pr.hasPath(ctx, root, path.Dir(n.Name))
		case hostparts.NeedFile, hostparts.NeedDevice:
			return pr.hasPath(ctx, root, n.Name)
		case hostparts.NeedName, hostparts.NeedTap, hostparts.NeedLink:
			if all, err := netstat.Interfaces(root); err == nil {
				// The name for a new device must be free, whereas the other two must exist.
				return hostparts.MetIf(slices.Contains(all, n.Name) != (n.Kind == hostparts.NeedName))
			}
		case hostparts.NeedCPUs:
			if h.CPUs() != "" {
				return hostparts.MetIf(!slices.ContainsFunc(domainxml.CellsIn(n.Name), func(cpu int) bool { return !domainxml.InSet(h.CPUs(), uint(cpu)) }))
			}
		case hostparts.NeedNetwork, hostparts.NeedFilter, hostparts.NeedModel:
			return pr.libvirtHas(ctx, n)
		default:
		}
		return hostparts.Unchecked
	}
	for id, g := range pr.guests.Entries() {
		pair := g.Summary.Pair.Metadata
		isSecondary := pair != nil && pair.Role == ft.RoleSecondary && pair.Mechanism.IsMirroredOrCOLO()
		switch {
		// The guest is running. An inactive domain has a negative ID.
		case id == uuid && g.ID >= 0:
			h.Process = &g.Needs
		case id == uuid, isSecondary && g.ID < 0: // The guest itself, and a secondary that is shut off, reserve nothing.
		default:
			for _, n := range g.Needs.All {
				// Choose the first name in alphabetical order, so that the result is stable.
				h.Others[n] = min(g.Summary.Name, cmp.Or(h.Others[n], g.Summary.Name))
			}
		}
	}
	return h
}

func ownAddresses() (all []netip.Prefix) {
	list, _ := net.InterfaceAddrs() // After an error, the list is empty, which means unknown.
	for _, a := range list {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			all = append(all, p)
		}
	}
	return all
}

// resolveTimeout limits the DNS lookup of a listen address. The name server may have failed together with the guest's host, and
// QEMU would wait for it.
const resolveTimeout = time.Second

// hasAddress checks whether a name or address resolves to one of this host's addresses.
func hasAddress(ctx context.Context, name string, own []netip.Prefix) hostparts.Availability {
	if len(own) == 0 {
		return hostparts.Unchecked
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	all, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", name) // After an error, the name has no addresses.
	return hostparts.MetIf(slices.ContainsFunc(all, func(a netip.Addr) bool { return hostparts.CanListenOn(a, own) }))
}

// hasPath checks whether a file or device exists. The packaged systemd service has a private /dev, so devices are looked up in
// sysfs, which lists most of them under the same name.
func (pr *Prober) hasPath(ctx context.Context, root fs.FS, file string) hostparts.Availability {
	if strings.HasPrefix(file+"/", "/dev/") {
		name := path.Base(file)
		for prefix, class := range map[string]string{"tty": "tty", "parport": "ppdev", "renderD": "drm", "event": "input", "tpm": "tpm*"} {
			if found, err := fs.Glob(root, "sys/class/"+class+"/"+name); strings.HasPrefix(name, prefix) && err == nil {
				return hostparts.MetIf(len(found) > 0)
			}
		}
		return hostparts.Unchecked
	}
	if _, err := pr.files.Stat(ctx, file); err == nil || errors.Is(err, hostfs.ErrNoFile) {
		return hostparts.MetIf(err == nil)
	}
	return hostparts.Unchecked
}

// libvirtHas checks whether libvirt has a network, a network filter (virNWFilterLookupByName) or a security driver.
func (pr *Prober) libvirtHas(ctx context.Context, n hostparts.Need) hostparts.Availability {
	var all []string
	err := pr.daemon.Query(ctx, func(k *daemon.Conn) (err error) {
		switch n.Kind {
		case hostparts.NeedNetwork:
			all, err = networks(ctx, k)
		case hostparts.NeedModel:
			all, err = securityModels(ctx, k)
		default:
			var f libvirt.Nwfilter
			f, err = daemon.Call(ctx, k, "network filter "+n.Name, func(lv driver.Link) (libvirt.Nwfilter, error) { return lv.NwfilterLookupByName(n.Name) })
			all = []string{f.Name}
		}
		return err
	})
	if err != nil && !daemon.IsCode(err, libvirt.ErrNoNwfilter) {
		return hostparts.Unchecked
	}
	return hostparts.MetIf(slices.Contains(all, n.Name))
}
