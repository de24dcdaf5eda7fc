package mirror

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/relay"
)

// EndHold ends a hold of a guest's writes, and returns its length. It fails unless the hold has covered all writes of the guest
// until now. The relay cannot know that alone, because a failed mirror job lets writes bypass it, and a switchover continues the
// guest on another host.
func (d *Driver) EndHold(ctx context.Context, holder relay.Holder, uuid, id string) (time.Duration, error) {
	length, err := holder.EndHold(ctx, uuid, id)
	if err != nil {
		return 0, err
	}
	ctx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
	defer cancel()
	return length, d.Replicas.WithMonitor(ctx, uuid, func(m protect.Monitor) error {
		state, err := protect.QueryState(ctx, m)
		if err != nil {
			return err
		}
		if state.SendsMemory() {
			return errors.New("it was being moved or saved")
		}
		return datapath.CheckPath(ctx, protect.On(m))
	})
}
