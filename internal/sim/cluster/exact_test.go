package cluster

import (
	"testing"

	"ftagent/internal/base/tier"
)

// A seed is useful only if it always gives the same run.
func TestSameSeedSameRun(t *testing.T) {
	tier.Check(t)
	for _, seed := range []uint64{2, 3, 4} {
		a, b, traced := Run(Options{Seed: seed}), Run(Options{Seed: seed}), Run(Options{Seed: seed, Trace: true})
		if a.Digest != b.Digest || a.Digest != traced.Digest || a.Figures.Events != b.Figures.Events {
			t.Errorf("seed %d: digests %x, %x and with a trace %x: want the same", seed, a.Digest, b.Digest, traced.Digest)
		}
	}
	if Run(Options{Seed: 5}).Digest == Run(Options{Seed: 6}).Digest {
		t.Error("two seeds give the same run")
	}
}
