package livemigrate

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func TestFreeSpaceIsCheckedWhereTheImagesWillBe(t *testing.T) {
	d := &Destination{o: DestinationOptions{Host: "host-c", PlanImages: func(context.Context, ft.Order, []ft.DiskLocation) ([]ft.DiskLocation, error) {
		return []ft.DiskLocation{{Target: "vda", Path: "/tank/web.qcow2"}, {Target: "vdb", Path: "/tank/vg0-data.img"}, {Target: "vdc", Path: "/dev/vg1/log"}}, nil
	}}}
	needs, _ := d.withLocalPaths(t.Context(), wire.ReservationRequest{Needs: &ft.GuestNeeds{
		Disks: []ft.DiskNeed{{Target: "vda", Path: "/srv/web.qcow2", Pool: "vms", Copy: true, GiB: 6}},
		Locations: []ft.DiskLocation{
			{Target: "vda", Path: "/srv/web.qcow2"}, {Target: "vdb", Path: "/dev/vg0/data", Bytes: 5 << 30}, {Target: "vdc", Path: "/dev/vg0/log", Bytes: 9 << 30},
		},
	}})
	offer := ft.HostOffer{
		Pools: []ft.Pool{{Name: "tank", Path: "/tank", FreeGiB: 10}},
		Paths: map[string]bool{"/tank/web.qcow2": false, "/tank/vg0-data.img": false},
	}
	var failures []string
	for _, check := range JudgeNeeds("host-c", needs, offer) {
		if check.Result == ft.CheckFails {
			failures = append(failures, check.Text)
		}
	}
	if diff := cmp.Diff([]string{"storage pool tank has 10 GiB free, but 11 GiB must be copied into it"}, failures); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	offer.Pools[0].FreeGiB = 0
	if got := JudgeNeeds("host-c", needs, offer); !slices.ContainsFunc(got, func(c ft.Check) bool { return strings.Contains(c.Text, "has less than 1 GiB free") }) {
		t.Errorf("got %+v, want a full pool not to be described as having exactly 0 GiB", got)
	}
}
