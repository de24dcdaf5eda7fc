// Package editor rewrites a guest's definition for the images, media and networks that it has on one host.
package editor

import "ftagent/internal/machine/virtxml/diskxml"

// Editor reads and rewrites definitions for one host. It changes no guest.
type Editor struct {
	storage   func() diskxml.Storage
	isMissing func(file string) bool
}

// New returns an editor. storage returns the host's current storage, and isMissing reports whether a file is known not to
// exist there.
func New(storage func() diskxml.Storage, isMissing func(file string) bool) Editor {
	return Editor{storage: storage, isMissing: isMissing}
}
