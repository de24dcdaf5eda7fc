package verify

import (
	"context"
	"testing"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/relay"
)

// replicaHost has a replica with these metadata.
type replicaHost struct {
	protect.Peers
	has ft.Replication
}

func (h replicaHost) Guest(context.Context, ft.HostID, string) (ft.Guest, error) {
	return ft.Guest{Pair: &ft.PairMetadata{Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror, Replication: &h.has}}, nil
}

func TestABookmarkHoldsOnlyForTheSameImages(t *testing.T) {
	for made, want := range map[int]uint64{1: 4096, 2: 0} {
		r, peer := &settling{}, replicaHost{has: ft.Replication{Generation: 2, ImagesCreatedFor: made}}
		v := NewVerifier(VerifierOptions{Bandwidth: func() int64 { return 0 }, Engine: &protect.Engine{Peers: peer}, Relay: r, Files: new(statefile.Memory)})
		open := func(generation int) bookmark {
			r.replica = relay.Replica{Required: true}
			r.replica.Generation = generation
			b, err := v.openBookmark(t.Context(), wire.SecondaryRef{Generation: generation})
			if err != nil {
				t.Fatal(err)
			}
			return b
		}
		b := open(1)
		b.At, b.Reached["vda"] = time.Now(), 4096
		v.save(bookmarkFile(""), b)
		if got := open(2).Reached["vda"]; got != want {
			t.Errorf("with the images of generation %d it goes on at %d, want %d", made, got, want)
		}
	}
}
