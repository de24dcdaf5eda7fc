package protect

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/copystate"
)

func TestAnImageIsRecognized(t *testing.T) {
	file := func(id string, bytes, modified int64) ft.FileIdentity {
		return ft.FileIdentity{ID: id, Created: modified, Bytes: bytes, Modified: modified}
	}
	own, written, other := file("own", 10, 100), file("own", 10, 300), file("other", 10, 300)
	serves := func(f ft.FileIdentity) sighting {
		return sighting{file: f, isActive: true, isOpen: true, isPrimary: true}
	}
	off := func(f ft.FileIdentity) sighting { return sighting{file: f, isPrimary: true} }
	waits := func(f ft.FileIdentity) sighting {
		return sighting{file: f, isActive: true, isOpen: true, isInSync: true}
	}
	rests := func(f ft.FileIdentity) sighting { return sighting{file: f, isInSync: true} }
	stale := func(f ft.FileIdentity) sighting { return sighting{file: f, retired: time.Unix(0, 200)} }
	moved := file("other", 10, 100)
	for _, tt := range []struct {
		name string
		seen []sighting
		want ft.ImageFinding
	}{
		{"the guest wrote until the failover", []sighting{serves(own), stale(written), stale(written)}, ft.ImageOwn},
		{"replaced after the failover", []sighting{serves(own), stale(own), stale(other)}, ft.ImageReplaced},
		{"replaced before the host learned of the failover", []sighting{serves(own), off(other), stale(other)}, ft.ImageReplaced},
		{"replaced by an older file", []sighting{serves(own), stale(file("other", 10, 50))}, ft.ImageReplaced},
		{"moved away and back", []sighting{serves(own), stale(other), stale(own)}, ft.ImageOwn},
		{"replaced below a running replica", []sighting{waits(own), waits(other)}, ft.ImageReplaced},
		{"written to", []sighting{serves(own), stale(own), stale(written), stale(written)}, ft.ImageModified},
		{"truncated and rewritten", []sighting{serves(own), stale(own), stale(file("own", 5, 300))}, ft.ImageReplaced},
		{"a current replica shrank in a power failure", []sighting{waits(own), rests(own), rests(file("own", 5, 90))}, ft.ImageModified},
		{"copied to a new disk", []sighting{waits(own), rests(own), rests(moved), waits(other)}, ft.ImageOwn},
		{"copied after a shutdown", []sighting{waits(own), {file: moved, atShutdown: ft.FileStat{Bytes: 10, Modified: 100}}}, ft.ImageOwn},
		{"compacted, then started", []sighting{serves(own), off(other), serves(other), stale(other)}, ft.ImageOwn},
		{"compacted, then switched over while off", []sighting{serves(own), off(other), rests(other)}, ft.ImageOwn},
		{"rolled back while off", []sighting{serves(own), off(own), off(written), stale(written)}, ft.ImageOwn},
		{"from an older agent", []sighting{stale(own), stale(own)}, ft.ImageUnverified},
		{"from an older agent, then reused", []sighting{stale(own), waits(written)}, ft.ImageOwn},
		{"from an older agent, then replaced", []sighting{stale(own), stale(file("other", 10, 50))}, ft.ImageReplaced},
		{"from an older agent, and newer than the failover", []sighting{stale(other), stale(other)}, ft.ImageReplaced},
	} {
		var record copystate.ImageRecord
		var got ft.ImageFinding
		for _, seen := range tt.seen {
			record, got = followImage(record, seen)
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
