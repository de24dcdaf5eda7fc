package storage

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/saturating"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/diskxml"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// poolsTTL is how long the lists of pools and of thin volumes are cached. No event reports their changes.
const poolsTTL = time.Minute

// TakePoolsDue reports whether the pools should be read again, and if so records the attempt.
func (st *Store) TakePoolsDue(now time.Time) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	isDue := st.poolsReadAt.IsZero() || now.Sub(st.poolsReadAt) > poolsTTL
	if isDue {
		st.poolsReadAt = now
	}
	return isDue
}

// ReadPools returns the active storage pools sorted by name, and caches which of them are shared
// (virConnectListAllStoragePools, virStoragePoolGetInfo, virStoragePoolGetXMLDesc).
//
// The list is empty if libvirt has no storage driver. It is nil if the storage driver is a separate daemon that is not running.
// The pools are then unknown, and the cache keeps its content.
func (st *Store) ReadPools(ctx context.Context) ([]ft.Pool, error) {
	var pools []ft.Pool
	var storage diskxml.Storage
	err := st.daemon.Query(ctx, func(k *daemon.Conn) error {
		// query may run this function twice.
		pools = nil
		storage = diskxml.Storage{SharedPaths: slices.Clone(st.sharedPaths), IsPoolShared: map[string]bool{}, PoolDirs: map[string]string{}}
		list, err := daemon.Call(ctx, k, "list storage pools", func(lv driver.Link) ([]libvirt.StoragePool, error) {
			l, _, err := lv.ConnectListAllStoragePools(1, libvirt.ConnectListStoragePoolsActive)
			return l, err
		})
		if daemon.IsCode(err, libvirt.ErrNoSupport) {
			pools = []ft.Pool{}
			return nil
		}
		// libvirt has refused the call, because its storage daemon is not running.
		if errors.As(err, new(*daemon.Error)) {
			st.mu.Lock()
			defer st.mu.Unlock()
			storage = st.pools
			return nil
		}
		if err != nil {
			return err
		}
		pools = make([]ft.Pool, 0, len(list))
		for _, p := range list {
			if isTemporaryPool(p.Name) {
				continue
			}
			x, pool, err := readPool(ctx, k, p)
			if errors.As(err, new(*daemon.Error)) {
				continue // The pool was stopped meanwhile.
			}
			if err != nil {
				return err
			}
			target := ""
			if x.Target != nil {
				target = x.Target.Path
			}
			pool.Shared = poolShared(x.Type) || storage.IsSharedPath(target)
			if x.Type == "dir" || x.Type == "fs" || x.Type == "netfs" {
				st.files.UpdateFromFileSystem(ctx, &pool, target)
			}
			if x.Type == "logical" {
				pools = append(pools, st.thinPools(ctx, &pool, target)...)
			}
			storage.IsPoolShared[pool.Name], storage.PoolDirs[pool.Name] = pool.Shared, target
			if target != "" {
				storage.ImagePools = append(storage.ImagePools, ft.ImagePool{Name: pool.Name, Dir: path.Clean(target), Kind: poolKind(x.Type), Shared: pool.Shared})
			}
			if !strings.HasPrefix(target, "/dev") {
				pool.Path = target
			}
			if poolShared(x.Type) && target != "" && !strings.HasPrefix(target, "/dev") {
				storage.SharedPaths = append(storage.SharedPaths, target)
			}
			pools = append(pools, pool)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(pools, func(a, b ft.Pool) int { return strings.Compare(a.Name, b.Name) })
	storage.ImagePools = slices.SortedFunc(slices.Values(storage.ImagePools), func(a, b ft.ImagePool) int { return strings.Compare(a.Name, b.Name) })
	st.mu.Lock()
	st.pools, st.poolsReadAt = storage, time.Now()
	st.mu.Unlock()
	return pools, nil
}

func readPool(ctx context.Context, k *daemon.Conn, p libvirt.StoragePool) (x libvirtxml.StoragePool, pool ft.Pool, err error) {
	pool.Name = p.Name
	pool, err = daemon.Call(ctx, k, "storage pool "+p.Name, func(lv driver.Link) (ft.Pool, error) {
		_, capacity, _, available, err := lv.StoragePoolGetInfo(p)
		return ft.Pool{Name: p.Name, CapacityGiB: saturating.Int64(capacity >> 30), FreeGiB: saturating.Int64(available >> 30)}, err
	})
	if err != nil {
		return x, pool, err
	}
	doc, err := daemon.Call(ctx, k, "xml of storage pool "+p.Name, func(lv driver.Link) (string, error) {
		return lv.StoragePoolGetXMLDesc(p, 0)
	})
	if err != nil {
		return x, pool, err
	}
	if err := xml.Unmarshal([]byte(doc), &x); err != nil {
		return x, pool, fmt.Errorf("storage pool %s: xml: %w", p.Name, err)
	}
	return x, pool, nil
}

// ImagePools returns this host's active storage pools, sorted by name. If one pool hangs, it returns the last known pools.
func (st *Store) ImagePools(ctx context.Context) ([]ft.ImagePool, error) {
	_, err := st.ReadPools(ctx)
	storage := st.Layout()
	if storage.PoolDirs == nil {
		return nil, errors.Join(errors.New("the storage pools are not known. Is virtstoraged running?"), err)
	}
	pools := slices.Clone(storage.ImagePools)
	for i, pool := range pools {
		anyFile := path.Join(pool.Dir, "image")
		// A pool of the type "dir" may be on NFS, or below the directory of a shared pool.
		isDeclared := pool.Shared || storage.IsSharedPath(anyFile)
		pools[i].Shared = isDeclared || st.files.OnClusterFS(ctx, anyFile) || st.files.IsNetworkMount(ctx, pool.Dir)
	}
	return pools, nil
}

// poolKind returns the kind of a storage pool of one of libvirt's types.
func poolKind(poolType string) ft.PoolKind {
	switch poolType {
	case "dir", "fs":
		return ft.PoolOfFiles
	case "logical":
		return ft.PoolOfVolumes
	}
	return ft.PoolOfOther
}

// poolShared reports whether pools of this type are shared between hosts. A pool of type dir or fs may be on an NFS
// mount: that must be set in SharedPaths.
func poolShared(typ string) bool {
	switch typ {
	case "netfs", "gluster", "rbd", "sheepdog", "iscsi", "iscsi-direct", "scsi", "mpath", "vstorage":
		return true
	}
	return false
}

// LocalPools returns the active storage pools in which libvirt can create an image that only this host sees.
func (st *Store) LocalPools(ctx context.Context) (local []wire.SelftestPool, err error) {
	pools, err := st.ReadPools(ctx)
	if err != nil || len(pools) == 0 {
		return nil, err
	}
	isLocal := map[string]bool{}
	for _, p := range pools {
		isLocal[p.Name] = !p.Shared
	}
	err = st.daemon.Query(ctx, func(k *daemon.Conn) error {
		// query may run this function twice.
		local = nil
		active, err := daemon.Call(ctx, k, "list storage pools", func(lv driver.Link) ([]libvirt.StoragePool, error) {
			all, _, err := lv.ConnectListAllStoragePools(1, libvirt.ConnectListStoragePoolsActive)
			return all, err
		})
		for _, p := range active {
			if !isLocal[p.Name] {
				continue
			}
			x, _, err := readPool(ctx, k, p)
			if err != nil {
				return err
			}
			if x.Target != nil && slices.Contains([]string{"dir", "fs", "logical"}, x.Type) {
				local = append(local, wire.SelftestPool{Name: p.Name, Type: x.Type, Path: path.Clean(x.Target.Path)})
			}
		}
		// This is the error of the listing. If it failed, the loop had nothing to do.
		return err
	})
	// ReadPools does not notice a directory on NFS or the like, so check the file system with an arbitrary file name in each
	// pool.
	return slices.DeleteFunc(local, func(p wire.SelftestPool) bool { return st.IsOnSharedStorage(ctx, path.Join(p.Path, "image")) }), err
}

func noPool(dir string) error {
	return &ft.Refusal{Code: ft.RefusedDisk, Detail: fmt.Sprintf("no storage pool of this host has the directory %s, and none is named %s; define one of them", dir, ft.DefaultPool)}
}

// hasPool reports whether a storage pool has this directory.
func (st *Store) hasPool(ctx context.Context, dir string) (has bool, err error) {
	err = st.daemon.Query(ctx, func(k *daemon.Conn) error {
		p, err := daemon.Call(ctx, k, "storage pool of "+dir, func(lv driver.Link) (libvirt.StoragePool, error) { return lv.StoragePoolLookupByTargetPath(dir) })
		if daemon.IsCode(err, libvirt.ErrNoStoragePool) {
			return nil
		}
		has = err == nil && !isTemporaryPool(p.Name)
		return err
	})
	return has, err
}
