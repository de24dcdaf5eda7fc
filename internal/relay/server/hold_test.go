package server_test

import (
	"strings"
	"testing"

	"ftagent/internal/relay"
)

// holding returns a rig whose guest has only the disk vda, and a required replica.
func holding(t *testing.T) (*rig, relay.Holder) {
	r := newRig(t)
	a := attachment()
	delete(a.Disks, "vdb")
	r.attach(a)
	r.require(1)
	return r, r.relay.Control.(relay.Holder)
}

func TestAHoldEndsWithoutItsRelease(t *testing.T) {
	for name, export := range map[string]func(relay.Guest, string) string{"quorum": relay.Guest.Export, "mirror job": relay.Guest.WriteThroughExport} {
		t.Run(name, func(t *testing.T) {
			r, holder := holding(t)
			disk := r.dial(export(r.guest, "vda"))
			r.must(holder.Hold(r.Context(), uuid, 1, "id"))
			r.acknowledged(write(disk, 1))
			if _, err := holder.EndHold(r.Context(), uuid, "id"); err == nil {
				t.Error("a write was acknowledged during a hold that counts as complete")
			}
		})
	}
}

func TestAHoldEndsWithTheRelay(t *testing.T) {
	r, holder := holding(t)
	r.must(holder.Hold(r.Context(), uuid, 1, "id"))
	r.relay.Stop()
	r.relay.Start()
	if _, err := holder.EndHold(r.Context(), uuid, "id"); err == nil {
		t.Error("the hold counts as complete")
	}
}

func TestAHoldNeedsAReplicaWithAllWrites(t *testing.T) {
	r := newRig(t)
	r.require(1) // only for vda
	r.join(2)
	for _, generation := range []int{1, 2, 3} {
		if r.relay.Control.(relay.Holder).Hold(r.Context(), uuid, generation, "id") == nil {
			t.Errorf("writes are held for replica %d", generation)
		}
	}
}

func TestHoldsCannotStallAGuest(t *testing.T) {
	r, holder := holding(t)
	disk := r.open("vda")
	for range 10 {
		if err := holder.Hold(r.Context(), uuid, 1, "id"); err != nil {
			if !strings.Contains(err.Error(), "too often") {
				t.Error(err)
			}
			return
		}
		r.acknowledged(write(disk, 1))
	}
	t.Error("ten holds in a row have reached their limit")
}
