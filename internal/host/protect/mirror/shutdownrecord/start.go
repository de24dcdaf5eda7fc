package shutdownrecord

import (
	"context"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
)

// A shutdown record has the stats of a guest's image files at its shutdown. A later difference means that someone has changed
// the images, and that the replicas are not current.
//
// However, QEMU writes to some images when it opens them, for example to set the in-use flag of a bitmap. If the start then
// fails, the guest's data is unchanged, and its replicas must stay current. After a start by the agent, the record therefore
// adopts the new modification times of such files.

// statTimeout limits how long unresponsive storage can delay a start.
const statTimeout = 2 * time.Second

// BeginStart records that the agent is starting a guest, so that writes to its images until end is called do not count as
// outside changes. If someone has already changed an image, BeginStart returns changed and leaves the record as it is, so that
// ChangedWhileOff still finds that image.
func (s *Store) BeginStart(ctx context.Context, uuid string) (changed bool, end func()) {
	statCtx, cancel := clock.WithTimeout(ctx, statTimeout)
	defer cancel()
	if s.ChangedWhileOff(statCtx, uuid, nil) != "" {
		return true, func() {}
	}
	unchecked := s.uncheckedFiles(statCtx, uuid)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.starting[uuid]++
	s.starts[uuid]++
	if record, found := s.records[uuid]; found && record.Role == ft.RolePrimary && !record.StartBegun {
		record.StartBegun = true
		record.Unchecked = unchecked
		record.Firmware.Seen = nil // swtpm writes its state whenever it starts
		s.putBestEffort(uuid, record)
	}
	return false, func() { s.endStart(ctx, uuid) }
}

// uncheckedFiles returns the recorded files of a guest that are missing, do not respond, or have a different size or
// modification time.
func (s *Store) uncheckedFiles(ctx context.Context, uuid string) []string {
	record, found := s.Get(uuid, ft.RolePrimary)
	if !found {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(record.Files)), func(file string) bool {
		current, err := s.stat(ctx, file)
		return showsChanges(current, err) && sameContent(record.Files[file], current)
	})
}

// endStart ends a start that BeginStart has recorded. When the last start has ended, the record adopts the new stats of the
// files.
func (s *Store) endStart(ctx context.Context, uuid string) {
	s.mu.Lock()
	s.starting[uuid]--
	if s.starting[uuid] == 0 {
		delete(s.starting, uuid)
	}
	record := s.records[uuid]
	s.mu.Unlock()
	if record.StartBegun {
		s.refreshStats(ctx, uuid, record)
	}
}

// ChangedWhileOff returns a file of a shut-off guest that is known to have changed since its shutdown record was made, or an
// empty string. It ignores what the agent's own attempt to start the guest has written. See Changed for the meaning of images.
func (s *Store) ChangedWhileOff(ctx context.Context, uuid string, images map[string]string) string {
	record, found := s.Get(uuid, ft.RolePrimary)
	if !found {
		return ""
	}
	if record.StartBegun { // a start is in progress, or the agent exited during one
		s.refreshStats(ctx, uuid, record)
		return ""
	}
	file := s.Changed(ctx, record, images)
	if latest, _ := s.Get(uuid, ft.RolePrimary); latest.StartBegun || !maps.Equal(latest.Files, record.Files) { // a start has begun in the meantime
		return ""
	}
	return file
}

// refreshStats updates a record with the stats that the files have after a start, and clears StartBegun. It does nothing while a start
// is in progress.
func (s *Store) refreshStats(ctx context.Context, uuid string, record Record) {
	if s.isStarting(uuid) {
		return
	}
	record = s.AfterStart(ctx, record)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.records[uuid].StartBegun && s.starting[uuid] == 0 && ctx.Err() == nil {
		s.putBestEffort(uuid, record)
	}
}

// AfterStart returns a record with the stats that its files have after the agent's start, if one has begun. A file that is missing
// or does not respond keeps its old stat, because a stat taken later could include a change by the user.
func (s *Store) AfterStart(ctx context.Context, record Record) Record {
	if !record.StartBegun {
		return record
	}
	statCtx, cancel := clock.WithTimeout(ctx, statTimeout)
	defer cancel()
	fileStats := maps.Clone(record.Files)
	for _, file := range slices.Sorted(maps.Keys(record.Files)) {
		if slices.Contains(record.Unchecked, file) {
			continue
		}
		if stat, err := s.stat(statCtx, file); showsChanges(stat, err) {
			fileStats[file] = stat
		}
	}
	if !record.explains(fileStats) { // it is not certain that QEMU made the change, so the next resync must compare the disks
		record.Layouts = nil
		record.MissingRanges = nil
	}
	record.Files = fileStats
	record.StartBegun = false
	record.Unchecked = nil
	return record
}

// explains reports whether the stats after a start differ from the recorded ones only for images that QEMU always writes to when it
// opens them.
func (record Record) explains(fileStats map[string]ft.FileStat) bool {
	expected := maps.Clone(record.Files)
	for _, layout := range record.Layouts {
		if !layout.HasCheckpoints {
			continue
		}
		image := layout.Files[0]
		if recorded, found := expected[image]; found && recorded.Inode == fileStats[image].Inode {
			expected[image] = fileStats[image]
		}
	}
	return maps.Equal(fileStats, expected)
}

// Starts returns the number of starts of a guest that have ended, for PutUnlessStarted.
func (s *Store) Starts(uuid string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.starts[uuid] - s.starting[uuid]
}

// PutUnlessStarted stores a record for a guest that has none. It does nothing if a start has been in progress since Starts
// returned starts, because the record may predate what that start has written, which would then count as a change.
func (s *Store) PutUnlessStarted(uuid string, record Record, starts int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.records[uuid].Role == ft.RolePrimary || s.starts[uuid] != starts {
		return nil
	}
	return s.put(uuid, record)
}

func (s *Store) isStarting(uuid string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.starting[uuid] > 0
}

// putBestEffort is like put, but updates the record in memory even if it cannot be saved, for example because the disk is full. The
// caller holds mu.
func (s *Store) putBestEffort(uuid string, record Record) {
	if s.put(uuid, record) != nil {
		s.records[uuid] = record
	}
}
