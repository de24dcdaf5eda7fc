package inventory

import (
	"maps"
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/lvm"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"

	"github.com/digitalocean/go-libvirt"
)

func TestBlockSizes(t *testing.T) {
	ps := driver.Params{
		{Field: "block.count", Value: *libvirt.NewTypedParamValueUint(4000000000)},
		driver.TextParam("block.0.name", "vda"), driver.NumberParam("block.0.capacity", 10),
		driver.TextParam("block.1.name", "vdb"), // it is busy: there is no other data
		driver.TextParam("block.2.name", "vdc"), driver.NumberParam("block.2.capacity", 100), driver.NumberParam("block.2.physical", 5), driver.NumberParam("block.2.allocation", 90),
		driver.TextParam("block.3.name", "vdc"), driver.NumberParam("block.3.capacity", 50), driver.NumberParam("block.3.physical", 20), driver.NumberParam("block.3.allocation", 30),
		driver.TextParam("block.4.name", "vdc"), driver.NumberParam("block.4.capacity", 100), driver.NumberParam("block.4.physical", 25), // its backup
	}
	dom, err := domainxml.Summarize(`<domain><name>web</name><uuid>u</uuid><devices><disk type='file'><source file='/top'/><target dev='vdc'/>
		<backingStore type='file'><format type='raw'/><source file='/base'/><backingStore/></backingStore></disk></devices></domain>`)
	if err != nil {
		t.Fatal(err)
	}
	for active, data := range map[bool]uint64{true: 25, false: 100} {
		if got, want := blockSizes(ps, dom.Disks, active), (map[string]DiskSize{"vda": {10, 10}, "vdc": {100, data}}); !maps.Equal(got, want) {
			t.Errorf("active %v: got %v, want %v", active, got, want)
		}
	}
}

func TestThinDisksCountWithTheirData(t *testing.T) {
	for _, tt := range []struct {
		name          string
		pair          *ft.PairMetadata
		data          uint64
		copied, space int64
	}{
		{"empty", nil, 0, 1, 5},
		{"mirrored", &ft.PairMetadata{Mechanism: ft.MechanismMirror}, 100, 100, 120},
		{"nearly full", nil, 490, 490, 500},
		{"COLO", &ft.PairMetadata{Mechanism: ft.MechanismCOLO}, 100, 500, 500},
		{"replicated", &ft.PairMetadata{}, 100, 500, 500},
	} {
		g := ft.Guest{Pair: tt.pair}
		pools := diskxml.Storage{PoolDirs: map[string]string{"all": "/srv", "fast": "/srv/fast", "rbd": ""}}
		cacheOf(nil).countDisks(&g, []diskxml.Writable{{Target: "vda", Path: "/srv/fast/a"}}, map[string]DiskSize{"vda": {500 << 30, tt.data << 30}}, pools, nil)
		if g.CopyGiB != tt.copied || g.Demand.DiskGiB != tt.space || g.SizeGiB != 500 || g.Thin[0].Pool != "fast" {
			t.Errorf("%s: got %+v, want %d GiB to copy and room for %d", tt.name, g, tt.copied, tt.space)
		}
	}
}

func TestManyGuestsAreMeasuredInTurn(t *testing.T) {
	now, measured := time.Unix(1, 0), map[int]bool{}
	var found []*Entry
	for range 250 {
		found = append(found, &Entry{sizesQueriedAt: now, Summary: domainxml.Summary{Disks: []diskxml.Writable{{}}}})
	}
	for range 8 {
		now = now.Add(2 * SizesTTL)
		for _, i := range takeDue(now, found, func(*Entry) bool { return true })[:remeasuredMax] { // there is no time for more
			measured[i] = true
		}
	}
	if len(measured) != len(found) {
		t.Errorf("%d of %d guests were measured", len(measured), len(found))
	}
}

func TestAThinVolumeIsCountedInFull(t *testing.T) {
	volumes := lvm.Volumes{{Group: "vg", Pool: "pool", Name: "web", Bytes: 4 << 30, Used: 1 << 30}}
	var g ft.Guest
	cacheOf(nil).countDisks(&g, []diskxml.Writable{{Target: "vda", Path: "/dev/vg/web"}}, map[string]DiskSize{"vda": {4 << 30, 4 << 30}}, diskxml.Storage{}, volumes)
	if want := []ft.ThinDisk{{Target: "vda", Pool: "vg/pool", Data: 1024, Size: 4096}}; !slices.Equal(g.Thin, want) || g.CopyGiB != 4 {
		t.Errorf("got %+v, want %+v, counted in full", g, want)
	}
}
