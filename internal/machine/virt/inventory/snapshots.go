package inventory

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virt/storage"
	"ftagent/internal/machine/virtxml/domainxml"

	"github.com/digitalocean/go-libvirt"
)

// snapshotsTTL is how long the snapshots and checkpoints of a mirrored guest are cached for reports, because no event
// announces a new one. The time grows by twice this value for every manyGuests guests on the host.
const snapshotsTTL = 3 * time.Second

// LibvirtSnapshots returns a guest's libvirt snapshots and backup checkpoints, parents first, or nil if it has none
// (virDomainListAllSnapshots, virDomainListAllCheckpoints). Neither call waits for QEMU.
func (c *Cache) LibvirtSnapshots(ctx context.Context, uuid string) (points *ft.LibvirtSnapshots, err error) {
	err = c.daemon.OnGuest(ctx, uuid, "snapshots of guest", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) (err error) {
		points, err = libvirtSnapshots(lv, dom)
		return err
	})
	if err != nil {
		return nil, err
	}
	return points, nil
}

func libvirtSnapshots(lv driver.Link, dom libvirt.Domain) (*ft.LibvirtSnapshots, error) {
	snapshots, err := snapshotsOf(lv, dom)
	if err != nil {
		return nil, err
	}
	checkpoints, _, err := lv.DomainListAllCheckpoints(dom, 1, uint32(libvirt.DomainCheckpointListTopological))
	if err = ignoreUnsupported(err); err != nil {
		return nil, err
	}
	var snapshotNames, checkpointNames []string
	for _, one := range snapshots {
		snapshotNames = append(snapshotNames, one.Name)
	}
	for _, one := range checkpoints {
		checkpointNames = append(checkpointNames, one.Name)
	}
	points := ft.NewLibvirtSnapshots(snapshotNames, checkpointNames)
	if len(snapshots) == 0 {
		return points, nil
	}
	doc, err := lv.DomainGetXMLDesc(dom, libvirt.DomainXMLInactive)
	if err != nil {
		return nil, err
	}
	points.Layered, err = domainxml.NamesBackingFile(doc)
	return points, err
}

func snapshotsOf(lv driver.Link, dom libvirt.Domain) ([]libvirt.DomainSnapshot, error) {
	all, _, err := lv.DomainListAllSnapshots(dom, 1, uint32(libvirt.DomainSnapshotListTopological))
	return all, ignoreUnsupported(err)
}

func ignoreUnsupported(err error) error {
	if e := (libvirt.Error{}); errors.As(err, &e) && e.Code == uint32(libvirt.ErrNoSupport) {
		return nil
	}
	return err
}

// addLibvirtSnapshots adds the snapshots and checkpoints to the mirrored guests of a list. If libvirt refuses the query, a guest
// keeps its last known ones.
func (c *Cache) addLibvirtSnapshots(ctx context.Context, k *daemon.Conn, all []listedDomain, guests []ft.Guest) error {
	doms := make(map[string]libvirt.Domain, len(all))
	for _, s := range all {
		doms[s.uuid()] = s.dom
	}
	points, err := pipeline(guests, func(g ft.Guest) (*ft.LibvirtSnapshots, error) {
		last, due := c.cachedPoints(g)
		if !due {
			return last, nil
		}
		current, err := daemon.Call(ctx, k, "snapshots of guest "+g.Name, func(lv driver.Link) (*ft.LibvirtSnapshots, error) { return libvirtSnapshots(lv, doms[g.UUID]) })
		if errors.Is(err, daemon.ErrNoGuest) || errors.As(err, new(*daemon.Error)) {
			current, err = last, nil
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if f := c.cache[g.UUID]; f != nil && err == nil {
			f.libvirtSnapshots, f.snapshotsQueriedAt = current, time.Now()
		}
		return current, err
	})
	for i, p := range points {
		guests[i].LibvirtSnapshots = p
	}
	return err
}

// cachedPoints returns a guest's last known snapshots and checkpoints, and whether they should be queried again.
func (c *Cache) cachedPoints(g ft.Guest) (last *ft.LibvirtSnapshots, due bool) {
	if g.Pair == nil || !g.Pair.Mechanism.Has(ft.Suspendable) {
		return nil, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.cache[g.UUID]
	if f == nil {
		return nil, true
	}
	return f.libvirtSnapshots, f.snapshotsQueriedAt.IsZero() || time.Since(f.snapshotsQueriedAt) > snapshotsTTL*time.Duration(1+len(c.cache)/manyGuests*2)
}

// SnapshotXMLs returns the descriptions of a guest's snapshots, parents first (virDomainSnapshotGetXMLDesc).
func (c *Cache) SnapshotXMLs(ctx context.Context, uuid string) ([]string, error) {
	var docs []string
	err := c.daemon.OnGuest(ctx, uuid, "snapshots of guest", storage.ImageTimeout, func(lv driver.Link, dom libvirt.Domain) error {
		all, err := snapshotsOf(lv, dom)
		for _, s := range all {
			doc, err := lv.DomainSnapshotGetXMLDesc(s, uint32(libvirt.DomainSnapshotXMLSecure))
			if err != nil {
				return err
			}
			docs = append(docs, doc)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return docs, nil
}
