package colo

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// A COLO primary copies each packet from a client to its secondary, and holds each reply until the secondary has produced the
// same one. QEMU's colo-compare object (the comparer) checks that. This file creates, switches and removes the network filters
// and sockets that route the packets. A link (protect.Link) describes the connection to one secondary, which is identified by
// its generation number.

// These are the names of the QEMU objects and character devices that carry a primary's packets. An ID consists of the name, the
// generation and the number of the interface (see idOf). DESIGN.md shows how they are connected.
const (
	toSecondaryFilter    = "m"                // the filter that copies the clients' packets to the secondary
	toComparerFilter     = "ro"               // the filter that diverts the guest's packets to the comparer
	fromComparerFilter   = "ri"               // the filter that sends the guest's packets on after the comparison
	comparer             = "comp"             // the colo-compare object
	comparerThread       = protect.OwnThreads // the comparers' I/O thread, shared by all interfaces
	legacyComparerThread = "iot"              // the name that the comparers' thread of a long-running guest may still have

	// the connection that carries the clients' packets to the secondary
	toSecondary = "mirror"
	// the connection on which the secondary's replies arrive
	fromSecondary      = "secin"
	toComparerServer   = "pri_s"
	toComparerClient   = "pri_c"
	fromComparerServer = "out_s"
	fromComparerClient = "out_c"
)

// chardevNames lists the character devices in the order in which they must be removed, with each client before its server.
var chardevNames = []string{toSecondary, fromSecondary, toComparerClient, toComparerServer, fromComparerClient, fromComparerServer}

// idOf returns the QEMU ID of the named object or character device for the interface nic of a link.
func idOf(l protect.Link, name string, nic int) string { return protect.Nth(l.ID(name), nic) }

// filtersOf returns the IDs of a link's filters in the order in which they must be switched on. The path out of the comparer
// comes first and the path into it last, so that no packet enters the comparer without a way out.
func filtersOf(l protect.Link) (all []string) {
	for _, name := range []string{fromComparerFilter, toSecondaryFilter, toComparerFilter} {
		for n := range l.NICs {
			all = append(all, idOf(l, name, n))
		}
	}
	return all
}

// AddFilters creates the filters, comparers and connections for the new secondary's packets, with the filters switched off. The
// secondary must already be listening.
func (p *Primary) AddFilters(ctx context.Context, l protect.Link, compareTimeout time.Duration) error {
	if err := p.QEMU.ObjectAdd(ctx, qmp.IOThread{ID: l.ID(comparerThread)}); err != nil {
		return err
	}
	for n, nic := range l.NICs {
		if err := p.addChardevs(ctx, l, n); err != nil {
			return err
		}
		if err := p.addObjects(ctx, l, n, nic, compareTimeout); err != nil {
			return err
		}
	}
	return nil
}

// addChardevs creates the sockets for the packets of interface n: local ones to and from the comparer, and TCP connections to
// the secondary.
func (p *Primary) addChardevs(ctx context.Context, l protect.Link, n int) error {
	local := func(name string) qmp.Address {
		return qmp.Abstract(fmt.Sprintf("ftagent-%s-%s", l.UUID, idOf(l, name, n)))
	}
	mirror, compare := l.Ports.NIC(n)
	for _, c := range []struct {
		name   string
		socket qmp.Socket
	}{
		{toComparerServer, qmp.Socket{Address: local("pri"), Server: true}},
		{toComparerClient, qmp.Socket{Address: local("pri")}},
		{fromComparerServer, qmp.Socket{Address: local("out"), Server: true}},
		{fromComparerClient, qmp.Socket{Address: local("out")}},
		{toSecondary, qmp.Socket{Address: qmp.TCP(l.Address, mirror)}},
		{fromSecondary, qmp.Socket{Address: qmp.TCP(l.Address, compare)}},
	} {
		if err := p.QEMU.ChardevAdd(ctx, idOf(l, c.name, n), c.socket); err != nil {
			return err
		}
	}
	return nil
}

// addObjects creates the filters and the comparer of interface n.
func (p *Primary) addObjects(ctx context.Context, l protect.Link, n int, nic ft.NICSpec, compareTimeout time.Duration) error {
	objects, err := p.QEMU.QOMList(ctx, qmp.ObjectsPath)
	if err != nil {
		return err
	}
	id := func(name string) string { return idOf(l, name, n) }
	for _, f := range []qmp.Filter{
		{Type: qmp.FilterMirror, ID: id(toSecondaryFilter), Queue: "tx", OutDev: id(toSecondary)},
		{Type: qmp.FilterRedirector, ID: id(fromComparerFilter), Queue: "rx", InDev: id(fromComparerServer)},
		{Type: qmp.FilterRedirector, ID: id(toComparerFilter), Queue: "rx", OutDev: id(toComparerServer)},
	} {
		f.NetDev = nic.NetDev
		f.VnetHeader = nic.Virtio
		f.Off = true
		// A promoted guest still has its rewriter, which must stay the last filter.
		if last := protect.Nth(rewriter, n); slices.Contains(objects, last) {
			f.Before = last
		}
		if err := p.QEMU.ObjectAdd(ctx, f); err != nil {
			return err
		}
	}
	return p.QEMU.ObjectAdd(ctx, qmp.COLOCompare{
		ID: id(comparer), IOThread: l.ID(comparerThread), VnetHeader: nic.Virtio,
		PrimaryIn: id(toComparerClient), SecondaryIn: id(fromSecondary), OutDev: id(fromComparerClient),
		Timeout: compareTimeout, ScanInterval: compareTimeout / 2,
	})
}

// EnableFilters starts to send packets through the comparer, and requests a checkpoint. The pair is protected once that
// checkpoint is complete, which QEMU signals with the events STOP and RESUME.
func (p *Primary) EnableFilters(ctx context.Context, l protect.Link, checkpointDelay time.Duration) error {
	for _, f := range filtersOf(l) {
		if err := p.QEMU.QOMSet(ctx, qmp.ObjectsPath+"/"+f, "status", "on"); err != nil {
			return err
		}
	}
	// In COLO mode, setting the delay triggers an immediate checkpoint (migration/colo.c).
	return p.QEMU.MigrateSetParameters(ctx, qmp.Parameters{CheckpointDelay: &checkpointDelay})
}

// disableFilters lets packets pass without comparing them with the secondary's. It ignores filters that do not exist.
func (p *Primary) disableFilters(ctx context.Context, l protect.Link) error {
	for _, f := range filtersOf(l) {
		if err := qmp.IgnoreRefusal(p.QEMU.QOMSet(ctx, qmp.ObjectsPath+"/"+f, "status", "off")); err != nil {
			return err
		}
	}
	return nil
}

// RemoveFilters undoes AddFilters, and ignores objects that do not exist. COLO with the link's secondary must have ended or
// never begun.
func (p *Primary) RemoveFilters(ctx context.Context, l protect.Link) error {
	objects := filtersOf(l)
	chardevs := []string{}
	for n := range l.NICs {
		objects = append(objects, idOf(l, comparer, n))
		for _, name := range chardevNames {
			chardevs = append(chardevs, idOf(l, name, n))
		}
	}
	for _, id := range append(objects, l.ID(comparerThread), l.ID(legacyComparerThread)) {
		if err := qmp.IgnoreRefusal(p.QEMU.ObjectDel(ctx, id)); err != nil {
			return err
		}
	}
	for _, id := range chardevs {
		if err := qmp.IgnoreRefusal(p.QEMU.ChardevRemove(ctx, id)); err != nil {
			return err
		}
	}
	return nil
}

// HasMisnamedThread reports whether a QEMU has an I/O thread with a name that crashes libvirt (see protect.OwnThreads). A comparer
// cannot move to another thread, so that thread remains until the guest gets a new secondary.
func HasMisnamedThread(ctx context.Context, m protect.Monitor) (bool, error) {
	objects, err := qmp.On(m).QOMList(ctx, qmp.ObjectsPath)
	return slices.ContainsFunc(objects, func(id string) bool { return protect.GenerationOf(id, legacyComparerThread) > 0 }), err
}
