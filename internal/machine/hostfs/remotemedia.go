package hostfs

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/qmp"

	"golang.org/x/sys/unix"
)

// OnFileServers returns those of the media that are in a drive, and that depend on another machine or may do so. The path of each
// is the first one in its chain of symbolic links that may be remote.
func (fsys *Files) OnFileServers(ctx context.Context, media []ft.Medium) []ft.Medium {
	mounts, _ := os.ReadFile(fsys.MountTable) // Without the table, only statfs decides.
	var remote []ft.Medium
	for _, m := range media {
		if !m.Drive {
			continue
		}
		if m.Path = fsys.firstRemotePath(ctx, string(mounts), m.Path); m.Path != "" || m.Network {
			remote = append(remote, m)
		}
	}
	return remote
}

// linksMax limits how many symbolic links are followed to a medium, as in the kernel.
const linksMax = 40

// firstRemotePath follows a file's symbolic links for as long as they are on this host, and returns the first path that may be
// remote. It returns an empty string if there is none.
func (fsys *Files) firstRemotePath(ctx context.Context, mounts, file string) string {
	for range linksMax {
		if fsys.mayBeRemote(ctx, mounts, file) {
			return file
		}
		target, err := os.Readlink(file)
		if err != nil {
			break
		}
		if !path.IsAbs(target) {
			dir, err := filepath.EvalSymlinks(path.Dir(file)) // The target may begin with "..".
			if err != nil {
				break
			}
			target = path.Join(dir, target)
		}
		file = target
	}
	return ""
}

// mayBeRemote reports whether a file is not known to be on a disk of this host. mounts is the text of the mount table.
func (fsys *Files) mayBeRemote(ctx context.Context, mounts, file string) bool {
	if file == "" || strings.HasPrefix(file, "/dev/") {
		return false
	}
	dir := path.Dir(file)
	if hasServer(mountType(mounts, file)) {
		return true
	}
	if _, wasChecked := fsys.clusterDirs.Load(dir); !wasChecked { // The path may lead to a file server through a symbolic link.
		fsys.OnClusterFS(ctx, file)
	}
	return !fsys.isLocal(dir)
}

// hasServer reports whether a type of file system depends on a server, which may be a process on this host.
func hasServer(typ string) bool {
	isFUSE := typ == "fuse" || strings.HasPrefix(typ, "fuse.")
	return isFUSE || slices.Contains(clusterTypes, typ) || slices.Contains(otherNetworkTypes, typ)
}

// mediumTimeout is how long the file server of a medium may take to answer. It is less than the time limit of a query to QEMU.
const mediumTimeout = 1500 * time.Millisecond

// lookUp is a request for the attributes of a medium. A server that hangs occupies one thread for each of its media.
type lookUp struct {
	deadline time.Time
	done     chan struct{}
	renewed  renewedFile // renewed must not be read before done is closed.
}

// renewedFile is a file whose attributes were fetched from its server. It is zero if the agent cannot see the file.
type renewedFile struct {
	path       string // path has no symbolic links.
	hasOneLink bool   // hasOneLink means that the file has no other hard link.
}

// CheckMedium returns a *qmp.StalledMediumError if the file system of a medium does not answer. Once it is known to hang, the
// error is returned at once.
func (fsys *Files) CheckMedium(ctx context.Context, file string) error {
	_, err := fsys.renewAttributes(ctx, file)
	return err
}

// renewAttributes is like CheckMedium, and also returns lookUp.renewed.
func (fsys *Files) renewAttributes(ctx context.Context, file string) (renewedFile, error) {
	if file == "" || strings.HasPrefix(file, "/dev/") {
		return renewedFile{}, nil
	}
	stored, isUnderWay := fsys.lookUps.LoadOrStore(file, &lookUp{deadline: time.Now().Add(mediumTimeout), done: make(chan struct{})})
	request := stored.(*lookUp)
	if !isUnderWay {
		go func() {
			request.renewed = fsys.askServer(file)
			fsys.lookUps.Delete(file)
			close(request.done)
		}()
	}
	waitCtx, cancel := context.WithDeadline(ctx, request.deadline)
	defer cancel()
	select {
	case <-request.done:
		return request.renewed, nil
	case <-waitCtx.Done():
		return renewedFile{}, cmp.Or(ctx.Err(), error(&qmp.StalledMediumError{Path: file, Host: fsys.host}))
	}
}

// askServer blocks until the server of a file has answered, if only with an error. It returns the value for lookUp.renewed.
func (fsys *Files) askServer(file string) (renewed renewedFile) {
	// These calls may wait for the server too. They come first, so that they do not use up the time for which its answer is cached.
	var s unix.Stat_t
	if target, err := filepath.EvalSymlinks(file); err == nil && unix.Stat(target, &s) == nil {
		renewed = renewedFile{path: target, hasOneLink: s.Nlink == 1}
	}
	err := fsys.Refresh(file)
	if err != nil { // After an error, the cache is not relied on.
		renewed = renewedFile{}
	}
	// If the agent may not see the file, a directory above it shows whether the server is up.
	for name := file; errors.Is(err, fs.ErrPermission) && name != path.Dir(name); {
		name = path.Dir(name)
		err = fsys.Refresh(name)
	}
	return renewed
}

// CheckMedia returns why QEMU must not look up the media now, or nil.
func (fsys *Files) CheckMedia(ctx context.Context, media []ft.Medium) error {
	for _, m := range media {
		renewed, err := fsys.renewAttributes(ctx, m.Path)
		if err != nil {
			return err
		}
		if qmp.IsPeriodic(ctx) && fsys.reachesServer(m, renewed) {
			return &qmp.UncachedMediumError{Drive: m.Target}
		}
	}
	return nil
}

// cachingTypes holds the file systems that answer fstat from their cache of attributes, unless they have one of uncachedOptions.
var (
	cachingTypes    = []string{"nfs", "nfs4", "cifs", "smb3"}
	uncachedOptions = []string{"noac", "actimeo=0", "acregmin=0", "acregmax=0", "cache=none"}
)

// reachesServer reports whether QEMU could ask the server of a medium, although renewAttributes has just returned renewed for it.
func (fsys *Files) reachesServer(m ft.Medium, renewed renewedFile) bool {
	mounts, _ := os.ReadFile(fsys.MountTable) // Without the table, only statfs decides.
	typ, options := mountOf(string(mounts), cmp.Or(renewed.path, m.Path))
	disablesCache := slices.ContainsFunc(options, func(option string) bool { return slices.Contains(uncachedOptions, option) })
	if renewed.path != "" && slices.Contains(cachingTypes, typ) {
		// Without the server's inode numbers, SMB does not trust its cache for a file with hard links (cifs_dentry_needs_reval).
		lacksInodes := !strings.HasPrefix(typ, "nfs") && !slices.Contains(options, "serverino")
		return disablesCache || lacksInodes && !renewed.hasOneLink
	}
	return m.Network || hasServer(typ) || fsys.WasOnClusterFS(m.Path)
}

// refreshAttributes makes the kernel fetch the attributes of a file from its server, even if it has them in its cache.
func refreshAttributes(file string) error {
	return unix.Statx(unix.AT_FDCWD, file, unix.AT_STATX_FORCE_SYNC, unix.STATX_BASIC_STATS, new(unix.Statx_t))
}
