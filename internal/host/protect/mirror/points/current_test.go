package points

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/rs/zerolog"

	"ftagent/internal/archive/stream"
	"ftagent/internal/ft/wire"
)

var errNotCurrent = errors.New("the image was changed")

// laggingReplica misses a change of its guest. Any attempt to read it fails with another error.
type laggingReplica struct{ Replicas }

func (laggingReplica) CheckCurrent(context.Context, wire.CatalogGuest) error { return errNotCurrent }

func (laggingReplica) Resting(context.Context, wire.CatalogGuest) (*IdleReplica, error) {
	return nil, errors.New("the replica is being read")
}

func TestAReplicaThatMissesAChangeIsNotRead(t *testing.T) {
	host, archive := net.Pipe()
	defer archive.Close()
	err := NewSource(laggingReplica{}, func() int64 { return 0 }, zerolog.Nop()).Serve(t.Context(), stream.ToArchive(host), "far", stream.Pass{})
	if !errors.Is(err, errNotCurrent) {
		t.Errorf("got %v, want %v", err, errNotCurrent)
	}
}
