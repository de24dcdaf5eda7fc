package overview_test

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

func TestTheDiskReserveIsPartOfWhatIsNotFree(t *testing.T) {
	thin := ft.Guest{State: ft.GuestRunning, SizeGiB: 100, CopyGiB: 30, Demand: ft.Resources{DiskGiB: 36}}
	stopped := thin
	stopped.State = ft.GuestShutOff
	thick := ft.Guest{State: ft.GuestRunning, CopyGiB: 50, Demand: ft.Resources{DiskGiB: 50}}
	for free, want := range map[int64]int64{500: 12, 995: 5} {
		h := overview.HostStatus{Host: ft.Host{Capacity: ft.Resources{DiskGiB: 1000}, Free: ft.Resources{DiskGiB: free}}, Usage: &overview.HostUsage{}}
		h.CountDiskReserve([]ft.Guest{thin, thin, stopped, thick})
		if got := h.Usage.ReservedDiskGiB; got != want {
			t.Errorf("with %d GiB free, got %d GiB, want %d GiB", free, got, want)
		}
	}
}
