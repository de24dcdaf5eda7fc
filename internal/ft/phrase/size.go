package phrase

import (
	"fmt"
	"math"

	"ftagent/internal/ft"
)

// Size formats an amount of data in bytes, such as "0.3 MiB", "512 MiB", "1.5 GiB" or "12 TiB".
func Size[N int64 | uint64](bytes N) string {
	switch {
	case bytes < 100<<20:
		return fmt.Sprintf("%g MiB", math.Round(10*float64(bytes)/(1<<20))/10)
	case bytes < 10<<40:
		return ft.MiB(bytes >> 20).String()
	}
	return fmt.Sprintf("%.0f TiB", float64(bytes)/(1<<40))
}

// DiskSize formats the size of a disk without losing a MiB. It uses GiB if the size is a whole number of GiB, and so are all sizes
// that are shown beside it. Otherwise it rounds up to whole MiB, so that the difference between the sizes is visible.
func DiskSize(bytes uint64, beside ...uint64) string {
	for _, size := range append(beside, bytes) {
		if size%(1<<30) != 0 {
			return fmt.Sprintf("%d MiB", (bytes+1<<20-1)>>20)
		}
	}
	return fmt.Sprintf("%d GiB", bytes>>30)
}
