package host

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"

	"github.com/rs/zerolog"
)

// keptCheckEvery is the interval at which the agent checks whether the kept images still exist and are still unused.
const keptCheckEvery = 5 * time.Second

// keptFile is the state file that lists the kept images.
const keptFile = "kept-images.json"

// keptImages tracks the old images that no guest uses: those that were not deleted with their replica, for example because they
// contain snapshots, and those that were in the way of a new replica. Both can happen without an operator noticing. So each image
// is reported until it is renamed, deleted or used by a guest. A nil *keptImages lists no images.
type keptImages struct {
	files          statefile.Store
	isUnused       func(ctx context.Context, image string) (bool, error) // reports whether the image exists and no guest uses it
	backingFilesOf func(ctx context.Context, image string) []string      // returns an image's backing files; nil if libvirt cannot tell
	onChange       func()                                                // called when the report to the leader is out of date
	log            zerolog.Logger

	mu           sync.Mutex
	paths        []string            // the paths of the kept images
	setAside     []setAsideCopy      // the copies to which some of them belong; see setaside.go
	backingFiles map[string][]string // the backing files of each image that Run has inspected
}

func openKeptImages(o Options, log zerolog.Logger) *keptImages {
	k := &keptImages{
		files: o.Files.Data, onChange: o.Leader.ReportSoon, log: log,
		isUnused: func(ctx context.Context, image string) (bool, error) { return protect.Unused(ctx, o.Libvirt, image) },
	}
	if libvirt, ok := o.Libvirt.(interface {
		BackingFiles(context.Context, string) []string
	}); ok {
		k.backingFilesOf = libvirt.BackingFiles
	}
	k.load()
	return k
}

// KeptImages describes, for display to an operator, the unused images that this host has kept.
func (h *Host) KeptImages() []string { return h.keptImages.shown() }

// KeptPaths returns the paths of the KeptImages.
func (h *Host) KeptPaths() []string { return h.keptImages.unused() }

// load reads the list that the previous agent has stored.
func (k *keptImages) load() {
	var err error
	if k.paths, err = statefile.Load[[]string](k.files, keptFile); err != nil {
		k.log.Warn().Err(err).Msg("the list of kept images cannot be read, so images that were kept for their snapshots will not be reported")
	}
	if k.setAside, err = statefile.Load[[]setAsideCopy](k.files, setAsideFile); err != nil {
		k.log.Warn().Err(err).Msg("the list of copies that were set aside cannot be read, so their images are reported as unused")
	}
}

func (k *keptImages) list() []string {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.paths)
}

// unused returns the paths of the kept images that belong to no copy that is set aside.
func (k *keptImages) unused() []string { return slices.DeleteFunc(k.list(), k.isSetAside) }

// shown returns the kept images for display. It names each image's backing files with a warning: the image's snapshots depend
// on those files, and other guests may use them too.
func (k *keptImages) shown() []string {
	all := k.unused()
	for i, image := range all {
		k.mu.Lock()
		all[i] = ft.DescribeKeptImage(image, k.backingFiles[image])
		k.mu.Unlock()
	}
	return all
}

// findBacking records the backing files of the images. It inspects each image only once.
func (k *keptImages) findBacking(ctx context.Context, images []string) {
	byImage, foundNew := map[string][]string{}, false
	for _, image := range images {
		files, known := k.backingFiles[image] // No lock is needed, because only this goroutine writes the map.
		if !known && k.backingFilesOf != nil {
			files = k.backingFilesOf(ctx, image)
			foundNew = foundNew || len(files) > 0
		}
		byImage[image] = files
	}
	k.mu.Lock()
	k.backingFiles = byImage
	k.mu.Unlock()
	if foundNew {
		k.onChange()
	}
}

// set adds an image to the list or removes it, and stores the list.
func (k *keptImages) set(image string, kept bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.paths = slices.DeleteFunc(k.paths, func(i string) bool { return i == image })
	var err error
	if kept {
		k.paths = append(k.paths, image)
	} else {
		err = k.forgetSetAside(image)
	}
	if err = errors.Join(err, statefile.Save(k.files, keptFile, k.paths)); err != nil {
		k.log.Warn().Err(err).Str("image", image).Msg("the list of kept images could not be stored")
	}
	k.onChange()
}

// Run periodically removes from the list the images that are gone or in use again, until ctx is cancelled.
func (k *keptImages) Run(ctx context.Context) error {
	tick := time.NewTicker(keptCheckEvery)
	defer tick.Stop()
	for {
		// Read the list before the wait. The replica of an image that was added later may still be defined, so that the image
		// would seem to be in use.
		all := k.list()
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		k.findBacking(ctx, k.list())
		for _, image := range all {
			if unused, err := k.isUnused(ctx, image); err == nil && !unused {
				// removes the image from the list
				k.set(image, false)
			}
		}
	}
}
