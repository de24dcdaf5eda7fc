package diskxml

import (
	"cmp"
	"net"
	"path"
	"slices"
	"strings"

	"ftagent/internal/ft"

	"libvirt.org/go/libvirtxml"
)

// Storage knows which storage is shared with other hosts. A disk is shared, and need not be copied when its guest
// moves, if one of these is true:
//
//   - its source is on the network (rbd, iscsi, nbd, gluster, http …);
//   - it is marked <shareable/>;
//   - it is a volume of a pool of a shared type;
//   - its path is below one of the configured shared paths, or below the target of
//     such a pool.
//
// A file on NFS or the like counts as shared, too, but only if the other host has the same one: see package hostfs. Every other disk is
// local.
type Storage struct {
	// SharedPaths holds the shared directories.
	SharedPaths  []string
	IsPoolShared map[string]bool // IsPoolShared says for each pool name whether the pool is shared.
	// PoolDirs has the directory of each pool, by name.
	PoolDirs map[string]string
	// ImagePools lists the pools that have a directory, sorted by name.
	ImagePools []ft.ImagePool
	// OnCluster reports whether a file is on a file system that several hosts mount. It may be nil.
	OnCluster func(file string) bool
}

// VolumePath returns the path of a pool's volume on this host. It returns an empty string if the pool is unknown or shared, because
// some shared pools name their volumes' paths differently.
func (s Storage) VolumePath(pool, name string) string {
	if s.PoolDirs[pool] == "" || s.IsPoolShared[pool] {
		return ""
	}
	return path.Join(s.PoolDirs[pool], name)
}

// FileOf returns the path of a disk on this host. It is empty for a network disk, and for a volume of an unknown or shared
// pool.
func (s Storage) FileOf(d Writable) string {
	if d.Pool != "" {
		return s.VolumePath(d.Pool, d.Volume)
	}
	return d.Path
}

// PoolOf returns the pool whose directory is the nearest parent of a file, or an empty string if there is none.
func (s Storage) PoolOf(file string) (pool string) {
	for name, dir := range s.PoolDirs {
		if len(dir) > len(s.PoolDirs[pool]) && IsWithin(file, dir) {
			pool = name
		}
	}
	return pool
}

// SpareDir returns the directory for small files that have no other place on this host. It is that of the pool "default", or else
// of the first local pool of files. It is empty if there is no such pool.
func (s Storage) SpareDir() string {
	if dir := s.PoolDirs[ft.DefaultPool]; dir != "" {
		return dir
	}
	for _, pool := range s.ImagePools {
		if pool.Kind == ft.PoolOfFiles && !pool.Shared {
			return pool.Dir
		}
	}
	return ""
}

// IsSharedDisk reports whether a disk is known to be shared, without checking its file system.
func (s Storage) IsSharedDisk(d Writable) bool {
	if d.Network || d.Shareable {
		return true
	}
	return s.IsPoolShared[d.Pool] || s.IsSharedPath(d.Path)
}

// IsSharedFile reports whether a file is in a shared directory or on a cluster file system.
func (s Storage) IsSharedFile(file string) bool {
	return s.IsSharedPath(file) || s.OnCluster != nil && s.OnCluster(file)
}

// IsSharedPath reports whether p is one of s.paths, or below one of them.
func (s Storage) IsSharedPath(p string) bool {
	return slices.ContainsFunc(s.SharedPaths, func(dir string) bool { return IsWithin(p, dir) })
}

// IsWithin reports whether the path p is the directory dir, or below it. It is false for an empty p.
func IsWithin(p, dir string) bool {
	if p == "" {
		return false
	}
	p, dir = path.Clean(p), path.Clean(dir)
	return p == dir || dir == "/" || strings.HasPrefix(p, dir+"/")
}

// IsShared reports whether a disk of an unprotected guest is on storage that other hosts use too.
func (s Storage) IsShared(x *libvirtxml.DomainDisk) bool {
	d, ok := ReadWritable(x)
	if !ok {
		return false
	}
	if d.Network {
		return isRemote(x.Source.Network)
	}
	if s.IsSharedDisk(d) {
		return true
	}
	return s.OnCluster != nil && s.OnCluster(s.File(x))
}

// isRemote reports whether a network disk is served by another machine, and not by a process on this host.
func isRemote(n *libvirtxml.DomainDiskSourceNetwork) bool {
	for _, h := range n.Hosts {
		ip := net.ParseIP(h.Name)
		isLoopback := h.Name == "localhost" || (ip != nil && ip.IsLoopback())
		if h.Transport == "unix" || isLoopback {
			return false
		}
	}
	return true
}

// File returns the path of a disk's file or block device, or an empty string if it has none or the path is unknown.
func (s Storage) File(x *libvirtxml.DomainDisk) string {
	switch {
	case x.Source == nil:
	case x.Source.File != nil:
		return x.Source.File.File
	case x.Source.Block != nil:
		return x.Source.Block.Dev
	case x.Source.Volume != nil && s.PoolDirs[x.Source.Volume.Pool] != "":
		return path.Join(s.PoolDirs[x.Source.Volume.Pool], x.Source.Volume.Volume)
	}
	return ""
}

// ImageID returns the path of a disk's image, or its address if the image is on the network.
func (s Storage) ImageID(disk *libvirtxml.DomainDisk) string {
	return cmp.Or(s.File(disk), strings.Join(Source(disk), " "))
}

// SameImage reports whether two disks have the same file, block device or volume.
func (s Storage) SameImage(a, b *libvirtxml.DomainDisk) bool {
	if s.File(a) == "" && s.File(b) == "" {
		return slices.Equal(Source(a), Source(b))
	}
	return s.File(a) == s.File(b)
}

// UseImage makes disk x use the image, format and secrets of another disk, from. It removes the backing chain, unless the other
// disk's chain is encrypted: libvirt detects other chains automatically. It reports whether anything has changed.
func (s Storage) UseImage(x, from *libvirtxml.DomainDisk) (changed bool) {
	hasChainOrMirror := x.BackingStore != nil || x.Mirror != nil || EncryptedChain(from) != nil
	changed = hasChainOrMirror || SecretOf(OwnEncryption(x)) != SecretOf(OwnEncryption(from))
	x.BackingStore = EncryptedChain(from)
	x.Mirror = nil
	if !s.SameImage(x, from) {
		source := *from.Source
		source.Index = 0
		x.Source = &source
		changed = true
	}
	SetEncryption(x, OwnEncryption(from))
	if SetFormat(x, Format(from)) { // A snapshot's overlay can have another format than the image below it.
		changed = true
	}
	return changed
}
