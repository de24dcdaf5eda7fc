package virt

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// readPools returns the active storage pools sorted by name, and caches which of them are shared
// (virConnectListAllStoragePools, virStoragePoolGetInfo, virStoragePoolGetXMLDesc).
//
// The list is empty if libvirt has no storage driver. It is nil if the storage driver is a separate daemon that is not running.
// The pools are then unknown, and the cache keeps its content.
func (c *Client) readPools(ctx context.Context) ([]ft.Pool, error) {
	var pools []ft.Pool
	var storage storageInfo
	err := c.query(ctx, func(k *conn) error {
		// query may run this function twice.
		pools = nil
		storage = storageInfo{paths: slices.Clone(c.o.SharedPaths), isPoolShared: map[string]bool{}, poolDirs: map[string]string{}}
		list, err := call(ctx, k, "list storage pools", func(lv link) ([]libvirt.StoragePool, error) {
			l, _, err := lv.ConnectListAllStoragePools(1, libvirt.ConnectListStoragePoolsActive)
			return l, err
		})
		if isCode(err, libvirt.ErrNoSupport) {
			pools = []ft.Pool{}
			return nil
		}
		// libvirt has refused the call, because its storage daemon is not running.
		if errors.As(err, new(*Error)) {
			c.mu.Lock()
			defer c.mu.Unlock()
			storage = c.pools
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
			if errors.As(err, new(*Error)) {
				continue // The pool was stopped meanwhile.
			}
			if err != nil {
				return err
			}
			target := ""
			if x.Target != nil {
				target = x.Target.Path
			}
			pool.Shared = poolShared(x.Type) || storage.isSharedPath(target)
			if x.Type == "dir" || x.Type == "fs" || x.Type == "netfs" {
				c.updateFromFileSystem(ctx, &pool, target)
			}
			if x.Type == "logical" {
				pools = append(pools, c.thinPools(ctx, &pool, target)...)
			}
			storage.isPoolShared[pool.Name], storage.poolDirs[pool.Name] = pool.Shared, target
			if target != "" {
				storage.imagePools = append(storage.imagePools, ft.ImagePool{Name: pool.Name, Dir: path.Clean(target), Kind: poolKind(x.Type), Shared: pool.Shared})
			}
			if !strings.HasPrefix(target, "/dev") {
				pool.Path = target
			}
			if poolShared(x.Type) && target != "" && !strings.HasPrefix(target, "/dev") {
				storage.paths = append(storage.paths, target)
			}
			pools = append(pools, pool)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(pools, func(a, b ft.Pool) int { return strings.Compare(a.Name, b.Name) })
	storage.imagePools = slices.SortedFunc(slices.Values(storage.imagePools), func(a, b ft.ImagePool) int { return strings.Compare(a.Name, b.Name) })
	c.mu.Lock()
	c.pools, c.poolsReadAt = storage, time.Now()
	c.mu.Unlock()
	return pools, nil
}

func readPool(ctx context.Context, k *conn, p libvirt.StoragePool) (x libvirtxml.StoragePool, pool ft.Pool, err error) {
	pool.Name = p.Name
	pool, err = call(ctx, k, "storage pool "+p.Name, func(lv link) (ft.Pool, error) {
		_, capacity, _, available, err := lv.StoragePoolGetInfo(p)
		return ft.Pool{Name: p.Name, CapacityGiB: clampToInt64(capacity >> 30), FreeGiB: clampToInt64(available >> 30)}, err
	})
	if err != nil {
		return x, pool, err
	}
	doc, err := call(ctx, k, "xml of storage pool "+p.Name, func(lv link) (string, error) {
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
