package store

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"

	"ftagent/internal/archive/stream"
	"ftagent/internal/relay/nbd"
	"ftagent/internal/relay/nbd/nbdtest"
)

// A retry would erase compressed blocks that the same QEMU has written, which corrupts the image.
func TestAnImageIsNotChangedAfterAFailedWrite(t *testing.T) {
	server := nbdtest.Serve(t)
	server.Export("draft", 1<<20)
	var requests atomic.Int32
	server.Hook(func(_ string, r nbd.Request) nbd.Errno {
		if requests.Add(1) == 2 && r.Command == nbd.Write {
			return nbd.ENOSPC
		}
		return 0
	})
	conn, err := nbd.Dial(t.Context(), server.Address.String(), "draft", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	draft := &image{store: Store{Dir: t.TempDir()}, mode: forCompressing, conn: conn}
	if _, err := draft.WriteAt(bytes.Repeat([]byte{1}, stream.BlockBytes), 0); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := draft.flush(); !errors.Is(err, nbd.ENOSPC) || requests.Load() != 2 {
			t.Errorf("got %v after %d requests, want %v after an erasure and a write", err, requests.Load(), nbd.ENOSPC)
		}
	}
}
