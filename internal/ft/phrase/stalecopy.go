package phrase

import (
	"fmt"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// StaleCopy names a stale copy with its size: "the old replica of web on host-b (1.5 GiB)".
func StaleCopy(stale overview.StaleCopy) string {
	name := fmt.Sprintf("the old replica of %s on %s", stale.Name, stale.Host)
	if stale.Kind == ft.StaleGuest {
		name = fmt.Sprintf("the old guest %s on %s", stale.Name, stale.Host)
	}
	return WithSize(name, stale.DataGiB)
}

// ExceptKeptImages returns the clause that ends a statement about the deletion of a stale copy, such as ", except for the image
// /images/web.qcow2, which stays on host-b". It returns an empty string if no image is known to stay.
func ExceptKeptImages(stale overview.StaleCopy) string {
	switch {
	case len(stale.KeptImages) == 1:
		return fmt.Sprintf(", except for the image %s, which stays on %s", stale.KeptImages[0], stale.Host)
	case len(stale.KeptImages) > 1:
		return fmt.Sprintf(", except for the images %s, which stay on %s", strings.Join(stale.KeptImages, ", "), stale.Host)
	case stale.Snapshots: // The host has not reported the images yet.
		return fmt.Sprintf(", except for the images that have snapshots, which stay on %s", stale.Host)
	}
	return ""
}

// WithSize appends a size in GiB to a name. It returns the name alone if the size is 0.
func WithSize(name string, gib float64) string {
	if gib == 0 {
		return name
	}
	return fmt.Sprintf("%s (%g GiB)", name, gib)
}
