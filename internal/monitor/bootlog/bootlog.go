// Package bootlog stores the results and screenshots of test boots. A test boot starts a guest from a replica or a restore
// point, to check that the copy is bootable.
package bootlog

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/base/opensslenc"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// recordsMax is the number of records that are kept per guest. It covers more than a year of daily test boots.
const recordsMax = 400

// Dir is the directory with the records of one guest. Each record is a file TIME.json, with a screenshot of the same base name
// if the guest had a screen.
type Dir string

// These are the file extensions of a plain screenshot, and of one that was encrypted by Encrypt.
const (
	plainScreenshot     = ".png"
	encryptedScreenshot = ".png.enc"
)

// Add saves the result of a test boot, and deletes the oldest records beyond recordsMax. source names the copy that was booted.
// The returned record is valid even if saving it has failed.
func (d Dir) Add(began time.Time, source string, result wire.TestBoot) (ft.TestBootOutcome, error) {
	record := ft.TestBootOutcome{At: began.UTC().Truncate(time.Second), Of: source, Result: result.Result, Error: result.Error}
	if result.Result == wire.TestBootSilent {
		record.Error = "its guest agent has not responded"
	}
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return record, err
	}
	base := d.nameFor(record.At)
	if len(result.Screenshot) > 0 {
		if err := atomicfile.Write(base+extensionOf(result.Screenshot), result.Screenshot, 0o600); err != nil {
			return record, err
		}
	}
	record.File = base + ".json"
	content, err := json.Marshal(record)
	if err == nil {
		err = atomicfile.Write(record.File, append(content, '\n'), 0o600)
	}
	for all := d.names(); err == nil && len(all) > recordsMax; all = all[1:] {
		err = errors.Join(os.RemoveAll(all[0]+plainScreenshot), os.RemoveAll(all[0]+encryptedScreenshot), os.Remove(all[0]+".json"))
	}
	return record, err
}

func extensionOf(screenshot []byte) string {
	if opensslenc.IsEncrypted(screenshot) {
		return encryptedScreenshot
	}
	return plainScreenshot
}

// Last returns the newest record. It returns nil if there is none or it cannot be read.
func (d Dir) Last() *ft.TestBootOutcome {
	all := d.names()
	if len(all) == 0 {
		return nil
	}
	return read(all[len(all)-1])
}

// Since returns the readable records of the test boots that began at the given time or later, oldest first.
func (d Dir) Since(at time.Time) (records []*ft.TestBootOutcome) {
	all := d.names()
	first, _ := slices.BinarySearch(all, d.nameFor(at))
	for _, name := range all[first:] {
		if record := read(name); record != nil {
			records = append(records, record)
		}
	}
	return records
}

// nameFor returns the path of the record of a test boot that began at the given time, without its extension.
func (d Dir) nameFor(at time.Time) string {
	return filepath.Join(string(d), at.UTC().Format("20060102T150405Z"))
}

// read returns the record with the given path without an extension, or nil if it cannot be read.
func read(name string) (record *ft.TestBootOutcome) {
	content, err := os.ReadFile(name + ".json")
	if err != nil || json.Unmarshal(content, &record) != nil {
		return nil
	}
	return record
}

// names returns the paths of the records without their extension, oldest first.
func (d Dir) names() (all []string) {
	entries, _ := os.ReadDir(string(d)) // The directory does not exist before the first record.
	for _, e := range entries {
		if name, isRecord := strings.CutSuffix(e.Name(), ".json"); isRecord {
			all = append(all, filepath.Join(string(d), name))
		}
	}
	return all
}
