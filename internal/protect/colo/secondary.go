package colo

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
)

// Secondary controls a QEMU that is a secondary, or was started as one and waits for a migration.
type Secondary struct{ q protect.QEMU }

// NewSecondary returns the Secondary behind m.
func NewSecondary(m protect.Monitor) *Secondary { return &Secondary{protect.QEMU{m}} }

// Waiting describes how a secondary waits for its primary.
type Waiting struct {
	protect.Names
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
	incoming := protect.Args{"uri": protect.IncomingAt(w.Address, w.Ports)}
	nodes := []string{localNode}
	if !w.InArguments {
		all, err := s.q.DisksOf(ctx, w.Disks)
		if err != nil {
			return err
		}
		if all[0].Node == protect.QuorumOf(0) { // by an agent that was then stopped, before or after its last step
			err := s.q.Do(ctx, "migrate-incoming", incoming)
			if protect.IsAgain(err) {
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
	if err := s.q.Once(ctx, "nbd-server-start", protect.Args{"addr": protect.Inet(w.Address, w.Ports.NBD)}); err != nil {
		return err
	}
	for n, node := range nodes {
		if err := protect.Export(ctx, s.q, w.Names, protect.ExportOf(n), node); err != nil {
			return err
		}
	}
	if err := enableCOLO(ctx, s.q); err != nil {
		return err
	}
	return s.q.Once(ctx, "migrate-incoming", incoming)
}

// localNode is the image's node in a pair whose disk is named in QEMU's arguments.
const localNode = "parent0"

// replicate puts each disk on a quorum above a replication node for its image, and returns the nodes of the images.
func (s *Secondary) replicate(ctx context.Context, disks []ft.DiskSpec, all []protect.Device) (nodes []string, err error) {
	for n, d := range all {
		if err := s.q.InsertQuorum(ctx, d, n); err != nil {
			return nil, fmt.Errorf("disk %s: %w", disks[n].Target, err)
		}
		active, hidden := disks[n].Overlays()
		overlay := func(name, file string, backing any) protect.Args {
			return protect.Args{"driver": "qcow2", "node-name": protect.Nth(name, n), "file": protect.Args{"driver": "file", "filename": file}, "backing": backing}
		}
		err := s.q.Do(ctx, "blockdev-add", protect.Args{
			"driver": "replication", "node-name": protect.ReplicationOf(n), "mode": "secondary", "top-id": protect.QuorumOf(n),
			"file": overlay("active0", active, overlay("hidden0", hidden, d.Node)),
		})
		if err == nil {
			err = s.q.Fill(ctx, n)
		}
		if err != nil {
			return nil, fmt.Errorf("disk %s: %w", disks[n].Target, err)
		}
		nodes = append(nodes, d.Node)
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
		data := protect.Args{"addr": protect.Inet(w.Address, c.port), "server": true, "wait": false, "nodelay": true}
		if err := s.q.Do(ctx, "chardev-add", protect.Args{"id": protect.Nth(c.id, n), "backend": protect.Args{"type": "socket", "data": data}}); err != nil {
			return err
		}
	}
	for _, a := range []protect.Args{
		{"qom-type": "filter-redirector", "id": protect.Nth("f1", n), "queue": "tx", "indev": protect.Nth("red0", n)},
		{"qom-type": "filter-redirector", "id": protect.Nth("f2", n), "queue": "rx", "outdev": protect.Nth("red1", n)},
		{"qom-type": "filter-rewriter", "id": protect.Nth("rew0", n), "queue": "all"},
	} {
		a["netdev"] = nic.NetDev
		if nic.Virtio {
			a["vnet_hdr_support"] = true
		}
		if err := s.q.Do(ctx, "object-add", a); err != nil {
			return err
		}
	}
	return nil
}

// Detach closes the disks to the primary and removes the packet mirrors. It is the first half of a promotion. Before
// calling Promote, the caller attaches the guest to its real network. Calling Detach again is harmless.
func (s *Secondary) Detach(ctx context.Context, nics int) error {
	if err := s.q.May(ctx, "nbd-server-stop", nil); err != nil {
		return err
	}
	for n := range nics {
		for _, f := range []string{"f2", "f1"} {
			if err := s.q.May(ctx, "object-del", protect.Args{"id": protect.Nth(f, n)}); err != nil {
				return err
			}
		}
	}
	return nil
}

// Promote makes the secondary the guest that serves. It is the second half of a promotion. The guest runs when Promote
// returns.
func (s *Secondary) Promote(ctx context.Context, nics int) error {
	st, err := protect.Ask(ctx, s.q.Monitor)
	if err != nil {
		return err
	}
	if st.Mode == "none" && st.Running {
		return nil // already promoted
	}
	if err := s.q.Do(ctx, "x-colo-lost-heartbeat", nil); err != nil {
		return err
	}
	err = protect.Until(ctx, "promotion", func(ctx context.Context) (bool, error) {
		st, err := protect.Ask(ctx, s.q.Monitor)
		return st.Mode == "none" && st.Running, err
	})
	if err != nil {
		return err
	}
	// So that switches learn the guest's new location, although the guest itself has not moved.
	if err := s.q.May(ctx, "announce-self", protect.Args{"initial": 50, "max": 550, "rounds": 5, "step": 100}); err != nil {
		return err
	}
	for n := range nics {
		for _, c := range []string{"red1", "red0"} {
			if err := s.q.May(ctx, "chardev-remove", protect.Args{"id": protect.Nth(c, n)}); err != nil {
				return err
			}
		}
	}
	return nil
}
