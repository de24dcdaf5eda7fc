package mirror_test

import (
	"context"
	"testing"

	"ftagent/internal/sim/protecttest"
)

func TestAFailoverNeverShowsARedefinedGuestWithoutMetadata(t *testing.T) {
	onReplicated(t, protecttest.MirrorShapes["one disk"], nil, func(r replicated) {
		r.p.Dom().Config.Pair = nil
		r.update()
		r.x.Answers = func(context.Context) error {
			if r.x.Metadata() == nil {
				r.t.Error("it has none, so the leader would end the failover")
			}
			return nil
		}
		if err := r.failOver(); err != nil {
			r.t.Error(err)
		}
	})
}
