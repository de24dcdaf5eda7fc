package virt

import (
	"path"
	"strings"

	"ftagent/internal/ft"
)

// storageInfo knows which storage is shared with other hosts. A disk is shared, and need not be copied when its guest
// moves, if one of these is true:
//
//   - its source is on the network (rbd, iscsi, nbd, gluster, http …);
//   - it is marked <shareable/>;
//   - it is a volume of a pool of a shared type;
//   - its path is below one of Options.SharedPaths, or below the target of
//     such a pool.
//
// A file on NFS or the like counts as shared, too, but only if the other host has the same one: see clusterfs.go. Every other disk is
// local.
type storageInfo struct {
	// paths holds the shared directories.
	paths        []string
	isPoolShared map[string]bool // isPoolShared says for each pool name whether the pool is shared.
	// targets has the directory of each pool, by name.
	poolDirs map[string]string
	// imagePools lists the pools that have a directory, sorted by name.
	imagePools []ft.ImagePool
	// onCluster reports whether a file is on a file system that several hosts mount. It may be nil.
	onCluster func(file string) bool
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

// volumePath returns the path of a pool's volume on this host. It returns an empty string if the pool is unknown or shared, because
// some shared pools name their volumes' paths differently.
func (s storageInfo) volumePath(pool, name string) string {
	if s.poolDirs[pool] == "" || s.isPoolShared[pool] {
		return ""
	}
	return path.Join(s.poolDirs[pool], name)
}

// fileOf returns the path of a disk on this host. It is empty for a network disk, and for a volume of an unknown or shared
// pool.
func (s storageInfo) fileOf(d writableDisk) string {
	if d.pool != "" {
		return s.volumePath(d.pool, d.volume)
	}
	return d.path
}

// poolOf returns the pool whose directory is the nearest parent of a file, or an empty string if there is none.
func (s storageInfo) poolOf(file string) (pool string) {
	for name, dir := range s.poolDirs {
		if len(dir) > len(s.poolDirs[pool]) && (storageInfo{paths: []string{dir}}).isSharedPath(file) {
			pool = name
		}
	}
	return pool
}

// spareDir returns the directory for small files that have no other place on this host. It is that of the pool "default", or else
// of the first local pool of files. It is empty if there is no such pool.
func (s storageInfo) spareDir() string {
	if dir := s.poolDirs[ft.DefaultPool]; dir != "" {
		return dir
	}
	for _, pool := range s.imagePools {
		if pool.Kind == ft.PoolOfFiles && !pool.Shared {
			return pool.Dir
		}
	}
	return ""
}

// isSharedDisk reports whether a disk is known to be shared, without checking its file system.
func (s storageInfo) isSharedDisk(d writableDisk) bool {
	if d.network || d.shareable {
		return true
	}
	return s.isPoolShared[d.pool] || s.isSharedPath(d.path)
}

// isSharedFile reports whether a file is in a shared directory or on a cluster file system.
func (s storageInfo) isSharedFile(file string) bool {
	return s.isSharedPath(file) || s.onCluster != nil && s.onCluster(file)
}

// isSharedPath reports whether p is one of s.paths, or below one of them.
func (s storageInfo) isSharedPath(p string) bool {
	if p == "" {
		return false
	}
	p = path.Clean(p)
	for _, dir := range s.paths {
		dir = path.Clean(dir)
		if p == dir || dir == "/" || strings.HasPrefix(p, dir+"/") {
			return true
		}
	}
	return false
}
