package pki

import (
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"

	"ftagent/internal/base/text"
)

// fileCache caches the content of files until they change. It exists because each TLS handshake needs the credential files
// several times.
type fileCache struct {
	mu    sync.Mutex
	files map[string]cachedFile
}

type cachedFile struct {
	info    fs.FileInfo
	content []byte
}

// isCurrent reports whether a file with the given status is still the one that was cached.
func (f cachedFile) isCurrent(info fs.FileInfo) bool {
	return os.SameFile(info, f.info) && info.Size() == f.info.Size() && info.ModTime().Equal(f.info.ModTime())
}

// minCacheAge is the minimum distance between a file's modification time and the current time, in either direction, for the file
// to be cached. A file with a more recent time could change again without getting a new timestamp.
const minCacheAge = time.Second

// readPEM returns the content of a PEM file without byte order marks. what describes the file in an error message.
func (c *fileCache) readPEM(what, name string) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	info, err := os.Stat(name)
	old, ok := c.files[name]
	if err == nil && ok && old.isCurrent(info) {
		return old.content, nil
	}
	var b []byte
	if err == nil {
		b, err = text.ReadFile(name)
	}
	if err != nil {
		return nil, fmt.Errorf("tls: %s %s: %w", what, name, text.WithoutPath(err))
	}
	delete(c.files, name)
	if time.Since(info.ModTime()).Abs() >= minCacheAge {
		if c.files == nil {
			c.files = map[string]cachedFile{}
		}
		c.files[name] = cachedFile{info, b}
	}
	return b, nil
}
