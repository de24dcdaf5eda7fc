package editor

import (
	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/virtxml/diskxml"
)

// editorOn returns an editor for a host with this storage and with the files of the test's machine.
func editorOn(s diskxml.Storage) Editor {
	return New(func() diskxml.Storage { return s }, hostfs.IsMissing)
}

// plainEditor is the editor of a host without storage pools.
var plainEditor = editorOn(diskxml.Storage{})
