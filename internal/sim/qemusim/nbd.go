package qemusim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/machine/qmp"
)

// export is a node that is exported under a name.
type export struct {
	name, node string
	serial     uint64 // unique; a connection ends when the export with its serial is removed
	bitmap     qmp.Bitmap
}

// dial connects an nbd node to another QEMU's export.
func (q *QEMU) dial(n *node, in map[string]any) (refusal string) {
	if q.host == nil {
		return ""
	}
	if seconds, ok := in["reconnect-delay"].(float64); ok {
		n.holds = time.Duration(seconds) * time.Second
	}
	address, port := inet(in["server"])
	n.port, n.link, n.export = port, q.w.connects(), str(in, "export")
	if address == relayAddress && port == relayPort {
		return q.dialRelay(n)
	}
	n.remote = q.find(address, func(o *QEMU) bool { return o.nbd == port })
	if n.remote == nil {
		return fmt.Sprintf("Failed to connect to '%s:%d': Connection refused", address, port)
	}
	if n.remote.exported(n.export) {
		return ""
	}
	return fmt.Sprintf("Requested export not available: server reported: export '%s' not present", n.export)
}

func (q *QEMU) exported(name string) bool { return q.export(name).node != "" }

// export returns the export with a name, or the zero value.
func (q *QEMU) export(name string) export {
	for _, e := range q.exports {
		if e.name == name {
			return e
		}
	}
	return export{}
}

// offers reports whether the export with this serial still exists.
func (q *QEMU) offers(serial uint64) bool {
	for _, e := range q.exports {
		if e.serial == serial {
			return true
		}
	}
	return false
}

// serves reports whether a node is exported.
func (q *QEMU) serves(node string) bool {
	for _, e := range q.exports {
		if e.node == node {
			return true
		}
	}
	return false
}

// Exports returns the names of the exports.
func (q *QEMU) Exports() (all []string) {
	for _, id := range sorted(q.exports) {
		all = append(all, q.exports[id].name)
	}
	return all
}

// AddsExport reports whether a command exports a node.
func AddsExport(command string) bool { return command == "block-export-add" }

// Listens reports whether the QEMU's NBD server is running.
func (q *QEMU) Listens() bool { return q.nbd != 0 }

func (q *QEMU) offer(command string, in map[string]any) (refusal string) {
	switch command {
	case "nbd-server-start":
		if q.nbd != 0 {
			return "NBD server already running"
		}
		if _, q.nbd = inet(in["addr"]); q.nbd == 0 {
			q.nbd = 1
		}
	case "nbd-server-stop":
		if q.nbd == 0 {
			return "NBD server not running"
		}
		q.nbd = 0
		clear(q.exports)
	case "block-export-del":
		if q.exports[str(in, "id")].node == "" {
			return fmt.Sprintf("Export '%s' is not found", str(in, "id"))
		}
		delete(q.exports, str(in, "id"))
	default:
		id, node := str(in, "id"), str(in, "node-name")
		switch {
		case q.exports[id].node != "":
			return fmt.Sprintf("Block export id '%s' is already in use", id)
		case q.nbd == 0:
			return "NBD server not running"
		case q.needsRealSocket(id, node):
			return "this export is not simulated"
		case q.nodes[node] == nil:
			return missing(node)
		case in["writable"] == true && q.undo[q.nodes[node].target] != nil && q.parent(node) != "":
			return fmt.Sprintf("Permission conflict on node '%s': permissions 'write' are unshared by node '%s'", node, q.parent(node))
		}
		for _, d := range q.drives() {
			if in["writable"] == true && (d.node == node && d != q.flash || slices.Contains(q.takers(d.node), node)) && q.Run != "inmigrate" {
				return fmt.Sprintf("Permission conflict on node '%s': permissions 'write' are both required by an unnamed block device and unshared by block device '%s'", node, d.id)
			}
		}
		bitmap, refusal := q.exportedBitmap(in)
		if refusal != "" {
			return refusal
		}
		q.activate(node)
		q.exports[id] = export{str(in, "name"), node, q.w.connects(), bitmap}
	}
	return ""
}

// Unreachable reports whether the replication network does not lead from this host to an address.
func (h *Host) Unreachable(_ context.Context, address string, _ int) bool {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return !slices.ContainsFunc(h.w.hosts, func(o *Host) bool { return o.Address == address && h.w.replicates(h, o) })
}

// connects returns the number of a new connection.
func (w *World) connects() uint64 {
	w.links++
	return w.links
}

// Reconnect replaces the connections to the replica of this generation on a host with new ones.
func (q *QEMU) Reconnect(h *Host, generation int) {
	for _, n := range q.nodes {
		if n.leadsTo(h, generation) {
			n.link = q.w.connects()
		}
	}
}

// HoldsWrites returns how long the guest's writes wait for the replica of this generation on a host once its connection is closed.
func (q *QEMU) HoldsWrites(h *Host, generation int) time.Duration {
	var least *node
	for _, n := range q.nodes {
		if n.leadsTo(h, generation) && (least == nil || n.holds < least.holds) {
			least = n
		}
	}
	if least == nil {
		return 0
	}
	return least.holds
}

// leadsTo reports whether a node is connected to the replica of this generation on a host.
func (n *node) leadsTo(h *Host, generation int) bool {
	name, _, _ := strings.Cut(n.name, ".")
	return name == fmt.Sprintf("nbd%d", generation) && n.remote != nil && n.remote.host == h
}

// outdated reports whether this QEMU's instance is marked outdated, and so will never be promoted.
func (q *QEMU) outdated() bool {
	m := q.host.domains[q.uuid].Metadata()
	return m != nil && m.Replication != nil && m.Replication.Outdated
}

// reached returns the QEMU that receives the writes to an nbd node. If that QEMU was restarted, the node reconnects. That is
// reported as an error if the old process did not exit cleanly, because its images may be missing acknowledged writes.
func (q *QEMU) reached(n *node) *QEMU {
	if n.remote == nil || !n.remote.ended() {
		return n.remote
	}
	o := q.find(n.remote.host.Address, func(o *QEMU) bool { return o.nbd == n.port && o.exported(n.export) })
	if o != nil && o.uuid != q.uuid {
		q.wrong("it writes to the replica of another guest: " + n.name)
	}
	if o != nil && n.remote.crashed != "" && !o.outdated() && slices.ContainsFunc(q.devices, func(d *device) bool { return slices.Contains(q.takers(d.node), n.name) }) {
		q.wrong("it goes on with a replica whose process has not written everything: " + n.name)
	}
	return o
}

// Replicated reports whether each of the guest's disks has a replica on this secondary.
func (q *QEMU) Replicated(at *QEMU) bool {
	for _, d := range q.devices {
		relayed := q.relayed(d, func(l *link) bool { return l.remote == at })
		if !d.shared && !relayed && !slices.ContainsFunc(q.takers(d.node), func(c string) bool { return q.reached(q.nodes[c]) == at }) {
			return false
		}
	}
	return true
}

// relayed reports whether the relay passes the writes to a device on to one of these replicas, or holds them for it.
func (q *QEMU) relayed(d *device, which func(*link) bool) bool {
	g := q.attached()
	return g != nil && q.toRelay(d) != nil && slices.ContainsFunc(g.replicas, func(l *link) bool { return which(l) && l.IsAwaitedFor(d.target) })
}

// WritesTo reports whether each write of the guest also goes to the replica of this generation on this host, or waits for
// it. copied means that all earlier data was copied there, too. A guest whose disks are all on shared storage is only
// connected to its secondary.
func (q *QEMU) WritesTo(h *Host, generation int) (goes, copied bool) {
	wanted := func(l *link) bool { return l.Generation == generation && l.remote.host == h }
	local := slices.DeleteFunc(slices.Clone(q.devices), func(d *device) bool { return d.shared })
	if len(local) == 0 {
		for _, n := range q.nodes {
			goes = goes || n.leadsTo(h, generation)
		}
		g := q.attached()
		goes = goes || g != nil && slices.ContainsFunc(g.replicas, wanted)
		return goes, goes
	}
	copied = true
	for _, d := range local {
		if q.relayed(d, wanted) {
			copied = copied && q.equals(d.target, q.attached().replica(generation).remote)
			continue
		}
		all := q.takers(d.node)
		i := slices.IndexFunc(all, func(c string) bool { return q.nodes[c].leadsTo(h, generation) })
		if i < 0 {
			return false, false
		}
		copied = copied && q.nodes[all[i]].copied
	}
	return true, copied
}

// CanListen reports that a port is free: nothing but QEMU listens on a simulated host.
func (*Host) CanListen(context.Context, string, int) bool { return true }
