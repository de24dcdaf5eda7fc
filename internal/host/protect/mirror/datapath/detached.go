package datapath

import (
	"context"
	"slices"

	"ftagent/internal/host/protect"
)

// Detached returns those of some disks that had the relay, and whose devices are gone. A device that has the same name now is another one.
func Detached(ctx context.Context, q protect.QEMU, disks []string) ([]string, error) {
	g, err := q.Graph(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(disks), func(disk string) bool { return g.HasDrive(top+disk) || g.HasDrive(sole+disk) || g.Has(grow+disk) }), nil
}
