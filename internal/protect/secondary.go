package protect

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"ftagent/internal/ft"
)

// Secondary controls a QEMU that is a secondary, or was started as one and waits for a migration.
type Secondary struct{ q qemu }

// NewSecondary returns the Secondary behind m.
func NewSecondary(m Monitor) *Secondary { return &Secondary{qemu{m}} }

// Names are those of a secondary's exports.
type Names struct {
	UUID string // of the guest, which is part of them
	// Known says that the primary's QEMU asks for them. Otherwise there are also those that older agents expect, which are
	// the same for all guests.
	Known bool
}

// Waiting describes how a secondary waits for its primary.
type Waiting struct {
	Names
	Address string // of this host
	Ports   ft.Ports
	Disks   []ft.DiskSpec
	NICs    []ft.NICSpec
	// InArguments means that replication and filters are given in QEMU's arguments.
	InArguments bool
}

// Listen prepares the disks and the connections for packets, and opens the port for checkpoints. Calling it again is
// harmless: until a migration arrives, QEMU does not report that it is waiting for one.
func (s *Secondary) Listen(ctx context.Context, w Waiting) error {
	incoming := args{"uri": incomingAt(w.Address, w.Ports)}
	nodes := []string{localNode}
	if !w.InArguments {
		all, err := s.q.disksOf(ctx, w.Disks)
		if err != nil {
			return err
		}
		if all[0].node == quorumOf(0) { // by an agent that was then stopped, before or after its last step
			err := s.q.do(ctx, "migrate-incoming", incoming)
			if isAgain(err) {
				return nil
			}
			return errors.Join(errors.New("it was made ready by half"), err)
		}
		if nodes, err = s.replicate(ctx, w.Disks, all); err != nil {
			return err
		}
		for n, nic := range w.NICs {
			if err := s.filters(ctx, w, n, nic); err != nil {
				return err
			}
		}
	}
	if err := s.q.once(ctx, "nbd-server-start", args{"addr": inet(w.Address, w.Ports.NBD)}); err != nil {
		return err
	}
	for n, node := range nodes {
		if err := s.export(ctx, w.Names, exportOf(n), node); err != nil {
			return err
		}
	}
	if err := s.q.enable(ctx); err != nil {
		return err
	}
	return s.q.once(ctx, "migrate-incoming", incoming)
}

// incomingAt returns the URI on which a secondary waits for memory.
func incomingAt(address string, p ft.Ports) string {
	return fmt.Sprintf("tcp:%s:%d", bracketed(address), p.Migrate)
}

// localNode is the image's node in a pair whose disk is named in QEMU's arguments.
const localNode = "parent0"

// exportIDs begins the IDs of those exports.
const exportIDs = "ftagent-"

// export exports an image to the primary as writable.
func (s *Secondary) export(ctx context.Context, names Names, export, node string) error {
	all := []string{ownName(names.UUID, export)}
	if !names.Known {
		all = append(all, export)
	}
	for _, name := range all {
		a := args{"type": "nbd", "id": exportIDs + name, "node-name": node, "name": name, "writable": true}
		if err := s.q.once(ctx, "block-export-add", a); err != nil {
			return err
		}
	}
	return nil
}

// replicate puts each disk on a quorum above a replication node for its image, and returns the nodes of the images.
func (s *Secondary) replicate(ctx context.Context, disks []ft.DiskSpec, all []device) (nodes []string, err error) {
	for n, d := range all {
		if err := s.q.standOn(ctx, d, n); err != nil {
			return nil, fmt.Errorf("disk %s: %w", disks[n].Target, err)
		}
		active, hidden := disks[n].Overlays()
		overlay := func(name, file string, backing any) args {
			return args{"driver": "qcow2", "node-name": nth(name, n), "file": args{"driver": "file", "filename": file}, "backing": backing}
		}
		err := s.q.do(ctx, "blockdev-add", args{
			"driver": "replication", "node-name": replicationOf(n), "mode": "secondary", "top-id": quorumOf(n),
			"file": overlay("active0", active, overlay("hidden0", hidden, d.node)),
		})
		if err == nil {
			err = s.q.fill(ctx, n)
		}
		if err != nil {
			return nil, fmt.Errorf("disk %s: %w", disks[n].Target, err)
		}
		nodes = append(nodes, d.node)
	}
	return nodes, nil
}

// filters creates the filters that receive the packets mirrored by the primary, and send the guest's answers back.
func (s *Secondary) filters(ctx context.Context, w Waiting, n int, nic ft.NICSpec) error {
	mirror, compare := w.Ports.NIC(n)
	for _, c := range []struct {
		id   string
		port int
	}{{"red0", mirror}, {"red1", compare}} {
		data := args{"addr": inet(w.Address, c.port), "server": true, "wait": false, "nodelay": true}
		if err := s.q.do(ctx, "chardev-add", args{"id": nth(c.id, n), "backend": args{"type": "socket", "data": data}}); err != nil {
			return err
		}
	}
	for _, a := range []args{
		{"qom-type": "filter-redirector", "id": nth("f1", n), "queue": "tx", "indev": nth("red0", n)},
		{"qom-type": "filter-redirector", "id": nth("f2", n), "queue": "rx", "outdev": nth("red1", n)},
		{"qom-type": "filter-rewriter", "id": nth("rew0", n), "queue": "all"},
	} {
		a["netdev"] = nic.NetDev
		if nic.Virtio {
			a["vnet_hdr_support"] = true
		}
		if err := s.q.do(ctx, "object-add", a); err != nil {
			return err
		}
	}
	return nil
}

// Detach closes the disks to the primary and removes the packet mirrors. It is the first half of a promotion. Before
// calling Promote, the caller attaches the guest to its real network. Calling Detach again is harmless.
func (s *Secondary) Detach(ctx context.Context, nics int) error {
	if err := s.q.may(ctx, "nbd-server-stop", nil); err != nil {
		return err
	}
	for n := range nics {
		for _, f := range []string{"f2", "f1"} {
			if err := s.q.may(ctx, "object-del", args{"id": nth(f, n)}); err != nil {
				return err
			}
		}
	}
	return nil
}

// Promote makes the secondary the guest that serves. It is the second half of a promotion. The guest runs when Promote
// returns.
func (s *Secondary) Promote(ctx context.Context, nics int) error {
	st, err := Ask(ctx, s.q.m)
	if err != nil {
		return err
	}
	if st.Mode == "none" && st.Running {
		return nil // already promoted
	}
	if err := s.q.do(ctx, "x-colo-lost-heartbeat", nil); err != nil {
		return err
	}
	err = until(ctx, "promotion", func(ctx context.Context) (bool, error) {
		st, err := Ask(ctx, s.q.m)
		return st.Mode == "none" && st.Running, err
	})
	if err != nil {
		return err
	}
	// So that switches learn the guest's new location, although the guest itself has not moved.
	if err := s.q.may(ctx, "announce-self", args{"initial": 50, "max": 550, "rounds": 5, "step": 100}); err != nil {
		return err
	}
	for n := range nics {
		for _, c := range []string{"red1", "red0"} {
			if err := s.q.may(ctx, "chardev-remove", args{"id": nth(c, n)}); err != nil {
				return err
			}
		}
	}
	return nil
}

// inet returns a QAPI SocketAddress.
func inet(host string, port int) args {
	return args{"type": "inet", "data": args{"host": host, "port": strconv.Itoa(port)}}
}
