package capability

import (
	"encoding/binary"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	. "ftagent/internal/machine/virt/virttest"

	"github.com/google/go-cmp/cmp"
)

// libvirt fails if it is asked about a cell without memory, or about several cells if one does not exist. So each cell
// is asked separately.
func TestFreePagesOfEachCell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewFake()
		d.Set(ProcGetCapabilities, func([]byte) Reply {
			return Reply{Payload: Str(nil, `<capabilities><host><topology><cells num='4'>
				<cell id='0'><pages unit='KiB' size='2048'>1024</pages></cell><cell id='1'/>
				<cell id='3'><pages unit='KiB' size='2048'>512</pages><pages unit='KiB' size='1048576'>8</pages></cell>
				<cell id='4'><pages unit='KiB' size='2048'>100</pages></cell>
				</cells></topology></host></capabilities>`)}
		})
		free := map[uint32][]uint64{0: {1000}, 3: {12, 5}}
		d.Set(ProcGetFreePages, func(args []byte) Reply {
			sizes, rest := binary.BigEndian.Uint32(args), args[4:]
			cell, cells := binary.BigEndian.Uint32(rest[4*sizes:]), binary.BigEndian.Uint32(rest[4*sizes+4:])
			if cells != 1 || len(free[cell]) != int(sizes) {
				return Reply{Code: 38, Message: "cannot open sysfs"}
			}
			b := U32(nil, sizes)
			for _, n := range free[cell] {
				b = U64(b, n)
			}
			return Reply{Payload: b}
		})
		k, err := start(t, d).daemon.MainConn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		got, err := hugePages(t.Context(), k)
		if err != nil {
			t.Fatal(err)
		}
		want := []ft.HugePages{
			{SizeKiB: 2048, Total: 1636, Free: 1012, FreeOf: map[int]int64{0: 1000, 3: 12}}, {SizeKiB: 1048576, Total: 8, Free: 5, FreeOf: map[int]int64{3: 5}},
		}
		if diff := cmp.Diff(got, want); diff != "" {
			t.Errorf("-got +want:\n%s", diff)
		}
		cells, err := hostCells(t.Context(), k)
		if diff := cmp.Diff(cells, []int{0, 1, 3, 4}); diff != "" || err != nil {
			t.Errorf("cells: -got +want, %v:\n%s", err, diff)
		}
	})
}

func TestConfinedByAppArmor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for models, want := range map[string]bool{
			"<secmodel><model>apparmor</model></secmodel><secmodel><model>dac</model></secmodel>": true,
			"<secmodel><model>selinux</model></secmodel><secmodel><model>dac</model></secmodel>":  false,
			"": false,
		} {
			d := NewFake()
			d.Set(ProcGetCapabilities, func([]byte) Reply {
				return Reply{Payload: Str(nil, "<capabilities><host>"+models+"</host></capabilities>")}
			})
			k, err := start(t, d).daemon.MainConn(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if got, err := usesAppArmor(t.Context(), k); got != want || err != nil {
				t.Errorf("%q: got %v, %v", models, got, err)
			}
		}
	})
}
