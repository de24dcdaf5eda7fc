package restore

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"ftagent/internal/archive/store"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
)

const testDiskBytes = 4 * stream.BlockBytes

// backUpBlock takes a restore point of a disk in which one block has changed.
func backUpBlock(t *testing.T, g store.Guest, block int64) {
	t.Helper()
	draft, err := g.Draft()
	if err != nil {
		t.Fatal(err)
	}
	offer := stream.Offer{Mark: "mark", Disks: []stream.Disk{{Name: "vda", Bytes: testDiskBytes, Parts: extent.Between(0, testDiskBytes)}}}
	if err := draft.Prepare(t.Context(), store.Pass{Offer: offer}); err != nil {
		t.Fatal(err)
	}
	err = draft.Write(t.Context(), func(wanted []stream.Wanted, stored func(uint64) error) error {
		_, err := wanted[0].Image.WriteAt(bytes.Repeat([]byte{1}, stream.BlockBytes), block*stream.BlockBytes)
		return errors.Join(err, stored(testDiskBytes))
	}, func() {})
	if err == nil {
		_, err = draft.Publish(t.Context(), store.Point{Taken: time.Now()}, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestARollbackComparesOnlyWithIntactRestorePoints(t *testing.T) {
	tier.Check(t)
	for name, tt := range map[string]struct {
		request stream.HostRequest
		damaged int
	}{
		"differences":                 {request: stream.HostRequest{Task: stream.SendDiffering, Since: 2}},
		"differences from a bad base": {request: stream.HostRequest{Task: stream.SendDiffering, Since: 2}, damaged: 2},
		"changes":                     {request: stream.HostRequest{Task: stream.SendChanged, Since: 2, Until: 3}},
		"changes to a bad undo point": {request: stream.HostRequest{Task: stream.SendChanged, Since: 2, Until: 3}, damaged: 3},
	} {
		t.Run(name, func(t *testing.T) {
			s := store.Store{Dir: t.TempDir()}
			if err := s.Create(); err != nil {
				t.Fatal(err)
			}
			g, _ := s.Guest("0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4e")
			for block := range int64(3) {
				backUpBlock(t, g, block)
			}
			if tt.damaged > 0 { // The image stays readable, as it does after most corruption.
				if err := os.Truncate(g.File(tt.damaged, "-vda.qcow2"), 1<<20); err != nil {
					t.Fatal(err)
				}
			}
			tt.request.Disk = "vda"
			tt.request.Source = ft.RestoreSource{Point: 1}
			source, err := OpenSource(t.Context(), g, tt.request)
			if err != nil {
				t.Fatal(err)
			}
			chain, size, err := source.chain(source.Point.Disks[0])
			if err != nil {
				t.Fatal(err)
			}
			var got stream.Selection
			err = chain.Read(t.Context(), func(content io.ReaderAt) (err error) {
				got, err = source.selection(t.Context(), tt.request, sourceDisk{chain, content, size})
				return err
			})
			if err != nil || got.Whole != (tt.damaged > 0) || got.Blocks.Bytes() != stream.BlockBytes {
				t.Errorf("got %+v and %v, want one block, and a comparison of the whole disk only after damage", got, err)
			}
		})
	}
}
