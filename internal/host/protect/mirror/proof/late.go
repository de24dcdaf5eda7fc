package proof

import (
	"cmp"
	"context"
	"math"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// CompareLate is the mirror.Comparer. The guest is not protected until it ends, so it waits for no verification, and has the bandwidth
// of a resync. It is not reported as a verification, because differences are expected.
func (v *Verifier) CompareLate(ctx context.Context, r wire.SecondaryRef, tell func(ft.Verification)) error {
	err := v.verify(ctx, r, cmp.Or(v.o.Engine.Settings.Bandwidth, math.MaxInt64), tell)
	v.swept(context.WithoutCancel(ctx), r.UUID) // otherwise the next resync, verification or switchover ends its jobs
	return err
}
