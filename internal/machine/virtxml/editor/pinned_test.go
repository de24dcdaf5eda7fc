package editor

import (
	"encoding/json"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"
	"ftagent/test/golden"

	"libvirt.org/go/libvirtxml"
)

// A guest's metadata have the form that they were released with: each value is written as its pinned element, and
// the element is read as that value. The values are JSON, which package api pins.
func TestPinned(t *testing.T) {
	f := golden.Open(t)
	const (
		uuid = "11111111-2222-3333-4444-555555555555"
		ends = `"peer":{"host":"host-b","address":"10.0.0.2"},"netdev":"hostnet0","bridge":"br0","disk":"colo-disk0","local":"parent0",`
	)
	for name, value := range map[string]string{
		"replicated": `{"name":"db","role":"secondary","mechanism":"replicated","separation":"rack","separate_by":["pod","power"],"pinned":true,
			"migration":{"bandwidth_mib_per_s":200,"downtime_max":500000000,"auto_converge":false,"post_copy":true,"timeout_per_gib":30000000000}}`,
		"colo": `{"name":"web","role":"secondary","mechanism":"colo","colo":{"generation":3,"state":"moving","next":"host-c",` + ends + `
			"ports":{"migrate":9000,"mirror":9001,"compare":9002,"nbd":9003,"more":[9004,9005]},"disks":4,"nics":2,"disk_gib":5,
			"vhost":true,"strict":true,"fenced":true}}`,
		"mirror": `{"name":"web","role":"primary","mechanism":"mirror","colo":{"generation":3,"state":"protected",` + ends + `
			"ports":{"migrate":9000,"mirror":9001,"compare":9002,"nbd":9003},"disks":2,"order":["vda","vdb"],"machine":"m1","shared":["vdc","vdd"],
			"sources":"s1","tpm":"2.0","autostart":true,"suspended":{"until":"2026-01-02T03:04:05Z","by":"ann@host-a"}}}`,
		"mirror, with a set": `{"name":"web","role":"primary","mechanism":"mirror","colo":{"generation":5,"state":"protected",` + ends + `
			"ports":{"migrate":9000,"mirror":9001,"compare":9002,"nbd":9003},"set":[
			{"generation":3,"host":"host-b","address":"10.0.0.2","ports":{"migrate":9000,"mirror":9001,"compare":9002,"nbd":9003}},
			{"generation":4,"host":"host-c","address":"","outdated":true},{"generation":5,"host":"host-d","address":"10.0.0.4","uncompared":true}]}}`,
		"mirror, to be resynced": `{"name":"web","role":"primary","mechanism":"mirror","colo":{"generation":1,"state":"unprotected",
			"peer":{"host":"","address":""},"ports":{"migrate":0,"mirror":0,"compare":0,"nbd":0},"netdev":"","bridge":"","disk":"","local":"","suspended":{}}}`,
	} {
		checkElement(t, f, "pair, "+name, value, func(p ft.PairMetadata) (string, error) {
			element, err := metadata.FormatPairOf(uuid, p, metadata.Newer{})
			return inSpace(element, metadata.PairNamespace), err
		}, func(element string) (*ft.PairMetadata, error) {
			m, err := metadata.DecodePair(element)
			if m.Newer.String() != "" || !m.BelongsTo(uuid) {
				t.Errorf("pair, %s: unknown: %v; it is of guest %q", name, m.Newer, m.UUID)
			}
			return m.Metadata, err
		})
	}

	checkElement(t, f, "group", `{"name":"etcd","keep":1,"version":7,"separate_by":["rack","power"],
		"members":[{"uuid":"`+uuid+`","name":"etcd-1","pinned":true},{"uuid":"99999999-2222-3333-4444-555555555555","name":"etcd-2"}]}`,
		func(m ft.GroupMetadata) (string, error) {
			element, err := metadata.FormatGroup(&m)
			return inSpace(element, metadata.GroupNamespace), err
		}, metadata.ParseGroup)

	checkElement(t, f, "home", `{"definition":"<domain type='kvm'>\n<name>web</name></domain>","transient":true,"autostart":true}`,
		metadata.FormatOriginal, func(element string) (*wire.OriginalDomain, error) {
			return metadata.ReadOriginal(&libvirtxml.DomainMetadata{XML: element})
		})

	checkElement(t, f, "drivers", `["vhost","-","qemu"]`, func(names []string) (string, error) {
		d := libvirtxml.Domain{Devices: &libvirtxml.DomainDeviceList{Interfaces: make([]libvirtxml.DomainInterface, len(names))}}
		for i, name := range names {
			domainxml.SetDriver(&d.Devices.Interfaces[i], strings.TrimPrefix(name, "-"))
		}
		if err := forbidVhost(&d); err != nil {
			return "", err
		}
		return d.Metadata.XML, nil
	}, func(element string) (*[]string, error) {
		names, err := readDrivers(&libvirtxml.DomainMetadata{XML: element})
		return &names, err
	})
}

func checkElement[T any](t *testing.T, f *golden.File, name, value string, write func(T) (string, error), read func(string) (*T, error)) {
	t.Helper()
	var v T
	if err := snapshot.UnmarshalStrict([]byte(value), &v); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	element, err := write(v)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	f.Text(name, element)
	got, err := read(f.Line(name, element))
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	text, err := json.Marshal(got)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	f.Same(name+", as read", string(text), value)
}

// inSpace adds the namespace to an element, as libvirt does.
func inSpace(element, space string) string {
	return strings.Replace(element, " ", ` xmlns="`+space+`" `, 1)
}
