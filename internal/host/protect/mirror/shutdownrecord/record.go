// Package shutdownrecord stores the state that the image files of a mirrored guest, or of its replica, had when its process
// exited. If the files are still in that state later, a resync does not have to compare them. If a guest's files have changed
// while it was shut off, its replicas are not current.
//
// After a power failure, a record cannot show that images are unchanged, because a file's modification time may then be older
// or newer than its content.
package shutdownrecord

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/resync"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/relay"
)

// Record describes the images of a guest or of a replica at the time of its shutdown.
type Record struct {
	Role       ft.Role                `json:"role"`
	Generation int                    `json:"generation"` // the number that identifies the replica
	Files      map[string]ft.FileStat `json:"files"`      // by path; if it is empty, no images match this record

	// Layouts and MissingRanges are set only for a guest. They have the layout of each disk, and the ranges that the replica may be
	// missing. Without them, the record can only reveal changes, and cannot save a resync from comparing the disks.
	Layouts       map[string]datapath.Layout `json:"layouts,omitempty"`
	MissingRanges map[string][]relay.Span    `json:"lacks,omitempty"`
	Others        []int                      `json:"others,omitempty"` // the generations of other replicas that are missing no more than MissingRanges
	// DefinitionDigests are the digests of the guest's definition as its replicas have it, or nil if that is unknown.
	DefinitionDigests ft.DefinitionDigests `json:"outline,omitempty"`
	// Due is the work that the replicas of a shut-off guest need, even if DefinitionDigests show no change.
	Due Due `json:"due,omitempty"`
	// Firmware describes the UEFI variables and the TPM state of a shut-off guest.
	Firmware Firmware `json:"firmware,omitzero"`
	// Final is set for a replica whose process had already exited when the record was made, so that QEMU cannot change the
	// files afterwards.
	Final bool `json:"final,omitempty"`
	// Crashed is set for a guest whose process may have crashed. Only changes to its Files count then, and none to its definition.
	Crashed bool `json:"crashed,omitempty"`
	// StartBegun is set for a guest if the agent has begun to start it since Files were recorded. See BeginStart.
	StartBegun bool `json:"opened,omitempty"`
	// Unchecked lists the Files that could not be confirmed as unchanged before the start that set StartBegun. A change to one of
	// them is never attributed to that start.
	Unchecked []string `json:"unchecked,omitempty"`
}

// Due is the work that the replicas of a shut-off guest need. Each value includes the work of the lower ones.
type Due int

// The values of Due. Their numbers are stored in files, and must not change.
const (
	NothingDue    Due = iota
	UpdateDue         // no difference is known, but a replica may have no process, or not the latest firmware state
	ComparisonDue     // one replica differed from the guest's disks, so the others may differ too
)

// stored is the content of the file of a shutdown record.
type stored struct {
	Record
	// Boot is the ID of the host boot during which the record is valid. It is empty if the record was stored during a clean
	// shutdown of the host, which makes the record valid in the next boot.
	Boot string `json:"boot"`
}

// Store keeps one shutdown record for each guest UUID, in memory and in a directory. It is safe for concurrent use.
type Store struct {
	dir  statefile.Store
	stat func(ctx context.Context, file string) (ft.FileStat, error)

	mu      sync.Mutex
	boot    string
	records map[string]Record
	// starting counts the starts in progress for each guest UUID.
	starting map[string]int
	// starts counts all starts since the store was opened, for each guest UUID.
	starts map[string]int
}

const filePrefix, fileSuffix = "note-", ".json"

// Open loads the shutdown records from a directory. boot is the ID of the current host boot. stat returns the FileStat of a
// file, and must return an error unless the file is a regular one.
//
// A record from another boot means that the host did not shut down cleanly. Open deletes such a record of a replica. From that
// of a guest it removes Layouts and MissingRanges, so that the record can still reveal changes, but cannot save a comparison.
func Open(dir statefile.Store, boot string, stat func(ctx context.Context, file string) (ft.FileStat, error)) (*Store, error) {
	s := &Store{dir: dir, stat: stat, boot: boot, records: map[string]Record{}, starting: map[string]int{}, starts: map[string]int{}}
	files, err := dir.Names()
	for _, f := range files {
		name, ours := strings.CutPrefix(f, filePrefix)
		uuid, nameErr := url.PathUnescape(strings.TrimSuffix(name, fileSuffix))
		if !ours || nameErr != nil || !strings.HasSuffix(name, fileSuffix) {
			continue
		}
		record, loadErr := statefile.Load[stored](dir, fileOf(uuid))
		keep := loadErr == nil
		if record.Boot == "" {
			record.Files = s.afterReboot(record.Files)
		} else if record.Boot != boot {
			keep = keep && record.Role == ft.RolePrimary
			record.Layouts = nil
			record.MissingRanges = nil
		}
		if !keep || s.Put(uuid, record.Record) != nil {
			err = errors.Join(err, dir.Remove(fileOf(uuid)))
		}
	}
	return s, err
}

func fileOf(uuid string) string { return filePrefix + url.PathEscape(uuid) + fileSuffix }

// Put stores the shutdown record for a UUID, and replaces any earlier one.
func (s *Store) Put(uuid string, record Record) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.put(uuid, record)
}

// put saves a record to its file and, if that succeeds, in memory. The caller holds mu.
func (s *Store) put(uuid string, record Record) error {
	err := statefile.Save(s.dir, fileOf(uuid), stored{record, s.boot})
	if err == nil {
		s.records[uuid] = record
	}
	return err
}

// Get returns the shutdown record for a UUID, and reports whether one exists with the given role.
func (s *Store) Get(uuid string, role ft.Role) (Record, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	record, found := s.records[uuid]
	return record, found && record.Role == role
}

// All returns the sorted UUIDs that have a shutdown record with the given role.
func (s *Store) All(role ft.Role) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.records)), func(uuid string) bool { return s.records[uuid].Role != role })
}

// Drop deletes the shutdown record for a UUID, if there is one.
func (s *Store) Drop(uuid string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, found := s.records[uuid]; !found {
		return nil
	}
	delete(s.records, uuid)
	return s.dir.Remove(fileOf(uuid))
}

// ShutDown makes all records valid in the next boot, including those stored after this call. Call it during a clean shutdown of
// the host, which syncs its file systems before the next boot.
func (s *Store) ShutDown() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.boot = ""
	for uuid, record := range s.records {
		record.Files = s.beforeReboot(record.Files)
		err = errors.Join(err, s.put(uuid, record))
	}
	return err
}

// FileStats returns the FileStat of each file by path. It fails if the stat of any file fails.
func (s *Store) FileStats(ctx context.Context, files []string) (map[string]ft.FileStat, error) {
	return s.statAll(ctx, files, func(ft.FileStat) bool { return false })
}

// statAll returns the FileStat of each file by path. It fails if a stat comes with an error, unless suffices accepts that stat.
func (s *Store) statAll(ctx context.Context, files []string, suffices func(ft.FileStat) bool) (map[string]ft.FileStat, error) {
	all := map[string]ft.FileStat{}
	for _, file := range files {
		stat, err := s.stat(ctx, file)
		if err != nil && !suffices(stat) {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		all[file] = stat
	}
	return all, nil
}

// showsChanges reports whether a result of Store.stat can reveal that a file has changed. That includes a modification time in
// whole seconds, as tar and scp set it. stat returns such a time together with an error, because it cannot prove that the file
// is unchanged.
func showsChanges(stat ft.FileStat, err error) bool { return err == nil || stat != ft.FileStat{} }

// KnownFileStats returns the FileStat of each file by path, but leaves out the files whose stat cannot reveal a change.
func (s *Store) KnownFileStats(ctx context.Context, files []string) map[string]ft.FileStat {
	all := map[string]ft.FileStat{}
	for _, file := range files {
		if stat, err := s.stat(ctx, file); showsChanges(stat, err) {
			all[file] = stat
		}
	}
	return all
}

// Check returns an error unless all files of a record are provably unchanged.
func (s *Store) Check(ctx context.Context, record Record) error {
	if len(record.Files) == 0 {
		return errors.New("the images could not be recorded")
	}
	files := slices.Sorted(maps.Keys(record.Files))
	current, err := s.ExactStats(ctx, files)
	for _, file := range files {
		if err == nil && !resync.Untouched(current[file], resync.Known{Stat: record.Files[file]}) {
			err = fmt.Errorf("%s was changed", file)
		}
	}
	return err
}

// Changed returns a file that is known to have changed since the record was made, or an empty string if there is none. Unlike
// Check, it requires evidence of a change: a file that is missing or was only moved does not count.
//
// images maps the current image path of each disk to the path under which that disk's image was recorded, or to an empty string
// if that path is unknown.
func (s *Store) Changed(ctx context.Context, record Record, images map[string]string) string {
	for _, file := range slices.Sorted(maps.Keys(record.Files)) {
		if s.differs(ctx, record, file, file) {
			return file
		}
	}
	for _, file := range slices.Sorted(maps.Keys(images)) {
		if _, recorded := record.Files[file]; !recorded && s.differs(ctx, record, file, images[file]) {
			return file
		}
	}
	return ""
}

// differs reports whether a file is known not to have the content that was recorded under the path recordedAs.
func (s *Store) differs(ctx context.Context, record Record, file, recordedAs string) bool {
	current, err := s.stat(ctx, file)
	recorded := record.Files[recordedAs]
	switch {
	// a block device, whose stat has a write counter instead of a modification time
	case current.Device != "":
		return record.Files[file].Device != "" && !sameContent(recorded, current)
	case !showsChanges(current, err), current == recorded:
		return false
	case err != nil && len(record.Files) == 0: // a record may have no files if their times are in whole seconds
		return false
	}
	// Two disks can have the same size and modification time, because the kernel's clock for files is coarse. If such disks
	// were swapped, only their inodes show it.
	isOtherDisk := slices.Contains(slices.Collect(maps.Values(record.Files)), current)
	return isOtherDisk || !sameContent(recorded, current)
}

// sameContent reports whether two stats of a file show no write in between. The write counter of a block device restarts at 0
// when the device is activated, so a counter of 0 is no evidence of a write.
func sameContent(recorded, current ft.FileStat) bool {
	if recorded == Overwritten(recorded) {
		return false
	}
	activated := current.Device != "" && current.Bytes == 0
	return activated || resync.Untouched(current, resync.Known{Stat: recorded, AnyInode: true})
}

// Overwritten returns what to record for an image that is known to have changed already. No stat matches it.
func Overwritten(stat ft.FileStat) ft.FileStat { return ft.FileStat{Device: stat.Device, Bytes: -1} }
