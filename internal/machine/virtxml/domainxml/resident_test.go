package domainxml

import "testing"

func TestLockedOrPreallocatedMemoryIsResident(t *testing.T) {
	for backing, want := range map[string]bool{
		``: false, `<nosharepages/>`: false, `<allocation mode="ondemand"/>`: false,
		`<locked/>`: true, `<allocation mode="immediate" threads="8"/>`: true,
	} {
		d, err := Summarize(`<domain><name>a</name><uuid>1</uuid><memoryBacking>` + backing + `</memoryBacking></domain>`)
		if err != nil || d.Resident != want {
			t.Errorf("%q: got %v, %v; want %v", backing, d.Resident, err, want)
		}
	}
}
