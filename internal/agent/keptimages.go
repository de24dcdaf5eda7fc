package agent

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/atomicfile"
)

// keptLook is how often the agent looks whether the images that it has kept are still left over.
const keptLook = 5 * time.Second

// keptImages are the images of removed replicas that this host has kept, such as for their snapshots. The leader may have removed
// the replica by itself, so each is reported until somebody has renamed, deleted or used it. A nil *keptImages has none.
type keptImages struct {
	file    string // where they are remembered
	unused  func(ctx context.Context, image string) (bool, error)
	changed func()
	log     zerolog.Logger

	mu  sync.Mutex
	all []string
}

func (b *guestAPI) keptImages() []string {
	if b.protection == nil {
		return nil
	}
	return b.protection.kept.list()
}

// load reads what an earlier agent has kept.
func (k *keptImages) load() {
	text, err := os.ReadFile(k.file)
	if err == nil {
		err = json.Unmarshal(text, &k.all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		k.log.Warn().Err(err).Msg("images that were kept for their snapshots are not reported any more")
	}
}

func (k *keptImages) list() []string {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.all)
}

// set records whether an image is kept.
func (k *keptImages) set(image string, kept bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.all = slices.DeleteFunc(k.all, func(i string) bool { return i == image }); kept {
		k.all = append(k.all, image)
	}
	text, err := json.Marshal(k.all)
	if err == nil {
		err = atomicfile.Write(k.file, text, 0o600)
	}
	if err != nil {
		k.log.Warn().Err(err).Str("image", image).Msg("the list of kept images is not stored")
	}
	k.changed()
}

// Run forgets the images that are gone or in use again, until ctx ends.
func (k *keptImages) Run(ctx context.Context) error {
	tick := time.NewTicker(keptLook)
	defer tick.Stop()
	for {
		all := k.list() // the replica of a newer one may still be defined
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		for _, image := range all {
			if unused, err := k.unused(ctx, image); err == nil && !unused {
				k.set(image, false)
			}
		}
	}
}
