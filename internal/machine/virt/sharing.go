package virt

import (
	"path"
	"strings"
)

// sharing knows which storage is shared with other hosts. A disk is shared, and need not be copied when its guest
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
type sharing struct {
	paths []string
	pools map[string]bool // by name; true: shared
	// targets has the directory of each pool, by name.
	targets map[string]string
	// onCluster reports whether a file is on a file system that several hosts mount; nil: not known.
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

// volume returns the path of a volume on this host; empty if its pool is not known or shared, because the volumes of some
// of those have other paths.
func (s sharing) volume(pool, name string) string {
	if s.targets[pool] == "" || s.pools[pool] {
		return ""
	}
	return path.Join(s.targets[pool], name)
}

// fileOf returns the path of a disk on this host, as far as volume does.
func (s sharing) fileOf(d disk) string {
	if d.pool != "" {
		return s.volume(d.pool, d.volume)
	}
	return d.path
}

// poolOf returns the pool whose directory is the nearest above a file; empty if there is none.
func (s sharing) poolOf(file string) (pool string) {
	for name, dir := range s.targets {
		if len(dir) > len(s.targets[pool]) && (sharing{paths: []string{dir}}).path(file) {
			pool = name
		}
	}
	return pool
}

func (s sharing) disk(d disk) bool {
	return d.network || d.shareable || s.pools[d.pool] || s.path(d.path)
}

// foreign reports whether other hosts may use a file, too.
func (s sharing) foreign(file string) bool {
	return s.path(file) || s.onCluster != nil && s.onCluster(file)
}

func (s sharing) path(p string) bool {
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
