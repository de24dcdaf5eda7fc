package checkup

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// poolLister is a Hypervisor that knows its storage pools.
type poolLister interface {
	ImagePools(ctx context.Context) ([]ft.ImagePool, error)
}

// replicaPoolWarnings returns a warning if the setting libvirt.replica_pool, whose value is name, names no usable pool.
func replicaPoolWarnings(ctx context.Context, hypervisor any, name string) []string {
	lister, canList := hypervisor.(poolLister)
	if !canList || name == "" {
		return nil
	}
	pools, err := lister.ImagePools(ctx)
	switch i := slices.IndexFunc(pools, func(pool ft.ImagePool) bool { return pool.Name == name }); {
	case err != nil: // The check of libvirt reports this.
	case i < 0:
		return []string{fmt.Sprintf("libvirt.replica_pool: no active storage pool is named %q; see virsh pool-list --all", name)}
	case pools[i].Shared:
		return []string{fmt.Sprintf("libvirt.replica_pool: the storage pool %q is shared with other hosts, so it gets no replicas", name)}
	}
	return nil
}
