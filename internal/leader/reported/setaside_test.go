package reported

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
)

func TestWhyAUniqueCopyIsNotSetAside(t *testing.T) {
	own := ft.ImageCheck{Finding: ft.ImageOwn, OnlyImages: true}
	for _, tt := range []struct {
		check   *ft.ImageCheck
		freeGiB int64
		want    string
	}{
		{&own, 10, ""},
		{&ft.ImageCheck{Finding: ft.ImageModified, OnlyImages: true}, 10, ""},
		{&own, 9, "no space"},
		{nil, 10, "not been checked"},
		{&ft.ImageCheck{Finding: ft.ImagePending}, 10, "not been checked"},
		{&ft.ImageCheck{Finding: ft.ImageInUse, OnlyImages: true}, 10, "another guest"},
		{&ft.ImageCheck{Finding: ft.ImageOwn}, 10, "saved memory"},
	} {
		s := Instance{&ft.HostView{}, &ft.Guest{ImageCheck: tt.check, Demand: ft.Resources{DiskGiB: 10}}}
		got := s.whyNotSetAside(&ft.Host{Free: ft.Resources{DiskGiB: tt.freeGiB}}).String()
		if !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%+v with %d GiB free: got %q, want %q", tt.check, tt.freeGiB, got, tt.want)
		}
	}
}
