package store

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"syscall"
)

// state is the state of a restore point. It is stored as the file name extension of the manifest, which is the JSON file that
// describes the restore point and holds the checksums of its other files.
//
// In format version 1 of the archive, a merge modified images in place. Much of this file recovers from such a merge that was
// interrupted before the upgrade.
type state string

const (
	// stateListed is the state of a restore point that can be restored.
	stateListed state = ".json"
	// stateExpired is the state of an expired restore point. Its images are kept only while other images use them as backing files.
	stateExpired state = ".base"
	// stateMerging is the state of a restore point that format version 1 was merging with its successor when the service stopped.
	stateMerging state = ".expired"
)

// states lists the later states first, so that the latest wins. An unfinished copy of an archive can have two manifests for one
// restore point.
var states = []state{stateExpired, stateMerging, stateListed}

// unknownSum replaces the checksum of an image that an unfinished merge of format version 1 may have changed, or a checksum that
// is lost. The next check records the actual checksum.
const unknownSum = ""

// manifest is a restore point together with its state.
type manifest struct {
	Point
	state state
}

// storedPoint is the content of a manifest's file. The checksum of the encrypted TPM state is stored apart from Sums, because
// version 0.7 considers a restore point damaged if Sums has a suffix that it does not know.
type storedPoint struct {
	Point
	TPMSum string `json:"tpm_sha256,omitempty"`
}

// accepts reports whether sum is a valid checksum for the restore point's file with the given suffix. Checksums from before a
// merge are valid too.
func (m manifest) accepts(suffix, sum string) bool {
	return m.Sums[suffix] == unknownSum || m.Sums[suffix] == sum || slices.Contains(m.Former, sum)
}

// damageOf returns the damage that the last check found in one file, or an empty string. Format version 1 did not record which
// files were affected, so its damage applies to all of them.
func (m manifest) damageOf(suffix string) string {
	if len(m.Rotten) == 0 || slices.Contains(m.Rotten, suffix) {
		return m.Damaged
	}
	return ""
}

// readManifest reads a restore point's manifest, or returns fs.ErrNotExist. A corrupt manifest is returned as a damaged restore
// point without disks rather than as an error, so that the other restore points stay usable.
func (g Guest) readManifest(number int) (manifest, error) {
	if m, isChanged := g.unwritten[number]; isChanged {
		return m, nil
	}
	for _, s := range states {
		m := manifest{state: s}
		content, err := os.ReadFile(g.File(number, string(s)))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil && !errors.Is(err, syscall.EIO) {
			return m, err
		}
		var stored storedPoint
		if json.Unmarshal(content, &stored) == nil && stored.Number == number {
			m.Point = g.withTPMSum(stored)
		} else {
			m.Point = Point{Number: number, Damaged: fileName(number, string(s)) + " cannot be read"}
		}
		if g.knownIntact[number] {
			m.Damaged = ""
			m.Rotten = nil
		}
		g.forgetMergedSums(&m)
		return m, nil
	}
	return manifest{}, fs.ErrNotExist
}

// withTPMSum returns a stored restore point whose Sums include the encrypted TPM state, if it has one. Version 0.7 drops that
// checksum when it rewrites a manifest, so a file without a checksum counts too.
func (g Guest) withTPMSum(stored storedPoint) Point {
	p := stored.Point
	if p.Sums == nil || p.HasTPM() {
		return p
	}
	if stored.TPMSum != "" {
		p.Sums[EncryptedTPM] = stored.TPMSum
	} else if _, err := os.Stat(g.File(p.Number, EncryptedTPM)); err == nil {
		p.Sums[EncryptedTPM] = unknownSum
	}
	return p
}

// forgetMergedSums discards the checksums that an unfinished merge of format version 1 may have invalidated. Such a merge wrote
// into the lower image and then renamed it to the upper one. Trusting the images is safe, because the upper restore point reads
// the same at every step, and both were checked just before the merge.
func (g Guest) forgetMergedSums(m *manifest) {
	for _, disk := range m.Disks {
		_, err := os.Stat(g.File(disk.Backing, string(stateMerging)))
		if _, has := m.Sums[imageSuffix(disk.Name)]; has && (m.state == stateMerging || err == nil) {
			m.Sums[imageSuffix(disk.Name)] = unknownSum
		}
	}
}

// writeManifest stores a manifest atomically. The caller must hold changeLock.
func (g Guest) writeManifest(m manifest) error {
	if g.unwritten != nil {
		g.unwritten[m.Number] = m
		return nil
	}
	stored := storedPoint{Point: m.Point, TPMSum: m.Sums[EncryptedTPM]}
	stored.Sums = maps.Clone(m.Sums)
	delete(stored.Sums, EncryptedTPM)
	return writeJSON(g.File(m.Number, string(m.state)), stored)
}

// abandonMerges marks each restore point in stateMerging as expired. It first stores the affected manifests, so that their
// discarded checksums stay unknown.
func (g Guest) abandonMerges(all []*manifest) error {
	for _, lower := range all {
		if lower.state != stateMerging {
			continue
		}
		for _, m := range all {
			if m != lower && !m.isBackedBy(lower.Point) {
				continue
			}
			if err := g.writeManifest(*m); err != nil {
				return err
			}
		}
		if err := g.unlist(lower); err != nil {
			return err
		}
	}
	return nil
}

// unlist marks a restore point as expired by renaming its manifest.
func (g Guest) unlist(m *manifest) error {
	oldFile := g.File(m.Number, string(m.state))
	m.state = stateExpired
	return rename(oldFile, g.File(m.Number, string(stateExpired)))
}
