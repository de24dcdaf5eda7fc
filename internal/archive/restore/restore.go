// Package restore creates a new guest from a restore point, either by exporting its images or by booting it on the archive as a
// recovery instance. Neither needs a cluster. The package also reads restore points and recovery instances when they are sent
// back to a cluster.
package restore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/store"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/atomicfile"
	"ftagent/internal/ft"
)

// These are the files in a restored guest's directory, apart from its images.
const (
	DefinitionFile = "guest.xml"
	secretFile     = "secret.xml"
	variablesFile  = "vars.fd"
	// tpmDir exists if the guest got its TPM state. In an export, it holds the files for libvirt's directory of the same name. On
	// the archive it is empty, because the state must not be stored unencrypted next to the disks.
	tpmDir = "swtpm"
)

// Request names a restore point, and describes the guest to create from it. The caller must have called store.Guest.Hold, which
// keeps the restore point from being deleted.
type Request struct {
	Guest     store.Guest
	Point     store.Point
	Name      string
	Networks  definition.Networks
	BootFiles []string
	// Platform is the machine that will run the guest. With the zero value, the guest keeps its machine type and firmware.
	Platform definition.Platform
	// OriginalFormat makes Export write each image in the format of the original disk, so that raw disks stay raw.
	OriginalFormat bool
	// BesideOriginal is true if the original is running, so that the guest is connected only to dead ends. See IsDeadEnd.
	BesideOriginal bool
	// Copying is called before a boot copies blocks of a disk, which may take minutes. It may be nil.
	Copying func(disk string, bytes uint64)
}

// Restored is a guest that was created from a restore point.
type Restored struct {
	Name   string   `json:"name"`             // its name in libvirt
	UUID   string   `json:"uuid,omitempty"`   // its new UUID; left out in a dry run
	Dir    string   `json:"dir"`              // the directory with its images and guest.xml
	Notes  []string `json:"notes,omitempty"`  // one sentence for each difference from the original guest
	Images []Image  `json:"images,omitempty"` // one for each disk; left out in a dry run

	hasGuestAgent bool
	passphrase    string // the path of the passphrase file, or empty if no disk is encrypted
	tpmState      []byte // the TPM state that a boot must write to tpmPath, or nil
	tpmPath       string
}

// Image is the file of a restored guest's disk.
type Image struct {
	Disk           string `json:"disk"`                // the disk's name, such as vda
	File           string `json:"file"`                // its path
	Format         string `json:"format"`              // `qcow2` or `raw`
	OriginalFormat string `json:"original_format"`     // the format of the original guest's image
	Encrypted      bool   `json:"encrypted,omitempty"` // the image is encrypted with LUKS, using the archive's passphrase
}

// Original returns the guest's definition as it is stored in the restore point.
func (r Request) Original() (definition.Original, error) {
	sent, err := r.Guest.OriginalDefinition(r.Point)
	if err != nil {
		return definition.Original{}, err
	}
	return definition.Read(string(sent))
}

// ErrExists means that a restore would overwrite a guest or a directory. The operator must choose another name.
var ErrExists = errors.New("already exists and will not be overwritten")

// CheckUnused returns ErrExists if the path dir already exists.
func CheckUnused(dir string) error {
	if _, err := os.Lstat(dir); err == nil {
		return fmt.Errorf("%s %w", dir, ErrExists)
	}
	return nil
}

// Export writes standalone images and a definition to a new directory. It verifies the restore point's checksums first, because
// corrupt data could not be detected in the exported images. An image is encrypted only if the guest's disk was.
func Export(ctx context.Context, r Request, dir string) (Restored, error) {
	if err := CheckUnused(dir); err != nil { // Fail early, before Verify reads all files.
		return Restored{}, err
	}
	if err := r.Guest.Verify(ctx, r.Point); err != nil {
		return Restored{}, err
	}
	guest, err := r.writeGuestDir(ctx, dir, func(chain store.Chain, _ store.Disk, image Image) ([]string, error) {
		if image.Encrypted {
			return nil, chain.Flatten(ctx, image.File, image.Format)
		}
		return nil, chain.FlattenUnencrypted(ctx, image.File, image.Format)
	})
	if err != nil {
		return guest, err
	}
	for _, booted := range r.Guest.Booted() {
		if booted != testGuestName(r.Guest) && !ft.IsRehearsed(booted) {
			guest.Notes = append(guest.Notes, fmt.Sprintf(
				"it does not include the writes of the recovery instance in %s; run ftctl restore --home to return them to the cluster",
				r.Guest.RestoredDir(booted)))
		}
	}
	return guest, nil
}

// makeImage writes the image of a disk, and returns its backing files.
type makeImage func(chain store.Chain, disk store.Disk, image Image) (backing []string, err error)

// writeGuestDir creates the directory of a restored guest with all its files. After an error, it removes the directory again.
func (r Request) writeGuestDir(ctx context.Context, dir string, create makeImage) (Restored, error) {
	if err := r.Guest.CheckPassphrase(ctx, r.Point); err != nil {
		return Restored{}, err
	}
	if err := store.MakeDir(filepath.Dir(dir)); err != nil {
		return Restored{}, err
	}
	if err := store.MakeNewDir(dir); errors.Is(err, fs.ErrExist) {
		return Restored{}, fmt.Errorf("%s %w", dir, ErrExists)
	} else if err != nil {
		return Restored{}, err
	}
	guest := Restored{Name: r.Name, UUID: newUUID(), Dir: dir}
	if err := r.writeGuestFiles(ctx, &guest, create); err != nil {
		return Restored{}, errors.Join(err, os.RemoveAll(dir))
	}
	return guest, nil
}

// writeGuestFiles writes a restored guest's images, firmware variables, TPM state, secret and definition.
func (r Request) writeGuestFiles(ctx context.Context, guest *Restored, create makeImage) error {
	original, err := r.Adapted()
	if err != nil {
		return err
	}
	onArchive := guest.Dir == r.Guest.RestoredDir(r.Name)
	disks := r.Point.Disks
	if !onArchive { // Another machine should not need the archive's passphrase for a disk that never was encrypted.
		disks = store.AsInGuest(disks)
	}
	place := PlaceIn(guest.Dir, disks, guest.UUID)
	place.Name = r.Name
	place.UUID = guest.UUID
	place.Networks = r.Networks
	place.BootFiles = r.BootFiles
	place.OnArchive = onArchive
	for i, disk := range disks {
		chain, err := r.Guest.Chain(r.Point.Number, r.Point.Disks[i])
		if err != nil {
			return err
		}
		if disk.Encrypted {
			guest.passphrase = chain.Passphrase
		}
		if placed, isDisk := place.Disks[disk.Name]; isDisk {
			image := Image{Disk: disk.Name, File: placed.Files[0], Format: placed.Format, OriginalFormat: original.DiskFormat(disk.Name), Encrypted: disk.Encrypted}
			if r.OriginalFormat {
				image.File = guest.file(disk.Name + "." + image.OriginalFormat)
				image.Format = image.OriginalFormat
			}
			var backing []string
			backing, err = create(chain, disk, image)
			place.Disks[disk.Name] = definition.Image{Format: image.Format, Files: slices.Insert(backing, 0, image.File), Secret: placed.Secret}
			guest.Images = append(guest.Images, image)
		} else { // the pseudo disk with the firmware's variables
			err = chain.FlattenUnencrypted(ctx, place.Variables, original.VariablesFormat())
		}
		if err != nil {
			return fmt.Errorf("disk %s: %w", disk.Name, err)
		}
	}
	doc, notes, err := original.Restored(place)
	if err != nil {
		return err
	}
	for _, disk := range r.Point.Skipped() {
		notes = append(notes, fmt.Sprintf("its disk %s is empty, because skip_disks excluded its data", disk))
	}
	guest.Notes = slices.Concat(original.Notes, notes)
	guest.hasGuestAgent = original.HasGuestAgent()
	return errors.Join(r.writeTPM(guest, original.TPMVersion(), place.OnArchive), guest.writeSecret(), atomicfile.Write(guest.file(DefinitionFile), []byte(doc), 0o600))
}

// PlaceIn returns a Place whose images are in dir. secret is the UUID of libvirt's secret for the encrypted images.
func PlaceIn(dir string, disks []store.Disk, secret string) definition.Place {
	place := definition.Place{Disks: map[string]definition.Image{}}
	for _, disk := range disks {
		if disk.Name == stream.Variables {
			place.Variables = filepath.Join(dir, variablesFile)
			continue
		}
		image := definition.Image{Format: "qcow2", Files: []string{filepath.Join(dir, disk.Name+".qcow2")}}
		if disk.Encrypted {
			image.Secret = secret
		}
		place.Disks[disk.Name] = image
	}
	return place
}

func (g Restored) file(name string) string { return filepath.Join(g.Dir, name) }

// writeTPM gives a restored guest its TPM state. If the passphrase for that is missing, it only adds a note, because the disks may
// be usable without the TPM.
func (r Request) writeTPM(guest *Restored, version string, onArchive bool) error {
	state, err := r.Guest.TPMState(r.Point)
	switch {
	case errors.Is(err, store.ErrTPMPassphrase):
		guest.Notes = append(guest.Notes, "its TPM is empty, because "+err.Error())
		return nil
	case err != nil || state == nil:
		return err
	case onArchive:
		guest.tpmState = state
		guest.tpmPath = tpmFile(tpmStateDir, guest.UUID, version)
		return store.MakeDir(guest.file(tpmDir))
	}
	return writePrivate(tpmFile(guest.file(tpmDir), guest.UUID, version), state)
}

// RemoveOldTPMCopies deletes the unencrypted TPM states that version 0.7 or earlier has left in the directories of booted guests.
// libvirt has its own copy.
func RemoveOldTPMCopies(g store.Guest) (err error) {
	for _, name := range g.Booted() {
		dir := filepath.Join(g.RestoredDir(name), tpmDir)
		entries, _ := os.ReadDir(dir) // Most guests have no TPM.
		for _, entry := range entries {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, entry.Name())))
		}
	}
	return err
}

// gotTPMState reports whether the guest was given the TPM state of its restore point.
func (g Restored) gotTPMState() bool {
	_, err := os.Stat(g.file(tpmDir))
	return err == nil
}

// tpmFile returns the path of a guest's TPM state below dir, in libvirt's layout.
func tpmFile(dir, uuid, version string) string {
	if version == "1.2" {
		return filepath.Join(dir, uuid, "tpm1.2/tpm-00.permall")
	}
	return filepath.Join(dir, uuid, "tpm2/tpm2-00.permall")
}

func writePrivate(file string, content []byte) error {
	if err := store.MakeDir(filepath.Dir(file)); err != nil {
		return err
	}
	return atomicfile.Write(file, content, 0o600)
}

// writeSecret writes the definition of a libvirt secret with the guest's own UUID, if the guest is encrypted. It does not write
// the passphrase.
func (g Restored) writeSecret() error {
	if g.passphrase == "" {
		return nil
	}
	return writePrivate(g.file(secretFile), []byte(`<secret private="yes"><uuid>`+g.UUID+"</uuid></secret>\n"))
}

func newUUID() string {
	var random [32]byte
	_, _ = rand.Read(random[:]) // it never fails
	return UUIDOf(random)
}

// UUIDOf formats random bytes or a digest as a version 4 UUID.
func UUIDOf(b [32]byte) string {
	b[6] = b[6]&0x0f | 0x40 // version
	b[8] = b[8]&0x3f | 0x80 // variant
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:16])
}
