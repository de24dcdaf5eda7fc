//go:build lab

package mirror

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// The replica of a disk that is mostly empty takes no more room than the disk.
func TestAReplicaStaysSparse(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	p, folder := pair{writer: &writer{rnd: rand.New(rand.NewPCG(5, 1)), span: 64}}, t.TempDir()
	images := []string{filepath.Join(folder, "a"), filepath.Join(folder, "b")}
	var err error
	for _, image := range images {
		err = errors.Join(err, os.WriteFile(image, nil, 0o600), os.Truncate(image, int64(len(p.want))))
	}
	if err == nil {
		p.here, err = start(ctx, t, images[0])
	}
	if err == nil {
		p.away, err = start(ctx, t, images[1])
	}
	if err == nil {
		err = p.protect(ctx, 1)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, image := range images {
		var is syscall.Stat_t
		if err := syscall.Stat(image, &is); err != nil {
			t.Fatal(err)
		}
		if kib := is.Blocks / 2; kib > 1024 {
			t.Errorf("%s takes %d KiB, and has been written to in the first 256", image, kib)
		}
	}
}
