// Package bootlog keeps the evidence of test boots.
package bootlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// recordsMax is how many records of a guest are kept: more than a year of daily ones.
const recordsMax = 400

// Dir has the records of one guest: TIME.json, and a screenshot of the same name if the guest had a screen.
type Dir string

// The extensions of a screenshot, and of one that Encrypt has made.
const (
	plainScreenshot     = ".png"
	encryptedScreenshot = ".png.enc"
)

// Add saves the result of a test boot. It returns the record also with an error.
func (d Dir) Add(began time.Time, of string, result wire.TestBoot) (ft.TestBootOutcome, error) {
	record := ft.TestBootOutcome{At: began.UTC().Truncate(time.Second), Of: of, Result: result.Result, Error: result.Error}
	if result.Result == wire.TestBootSilent {
		record.Error = "its guest agent has not answered"
	}
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return record, err
	}
	base := filepath.Join(string(d), record.At.Format("20060102T150405Z"))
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
	if bytes.HasPrefix(screenshot, []byte(encryptedMagic)) {
		return encryptedScreenshot
	}
	return plainScreenshot
}

// Last returns the newest record; nil if there is none, or it cannot be read.
func (d Dir) Last() (record *ft.TestBootOutcome) {
	all := d.names()
	if len(all) == 0 {
		return nil
	}
	content, err := os.ReadFile(all[len(all)-1] + ".json")
	if err != nil || json.Unmarshal(content, &record) != nil {
		return nil
	}
	return record
}

// names returns the paths of the records without their extension, oldest first.
func (d Dir) names() (all []string) {
	entries, _ := os.ReadDir(string(d)) // the first record makes the directory
	for _, e := range entries {
		if name, is := strings.CutSuffix(e.Name(), ".json"); is {
			all = append(all, filepath.Join(string(d), name))
		}
	}
	return all
}
