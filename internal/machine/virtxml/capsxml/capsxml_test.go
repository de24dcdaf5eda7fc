package capsxml

import (
	"testing"

	"ftagent/internal/ft"

	"github.com/google/go-cmp/cmp"
)

func TestParsePages(t *testing.T) {
	doc := `<capabilities><host><topology><cells num='3'>
		<cell id='0'><pages unit='KiB' size='4'>1497651</pages><pages unit='KiB' size='2048'>1024</pages><pages unit='KiB' size='1048576'>0</pages></cell>
		<cell id='1'><cpus num='8'/></cell>
		<cell id='2'><pages unit='KiB' size='4'>1497651</pages><pages unit='KiB' size='2048'>512</pages><pages unit='KiB' size='1048576'>2</pages></cell>
		</cells></topology></host></capabilities>`
	got, err := Pages(doc, 4)
	if err != nil {
		t.Fatal(err)
	}
	want := []PageCell{
		{ID: 0, Pages: []ft.HugePages{{SizeKiB: 2048, Total: 1024}}},
		{ID: 2, Pages: []ft.HugePages{{SizeKiB: 2048, Total: 512}, {SizeKiB: 1048576, Total: 2}}},
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(PageCell{})); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	if got, err := Pages(`<capabilities><host/></capabilities>`, 4); got != nil || err != nil {
		t.Errorf("no cells: got %v, %v", got, err)
	}
	if _, err := Pages(`<capabilities>`, 4); err == nil {
		t.Error("cut: no error")
	}
}
