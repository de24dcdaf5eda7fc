package loop

import (
	"context"

	"ftagent/internal/base/clock"
	"ftagent/internal/leader"
)

// verify starts a scheduled verification. The host's report shows its progress.
func (c *Core) verify(ctx context.Context, a leader.VerifyAction) {
	ctx, cancel := clock.WithTimeout(ctx, leader.OrderTimeout)
	defer cancel()
	if _, err := c.o.Verify(ctx, a.At, a.Order); err != nil {
		c.log.Warn().Err(err).Str("pair", a.Order.Pair).Str("host", string(a.At)).Msg("verification not accepted")
	}
}
