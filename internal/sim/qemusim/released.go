package qemusim

import (
	"fmt"
	"strconv"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/migrations"
)

// MirrorAsReleased gives a running guest a replica of generation 1 on another host, as the versions without a relay did. Each
// disk gets two quorums, a sink, a direct connection to the replica, and a bitmap. The replica listens on four consecutive
// ports that start at port. holds is how long writes wait for a disconnected replica.
func (h *Host) MirrorAsReleased(uuid string, to *Host, port int, holds time.Duration) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	dom := h.domains[uuid]
	def := *dom.Live
	m := def.ReplicationMetadata()
	m.Generation = 1
	m.State = ft.ProtectionProtected
	m.Autostart = dom.Autostart
	m.Ports = ft.Ports{Migrate: port, Mirror: port + 1, Compare: port + 2, NBD: port + 3}
	for _, k := range def.Disks {
		m.DiskOrder = append(m.DiskOrder, k.Target)
	}
	theirs := m
	m.Peer, theirs.Peer, theirs.Machine = ft.Peer{Host: to.Name, Address: to.Address}, ft.Peer{Host: h.Name}, def.Machine()
	def.Pair = asRead(ft.PairMetadata{Name: def.Name, Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &m})
	dom.Config.Pair, dom.Live.Pair, dom.Autostart = def.Pair, def.Pair, false

	def.Back = &wire.OriginalDomain{Definition: def.Doc(), Autostart: m.Autostart}
	def.Pair = asRead(ft.PairMetadata{Name: def.Name, Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror, Replication: &theirs})
	def.Waits = true
	def.Shared = nil
	def.Pinned = false
	def.Chain = false
	replica := to.Run(def)
	for disk := range dom.data {
		replica.copyDisk(disk, dom)
	}
	dom.QEMU.connectAsReleased(replica.QEMU, def, m.Ports.NBD, holds)
	dom.QEMU.Said, replica.QEMU.Said = nil, nil
	h.changed()
}

// asRead returns stored metadata as package virt reads it.
func asRead(stored ft.PairMetadata) *ft.PairMetadata {
	m, err := migrations.Metadata(stored)
	if err != nil {
		panic("qemusim: " + err.Error())
	}
	return &m
}

func (q *QEMU) connectAsReleased(o *QEMU, def Definition, port int, holds time.Duration) {
	server := jsonObject{"type": "inet", "host": o.host.Address, "port": strconv.Itoa(port)}
	connect := func(name, export, image string) {
		export = q.uuid + "." + export
		o.must("block-export-add", jsonObject{"id": "ftagent-" + export, "node-name": image, "name": export, "writable": true})
		q.must("blockdev-add", jsonObject{"driver": "nbd", "node-name": name, "export": export, "server": server, "reconnect-delay": holds.Seconds()})
		q.nodes[name].copied = true
	}
	o.must("nbd-server-start", jsonObject{"addr": server})
	if len(def.Disks) == 0 {
		o.must("blockdev-add", jsonObject{"driver": "null-co", "node-name": "lobby"})
		connect("nbd1", "parent0", "lobby")
	}
	for n := range def.Disks {
		d, nbd, inner, outer := q.devices[n], "nbd1", fmt.Sprint("colo-copies", n), fmt.Sprint("colo-disk", n)
		if n > 0 {
			nbd += "." + strconv.Itoa(n)
		}
		connect(nbd, fmt.Sprint("parent", n), o.devices[n].node)
		image, sink := d.node, jsonObject{"driver": "blkdebug", "image": jsonObject{"driver": "null-co"}}
		d.node = outer
		q.must("blockdev-add", jsonObject{"driver": "quorum", "node-name": inner, "vote-threshold": 1.0, "children": []any{sink, nbd}})
		q.must("blockdev-add", jsonObject{"driver": "quorum", "node-name": outer, "vote-threshold": 2.0, "children": []any{image, inner}})
		q.must("block-dirty-bitmap-add", jsonObject{"node": outer, "name": "since1"})
		q.move(outer, q.pinned)
	}
	if q.flash != nil {
		connect("vars1", variables, o.flash.node)
		q.must("blockdev-mirror", jsonObject{"job-id": "vars1", "device": q.flash.node, "target": "vars1"})
		q.Jobs["vars1"].takes = 0
	}
}

// must runs a command that cannot be refused.
func (q *QEMU) must(command string, in jsonObject) {
	if _, refusal := q.answer(command, in); refusal != "" {
		panic("qemusim: " + command + ": " + refusal)
	}
}
