// Package xmltest builds the definitions that the tests of several packages use.
package xmltest

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/metadata"
)

// GuestWith returns the definition of a guest with these disks, and with our metadata if mark is not nil.
func GuestWith(t *testing.T, meta *ft.PairMetadata, disks string) string {
	t.Helper()
	elements := ""
	if meta != nil {
		element, err := metadata.FormatPair(*meta, metadata.Newer{})
		if err != nil {
			t.Fatal(err)
		}
		if elements, err = metadata.WithPair(nil, element); err != nil {
			t.Fatal(err)
		}
	}
	return `<domain type='kvm'><name>web</name><uuid>0cc175b9-c0f1-46a8-81c3-99e269772662</uuid><metadata>` + elements + `</metadata><devices>` + disks +
		`<interface type='bridge'><source bridge='br0'/><model type='virtio'/></interface></devices></domain>`
}

// These disks have the target names vda to vdd.
const (
	LocalDisk = `<disk type='file' device='disk'><driver name='qemu' type='qcow2'/><source file='/var/lib/libvirt/images/web.qcow2'/><target dev='vda' bus='virtio'/><alias name='virtio-disk0'/></disk>`
	CephDisk  = `<disk type='network' device='disk'><driver name='qemu' type='raw'/><source protocol='rbd' name='vms/web'><host name='ceph-1' port='6789'/></source><target dev='vdb' bus='virtio'/></disk>`
	NFSDisk   = `<disk type='file' device='disk'><driver name='qemu' type='qcow2'/><source file='/srv/nfs/web.qcow2'/><target dev='vdc' bus='virtio'/></disk>`
	Volume    = `<disk type='volume' device='disk'><driver name='qemu' type='raw'/><source pool='lvm' volume='web-data'/><target dev='vdd' bus='virtio'/><alias name='virtio-disk3'/></disk>`
)

// SomeStorage has the shared directory of NFSDisk, and the local pool of Volume.
var SomeStorage = diskxml.Storage{SharedPaths: []string{"/srv/nfs"}, IsPoolShared: map[string]bool{"lvm": false}, PoolDirs: map[string]string{"lvm": "/dev/vg0"}}

// Mark is the metadata of the primary of a COLO pair.
var Mark = ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{Generation: 2, Peer: ft.Peer{Host: "h2", Address: "10.0.0.2"}}}

// Ports are valid ports of a secondary.
var Ports = ft.Ports{Migrate: 9000, Mirror: 9001, Compare: 9002, NBD: 9003}

// ReplicaMark returns the metadata of a replica whose disk vdc is on shared storage.
func ReplicaMark() *ft.PairMetadata {
	meta, m := Mark, *Mark.Replication
	m.Shared = []string{"vdc"}
	meta.Replication = &m
	meta.Role, meta.Mechanism = ft.RoleSecondary, ft.MechanismMirror
	return &meta
}

// DefinitionWith returns a definition with more in its <os> and its <devices>.
func DefinitionWith(os, devices string) string {
	return `<domain type='kvm'><name>web</name><uuid>6f1c1f52-0d0c-4c56-9d55-0d5d5f6f7a01</uuid><os><type>hvm</type>` + os + `</os><devices>
		<disk type='file' device='disk'><driver name='qemu' type='qcow2'/><source file='/images/web.qcow2'/><target dev='vda' bus='virtio'/></disk>` +
		devices + `</devices></domain>`
}

// FileDisk returns a raw virtio disk.
func FileDisk(target, file string) string {
	return "<disk type='file' device='disk'><driver name='qemu' type='raw'/><source file='" + file + "'/><target dev='" + target + "' bus='virtio'/></disk>"
}

// WithPolicies returns a definition with a disk for each pair of a target and an error policy. listed is the value of ftagent's
// metadata element, which is omitted if listed is empty.
func WithPolicies(listed string, disks ...[2]string) string {
	doc := "<domain type='kvm'><name>g</name>"
	if listed != "" {
		doc += "<metadata><ftpolicy:errorpolicy xmlns:ftpolicy='" + metadata.ErrorPolicyNamespace + "' disks='" + listed + "'/></metadata>"
	}
	doc += "<devices>"
	for _, disk := range disks {
		doc += strings.Replace("<disk><driver type='raw' error_policy='"+disk[1]+"'/><target dev='"+disk[0]+"'/></disk>", " error_policy=''", "", 1)
	}
	return doc + "</devices></domain>"
}

// GroupMark is the metadata of a group of three.
var GroupMark = &ft.GroupMetadata{Name: "db", Keep: 2, Version: 7, SeparateBy: ft.SeparateBy{"rack", "power"}, Members: []ft.GroupGuest{
	{UUID: "u1", Name: "pg-1", Pinned: true}, {UUID: "u2", Name: "<pg> & 2"}, {UUID: "u3", Name: "pg-3"},
}}

// GroupInMetadata returns an element as libvirt stores it.
func GroupInMetadata(t *testing.T, m *ft.GroupMetadata) string {
	t.Helper()
	text, err := metadata.FormatGroup(m)
	if err != nil {
		t.Fatal(err)
	}
	return "<x:note xmlns:x='urn:x'><group/></x:note>" + strings.NewReplacer("<group ", "<ftgroup:group xmlns:ftgroup='"+metadata.GroupNamespace+"' ", "</group>", "</ftgroup:group>", "<member ", "<ftgroup:member ", "</member>", "</ftgroup:member>").Replace(text)
}
