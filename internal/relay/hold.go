package relay

import (
	"context"
	"errors"
	"time"
)

// HoldMax is how long a hold lasts unless it is released earlier. It leaves a busy host a margin below the one second that users
// are promised.
const HoldMax = 900 * time.Millisecond

// Holder briefly holds back the acknowledgements of a guest's writes, so that the replicas of several guests can be captured at
// one instant. The writes still reach the replicas. A hold is not stored, so it ends with the relay's process.
type Holder interface {
	// Hold starts a hold with the given ID. It fails unless the replica has every acknowledged write, and has answered a
	// heartbeat during the call.
	Hold(ctx context.Context, uuid string, generation int, id string) error
	// EndHold ends the hold with the given ID, and returns how long it has lasted. It fails if the hold has ended before.
	EndHold(ctx context.Context, uuid, id string) (time.Duration, error)
}

// Hold implements Holder.
func (c *Client) Hold(ctx context.Context, uuid string, generation int, id string) error {
	_, err := c.send(ctx, call{Method: "hold", UUID: uuid, Generation: generation, Hold: id})
	return err
}

// EndHold implements Holder.
func (c *Client) EndHold(ctx context.Context, uuid, id string) (time.Duration, error) {
	a, err := c.send(ctx, call{Method: "end_hold", UUID: uuid, Hold: id})
	return a.Held, err
}

// executeHold executes a call to one of the Holder methods.
func (q call) executeHold(ctx context.Context, c Control) (time.Duration, error) {
	holder, ok := c.(Holder)
	switch {
	case !ok:
		return 0, errors.New("this relay cannot hold writes")
	case q.Method == "hold":
		return 0, holder.Hold(ctx, q.UUID, q.Generation, q.Hold)
	}
	return holder.EndHold(ctx, q.UUID, q.Hold)
}
