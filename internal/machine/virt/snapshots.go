package virt

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/xml"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"ftagent/internal/ft"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// This file deals with the libvirt snapshots and backup checkpoints that users create for a guest. It lists them for the guest's
// status, reports running jobs, and protects images that contain snapshots from deletion.

// snapshotsTTL is how long the snapshots and checkpoints of a mirrored guest are cached for reports, because no event
// announces a new one. The time grows by twice this value for every manyGuests guests on the host.
const snapshotsTTL = 3 * time.Second

// LibvirtSnapshots returns a guest's libvirt snapshots and backup checkpoints, parents first, or nil if it has none
// (virDomainListAllSnapshots, virDomainListAllCheckpoints). Neither call waits for QEMU.
func (c *Client) LibvirtSnapshots(ctx context.Context, uuid string) (points *ft.LibvirtSnapshots, err error) {
	err = c.onGuest(ctx, uuid, "snapshots of guest", c.o.CallTimeout, func(lv link, dom libvirt.Domain) (err error) {
		points, err = libvirtSnapshots(lv, dom)
		return err
	})
	if err != nil {
		return nil, err
	}
	return points, nil
}

func libvirtSnapshots(lv link, dom libvirt.Domain) (*ft.LibvirtSnapshots, error) {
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
	points.Layered, err = namesBackingFile(doc)
	return points, err
}

// namesBackingFile reports whether a definition names a backing file of a disk. libvirt adds one with each external snapshot.
func namesBackingFile(doc string) (bool, error) {
	var parsed struct {
		Sources []struct{} `xml:"devices>disk>backingStore>source"`
	}
	err := xml.Unmarshal([]byte(doc), &parsed)
	return len(parsed.Sources) > 0, err
}

func snapshotsOf(lv link, dom libvirt.Domain) ([]libvirt.DomainSnapshot, error) {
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
func (c *Client) addLibvirtSnapshots(ctx context.Context, k *conn, all []listedDomain, guests []ft.Guest) error {
	doms := make(map[string]libvirt.Domain, len(all))
	for _, s := range all {
		doms[s.uuid()] = s.dom
	}
	points, err := pipeline(guests, func(g ft.Guest) (*ft.LibvirtSnapshots, error) {
		last, due := c.cachedPoints(g)
		if !due {
			return last, nil
		}
		current, err := call(ctx, k, "snapshots of guest "+g.Name, func(lv link) (*ft.LibvirtSnapshots, error) { return libvirtSnapshots(lv, doms[g.UUID]) })
		if errors.Is(err, ErrNoGuest) || errors.As(err, new(*Error)) {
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
func (c *Client) cachedPoints(g ft.Guest) (last *ft.LibvirtSnapshots, due bool) {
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

// jobNames describes the jobs that a user can start for a guest in libvirt.
var jobNames = map[libvirt.DomainJobOperation]string{
	libvirt.DomainJobOperationStrBackup:         "a backup",
	libvirt.DomainJobOperationStrSnapshot:       "a snapshot",
	libvirt.DomainJobOperationStrSnapshotDelete: "the deletion of a snapshot",
	libvirt.DomainJobOperationStrSnapshotRevert: "a revert to a snapshot",
	libvirt.DomainJobOperationStrSave:           "virsh save",
	libvirt.DomainJobOperationStrDump:           "a dump of its memory",
	libvirt.DomainJobOperationStrMigrationOut:   "a migration",
}

// RunningJob describes the job that libvirt is running for a guest, such as "a backup" (virDomainGetJobStats). It returns an
// empty string if there is none. Block jobs are not included.
func (c *Client) RunningJob(ctx context.Context, uuid string) (name string, err error) {
	err = c.withTaskConn(ctx, func(k *conn) error {
		dom, err := lookup(ctx, k, uuid)
		if err != nil {
			return err
		}
		j, err := jobStats(ctx, k, dom, 0)
		if isNoJobStats(err) {
			return nil
		}
		if err == nil && j.kind != libvirt.DomainJobNone {
			name = jobNames[j.operation()]
		}
		return err
	})
	return name, err
}

// firstLibvirtNamingDisks is the first libvirt that tells QEMU in which images to take or delete an internal snapshot. Older ones use
// savevm and delvm, which look at the node of every device, and fail if one is a quorum (bdrv_all_can_snapshot).
const firstLibvirtNamingDisks = 10009000

// SnapshotsBelowQuorum reports whether this libvirt can take an internal snapshot of a mirrored guest, whose images are below a
// node of QEMU's quorum block driver.
func (c *Client) SnapshotsBelowQuorum(ctx context.Context) (bool, error) {
	k, err := c.mainConn(ctx)
	if err != nil {
		return false, err
	}
	version, err := call(ctx, k, "version", func(lv link) (uint64, error) { return lv.ConnectGetLibVersion() })
	return version >= firstLibvirtNamingDisks, err
}

// MustKeepImage reports whether the image of a guest's disk must not be deleted, because libvirt has snapshots of the guest or the
// image contains internal snapshots that libvirt does not know.
//
// libvirt's snapshot metadata is deleted with the guest's definition, so MustKeepImage saves it next to the image, as
// IMAGE.snapshot-1.xml and so on. virsh snapshot-create --redefine accepts the files in this order.
func (c *Client) MustKeepImage(ctx context.Context, uuid, image, format string) (bool, error) {
	if c.isOnSharedStorage(ctx, image) {
		return false, nil // DeleteImage never deletes such an image.
	}
	if exists, err := c.HasImage(ctx, image); err != nil || !exists {
		return false, err
	}
	docs, err := c.snapshotXMLs(ctx, uuid)
	switch {
	case err != nil:
		return false, err
	case len(docs) > 0:
		return true, c.saveSnapshots(ctx, image, docs)
	}
	return c.headerHasSnapshots(ctx, image, format)
}

// HasInternalSnapshots reports whether an image exists and contains snapshots, including those that libvirt does not list.
func (c *Client) HasInternalSnapshots(ctx context.Context, image, format string) (bool, error) {
	has, err := c.headerHasSnapshots(ctx, image, format)
	if errors.Is(err, errNoFile) {
		return false, nil
	}
	return has, err
}

// headerHasSnapshots reports whether the header of an image counts any snapshots. It returns errNoFile if libvirt cannot find the image.
func (c *Client) headerHasSnapshots(ctx context.Context, image, format string) (bool, error) {
	if format != "qcow2" {
		return false, nil
	}
	var header []byte
	err := c.onFile(ctx, image, func(lv link, v libvirt.StorageVol) (err error) {
		header, err = download(lv, v, 0, sector)
		return err
	})
	return err == nil && hasInternalSnapshots(header), err
}

func hasInternalSnapshots(header []byte) bool {
	return len(header) >= qcow2Snapshots+4 && bytes.HasPrefix(header, qcow2Magic) && binary.BigEndian.Uint32(header[qcow2Snapshots:]) > 0
}

// snapshotXMLs returns the descriptions of a guest's snapshots, parents first (virDomainSnapshotGetXMLDesc).
func (c *Client) snapshotXMLs(ctx context.Context, uuid string) ([]string, error) {
	var docs []string
	err := c.onGuest(ctx, uuid, "snapshots of guest", imageTimeout, func(lv link, dom libvirt.Domain) error {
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

// saveSnapshots writes the XML of snapshots to files next to an image, or to the default pool if the image is a block device.
// Only root can read the files, because they may contain console passwords.
func (c *Client) saveSnapshots(ctx context.Context, image string, docs []string) error {
	if device, isDevice := strings.CutPrefix(image, "/dev/"); isDevice {
		c.mu.Lock()
		files := c.pools.spareDir()
		c.mu.Unlock()
		if files == "" {
			c.o.Log.Warn().Str("image", image).Msg("the descriptions of its snapshots are not saved: there is no storage pool of files")
			return nil
		}
		image = path.Join(files, strings.ReplaceAll(device, "/", "-"))
	}
	return c.inPool(ctx, image, "save snapshots of", func(lv link, p libvirt.StoragePool) error {
		for i, doc := range docs {
			if err := writeFile(lv, p, fmt.Sprintf("%s.snapshot-%d.xml", path.Base(image), i+1), doc); err != nil {
				return err
			}
		}
		return nil
	})
}

// writeFile replaces a small file of a pool.
func writeFile(lv link, p libvirt.StoragePool, name, content string) error {
	if err := deleteVolume(lv, p, name); err != nil {
		return err
	}
	doc, err := (&libvirtxml.StorageVolume{
		Name:     name,
		Capacity: &libvirtxml.StorageVolumeSize{Unit: "bytes", Value: uint64(len(content))},
		Target: &libvirtxml.StorageVolumeTarget{
			Format:      &libvirtxml.StorageVolumeTargetFormat{Type: "raw"},
			Permissions: &libvirtxml.StorageVolumeTargetPermissions{Mode: "0600"},
		},
	}).Marshal()
	if err != nil {
		return err
	}
	v, err := lv.StorageVolCreateXML(p, doc, 0)
	if err != nil {
		return err
	}
	return lv.StorageVolUpload(v, strings.NewReader(content), 0, uint64(len(content)), 0)
}
