package rollback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// guestBytesMax limits the size of the disks that an archive may describe.
const guestBytesMax = 1 << 50

// plan says where each disk of the source is written, and how the guest's definition changes. The source is the restore point
// or recovery instance on the archive that is being restored.
//
// A disk that the guest still has is overwritten in place: its blocks are downloaded into a journal, which is a temporary
// image, and copied to the guest's own image once the guest is stopped. Any other disk gets a new image. The plan is made again
// at each stage of the restore, because the guest may have changed. A definition is "sanitized" by reducing it to harmless
// elements, because the archive is not trusted.
type plan struct {
	Disks []disk `json:"disks"`
	// Detached are the guest's disks that the source does not have.
	Detached []string `json:"detached"`
	// Own is the guest's definition when the plan was made.
	Own string `json:"own"`
	// Restored is the sanitized definition of the source, with only the disks that get new images.
	Restored string `json:"restored"`
	// Hardware is the sanitized definition of the source, with all disks.
	Hardware string `json:"hardware,omitempty"`
	// Match says which parts of Hardware the guest gets.
	Match ft.HardwareMatch `json:"match,omitzero"`
	// Mark is stream.Description.Mark, which identifies the state of the source that the plan was made for.
	Mark string `json:"mark"`
	// TPM is the state to restore into a TPM of version TPMVersion. If it is nil, the guest keeps its current state.
	TPM        []byte `json:"tpm"`
	TPMVersion string `json:"tpm_version"`
}

func (p plan) rollback() ft.Rollback {
	return ft.Rollback{HardwareMatch: p.Match, Planned: p.Own, Detached: p.Detached, Hardware: p.Hardware, NewImages: p.Restored}
}

// disk is the plan for one disk of the source, or for the file with its firmware variables.
type disk struct {
	layout
	// File receives the fetched blocks. It is a journal for the guest's own image, or the disk's new image if it has none.
	File string `json:"file"`
	Made bool   `json:"made"` // File exists
	// Journaled are the blocks whose restored content is in the journal. All other blocks keep the content of the guest's
	// image.
	Journaled extent.Set `json:"journaled"`
	// OwnFiles are the guest's image and its backing files.
	OwnFiles []string `json:"own_files"`
}

// layout has the properties of a disk that must be unchanged for its File to be reused in a new plan.
type layout struct {
	Name  string `json:"name"`
	Bytes uint64 `json:"bytes"`
	// Own is the guest's image that is overwritten. It is zero if the disk gets a new image.
	Own ft.DiskSpec `json:"own"`
	// Format and Secret describe disk.File.
	Format string `json:"format"`
	Secret string `json:"secret"`
}

func (d disk) isNew() bool { return d.Own.Image == "" }

func (d disk) isVariables() bool { return d.Name == stream.Variables }

// ownName returns the name that the guest's image has in the restore points that are taken before the rollback.
func (d disk) ownName() string { return cmp.Or(d.Own.Target, d.Name) }

// isComparableByName reports whether the archive can tell how the guest's image differs from the source. The archive compares
// the disks that have the same name in two restore points, and those are different disks if the guest's disks were renumbered.
func (d disk) isComparableByName() bool { return !d.isNew() && d.ownName() == d.Name }

func (d disk) image() ft.DiskSpec {
	return ft.DiskSpec{Image: d.File, Format: d.Format, Secret: d.Secret}
}

// planner holds the inputs and the result of making a plan.
type planner struct {
	*job
	source       stream.Description
	original     definition.Original // the source's definition
	currentGuest ft.GuestSpec        // the guest as it is now
	media        []ft.Medium
	newPlan      plan     // the plan that is being made
	notes        []string // remarks for the operator
}

// makePlan compares the current guest with the source, and returns the planner with the new plan. It reuses the files of the
// previous plan that still fit, and creates none. If isFinal is true, a source that is a recovery instance must have stopped.
func (j *job) makePlan(ctx context.Context, isFinal bool) (*planner, error) {
	p := &planner{job: j}
	if err := j.askArchive(ctx, stream.HostRequest{Task: stream.Describe, Final: isFinal}, &p.source); err != nil {
		return nil, err
	}
	if err := p.readInputs(ctx); err != nil {
		return nil, err
	}
	for _, offered := range p.source.Disks {
		if err := p.addDisk(ctx, offered); err != nil {
			return nil, finalIfAnswered(fmt.Errorf("disk %s: %w", offered.Name, err))
		}
	}
	if err := p.completePlan(ctx); err != nil {
		return nil, finalIfAnswered(err)
	}
	return p, finalIfAnswered(p.tryDefinition(ctx))
}

// replan replaces the job's plan, deletes the files that it no longer needs, and creates the missing ones. It returns the
// number of the guest's newest restore point.
func (j *job) replan(ctx context.Context, isFinal bool) (newest int, err error) {
	p, err := j.makePlan(ctx, isFinal)
	if err != nil {
		return 0, err
	}
	isKept := func(old disk) bool {
		return slices.ContainsFunc(p.newPlan.Disks, func(d disk) bool { return d.File == old.File })
	}
	if err := j.deleteFiles(ctx, slices.DeleteFunc(slices.Clone(j.Plan.Disks), isKept)); err != nil {
		return 0, err
	}
	j.Plan, j.Notes = p.newPlan, p.notes
	return p.source.Newest, j.makeFiles(ctx)
}

// addNote adds a remark that is shown to the operator.
func (p *planner) addNote(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// readInputs validates the source's description, because the archive is not trusted, and then reads the guest's current definition.
func (p *planner) readInputs(ctx context.Context) (err error) {
	if err = p.source.Check(guestBytesMax); err == nil {
		p.original, err = definition.Read(p.source.Definition)
	}
	if err != nil {
		return finalError{err}
	}
	p.newPlan.Mark = p.source.Mark
	if len(p.source.TPM) > 0 {
		p.newPlan.TPM, p.newPlan.TPMVersion = p.source.TPM, p.original.TPMVersion()
	}
	if p.source.TPMLeftOut {
		p.addNote("its TPM state is not restored, because the archive's passphrase for it is missing")
	}
	switch g, err := p.guest(ctx); {
	case p.New && g.UUID != "":
		return finalError{errors.New("the guest was defined in the meantime")}
	case err != nil:
		return err
	case p.New:
		return p.adaptToHost(ctx)
	}
	return p.readGuest(ctx)
}

// readGuest reads the definition of an existing guest, and refuses a guest that cannot be rolled back.
func (p *planner) readGuest(ctx context.Context) error {
	libvirt := p.o.Libvirt
	original, err := libvirt.OriginalDefinition(ctx, p.UUID)
	if err != nil {
		return err
	}
	if original.Transient {
		return finalError{errors.New("the guest is transient, so stopping it would delete its definition; define it first")}
	}
	if err := p.checkNotSaved(ctx); err != nil {
		return err
	}
	spec, err := libvirt.ReadSpec(original.Definition)
	if err != nil {
		return finalError{err}
	}
	p.newPlan.Own, p.currentGuest = original.Definition, spec.Guest()
	if p.media, err = libvirt.Media(original.Definition); err != nil {
		return err
	}
	return p.matchHardware(ctx)
}

// matchHardware finds the guest's disk for each disk of the source, and the settings that are restored.
func (p *planner) matchHardware(ctx context.Context) (err error) {
	if p.newPlan.Hardware, err = p.original.Hardware(p.Accepted.BootFiles); err != nil {
		return finalError{err}
	}
	withoutData := slices.Concat(p.source.Skipped, p.source.Shared, p.source.Unread)
	if p.newPlan.Match, err = p.o.Libvirt.MatchHardware(ctx, p.newPlan.Own, p.source.Definition, p.newPlan.Hardware, withoutData); err != nil {
		return finalError{err}
	}
	if !p.newPlan.Match.TPM {
		p.newPlan.TPM = nil
	}
	p.notes = append(p.notes, p.newPlan.Match.Differences...)
	return nil
}

// guestTarget returns the name that a disk of the source has in the guest, or an empty string if the guest no longer has that
// disk. A disk that was attached only to the running guest is missing from the source's definition, so it can be matched only
// by name.
func (p *planner) guestTarget(name string) string {
	matched := p.newPlan.Match.Disks
	if p.original.HasDisk(name) || slices.Contains(slices.Collect(maps.Values(matched)), name) {
		return matched[name]
	}
	return name
}

// checkNotSaved returns a final error if the guest has saved memory, which would corrupt the restored disks when it is resumed.
// The error offers more than a start, because a guest that has lost its images cannot start.
func (j *job) checkNotSaved(ctx context.Context) error {
	saved, err := j.o.Libvirt.IsSaved(ctx, j.UUID)
	if saved {
		remedy := fmt.Sprintf("start it first, or run on %s: %s", j.o.Host, text.Command("virsh managedsave-remove", j.Guest))
		return finalError{errors.New("its saved memory would not match the restored disks; " + remedy)}
	}
	return err
}

// addDisk adds a disk of the source to the plan, unless the guest's disk is to stay unchanged.
func (p *planner) addDisk(ctx context.Context, offered stream.Disk) error {
	if offered.Name == stream.Variables && !p.original.KeepsVariables() { // libvirt makes new ones for the replaced firmware
		return nil
	}
	d := disk{layout: layout{Name: offered.Name, Bytes: offered.Bytes}}
	guestImage, whyUnchanged, err := p.findGuestImage(ctx, &d)
	if err != nil {
		return err
	}
	if whyUnchanged != "" {
		p.addNote("%s %s, and is left unchanged", describeDisk(d.Name), whyUnchanged)
		return nil
	}
	if err := p.checkNoOtherUser(ctx, d); err != nil {
		return err
	}
	d.Format, d.Secret = "qcow2", guestImage.Secret
	if d.isNew() && d.isVariables() {
		d.Format = cmp.Or(guestImage.Format, p.original.VariablesFormat())
	} else if d.isNew() {
		d.Format = p.original.DiskFormat(d.Name)
		d.Secret = cmp.Or(guestImage.Secret, p.original.DiskSecret(d.Name))
	}
	if d.Secret != "" {
		if d.Secret, err = p.o.Libvirt.FindSecret(ctx, d.Secret); err != nil {
			return err
		}
	}
	if i := slices.IndexFunc(p.Plan.Disks, func(old disk) bool { return old.layout == d.layout && !p.o.Libvirt.IsGone(ctx, old.File) }); i >= 0 {
		d.File = p.Plan.Disks[i].File
		d.Made = p.Plan.Disks[i].Made
		d.Journaled = p.Plan.Disks[i].Journaled
	} else if d.File, err = p.placeFile(ctx, d, path.Dir(cmp.Or(guestImage.Image, p.original.DiskFile(d.Name)))); err != nil {
		return err
	}
	if isRemoved := guestImage.Image == "" && !d.isVariables(); isRemoved && !p.New {
		p.addNote("the restore point's disk %s has since been removed, and is added again with the new image %s", d.Name, d.File)
	} else if d.isNew() && !p.New {
		p.addNote("%s gets the new image %s", describeDisk(d.Name), d.File)
	}
	if slices.Contains(p.source.Skipped, d.Name) {
		p.addNote("%s is empty, because skip_disks excluded its data", describeDisk(d.Name))
	}
	p.newPlan.Disks = append(p.newPlan.Disks, d)
	return nil
}

// describeDisk returns the phrase by which messages refer to a disk.
func describeDisk(disk string) string {
	if disk == stream.Variables {
		return "the file with its firmware variables"
	}
	return "its disk " + disk
}

// findGuestImage returns the guest's image for the disk d of the source. If that image is to stay unchanged, whyUnchanged gives the
// reason. If the source's data can be written to the image, findGuestImage sets d.Own. Otherwise d gets a new image.
func (p *planner) findGuestImage(ctx context.Context, d *disk) (guestImage ft.DiskSpec, whyUnchanged string, err error) {
	libvirt := p.o.Libvirt
	target := p.guestTarget(d.Name)
	switch i := slices.IndexFunc(p.currentGuest.Disks, func(k ft.DiskSpec) bool { return k.Target == target }); {
	case p.New: // A new guest has no images.
	case d.isVariables() && p.newPlan.Match.Firmware: // the guest's variables belong to another firmware
	case d.isVariables():
		guestImage, err = libvirt.NVRAMFile(p.newPlan.Own)
		if guestImage.Image == "" {
			return guestImage, "is not needed without UEFI", err
		}
	case i >= 0:
		guestImage = p.currentGuest.Disks[i]
	case slices.ContainsFunc(p.media, func(m ft.Medium) bool { return m.Target == target }):
		return guestImage, "is read-only", nil
	case slices.ContainsFunc(p.currentGuest.Shared, func(k ft.SharedDisk) bool { return k.Target == target }):
		return guestImage, "", errors.New("it is now on shared storage, which a restore never writes to; detach the disk first")
	}
	if guestImage.Image == "" || libvirt.IsGone(ctx, guestImage.Image) {
		return guestImage, "", nil
	}
	switch image, err := libvirt.OpenOffDisk(ctx, p.newPlan.Own, cmp.Or(guestImage.Target, d.Name)); {
	case err != nil:
		return guestImage, "", fmt.Errorf("%w; if %s is beyond repair, move it away", err, guestImage.Image)
	case image == nil: // The guest has no file with firmware variables, so it gets a new one.
	case slices.Contains(p.source.Skipped, d.Name):
		return guestImage, "is in skip_disks", nil
	case d.isVariables() && image.Size() != d.Bytes:
		return guestImage, "belongs to another firmware", nil
	case image.Size() < d.Bytes:
		p.addNote("%s is too small, and is kept as it is", guestImage.Image)
	default:
		d.Own = ft.DiskSpec{Target: guestImage.Target, Image: guestImage.Image, Format: guestImage.Format}
		d.OwnFiles = image.Files()
		if sourceImage, differs := p.newPlan.Match.OtherImages[d.Name]; differs {
			p.addNote("the image %s of %s is overwritten; the restore point was taken from %.200s", guestImage.Image, describeDisk(guestImage.Target), sourceImage)
		}
		if image.Size() > d.Bytes {
			p.addNote("%s has since grown and keeps its size; the added part is filled with zeroes", describeDisk(d.Name))
		}
	}
	return guestImage, "", nil
}

// completePlan finishes the plan: it finds the disks to detach, and builds the restored definition.
func (p *planner) completePlan(ctx context.Context) error {
	withoutData := slices.Concat(p.source.Shared, p.source.Unread)
	var kept []string
	for _, name := range withoutData {
		kept = append(kept, p.guestTarget(name))
	}
	for _, d := range p.source.Disks {
		kept = append(kept, p.guestTarget(d.Name))
	}
	for _, k := range p.currentGuest.Disks {
		if !slices.Contains(kept, k.Target) {
			p.newPlan.Detached = append(p.newPlan.Detached, k.Target)
			p.addNote("%s was added later and is detached; %s is kept", describeDisk(k.Target), k.Image)
		}
	}
	for _, name := range withoutData {
		p.addNote("%s is not in the restore point, because it was shared or could not be read", describeDisk(name))
	}
	networks, err := definition.ParseNetworks(slices.Concat(p.Accepted.Networks, p.Accepted.CopyNetworks))
	if err != nil {
		return err
	}
	networks.NewMACs = p.isCopy()
	networks.Rehearsal = p.Accepted.Rehearsal
	place := definition.Place{Name: p.Guest, UUID: p.UUID, Networks: networks, BootFiles: p.Accepted.BootFiles, Disks: map[string]definition.Image{}}
	for _, d := range p.newPlan.Disks {
		if d.isNew() && d.isVariables() {
			place.Variables = d.File
		} else if d.isNew() {
			place.Disks[d.Name] = definition.Image{Format: d.Format, Files: []string{d.File}, Secret: d.Secret}
		}
	}
	if file := p.original.ForbiddenBootFile(place); p.New && file != "" {
		return fmt.Errorf("it boots from %.200q; if the hosts have that file, allow its directory with --boot-files", file)
	}
	doc, omitted, err := p.original.Restored(place)
	// libvirt would derive the file for new UEFI variables from the guest's name. A renamed guest may still have that file.
	if err == nil && p.New && place.Variables == "" {
		doc, err = p.o.Libvirt.PlaceNVRAM(ctx, doc, p.o.Host)
	}
	p.newPlan.Restored = doc
	if p.New {
		p.newPlan.Own = doc
		p.notes = append(p.notes, omitted...)
	}
	return err
}

// tryDefinition checks that libvirt accepts the guest with its restored hardware. After the commit it would be too late to find
// that out.
func (p *planner) tryDefinition(ctx context.Context) (err error) {
	if len(p.newPlan.Match.Differences) == 0 && !slices.ContainsFunc(p.newPlan.Disks, disk.isNew) {
		return nil
	}
	doc := p.newPlan.Restored
	if !p.New {
		if doc, err = p.o.Libvirt.DefinitionAfterRollback(p.newPlan.Own, p.newPlan.rollback()); err != nil {
			return err
		}
	}
	return p.o.Libvirt.TryDefinition(ctx, doc)
}
