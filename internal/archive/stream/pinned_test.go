package stream

import (
	"fmt"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/test/golden"
)

// Archives and hosts are upgraded separately, so their messages keep the released form. Both ends ignore unknown keys.
func TestPinned(t *testing.T) {
	f := golden.Open(t)
	for name, message := range map[string]any{
		"request": new(Request), "catalog": new(wire.Catalog), "offer": new(Offer), "end": new(End),
		"errand": new(HostRequest), "description": new(Description), "selection": new(Selection),
		"archived guest": new(wire.ArchivedGuest), "twin": new(ft.RecoveryInstance), "progress": new(wire.PointProgress),
	} {
		f.Answer(name, message)
	}
	f.Text("frames", string([]kind{kindMessage, kindError, kindBlockRequest, kindBlocks, kindAlive}))
	f.Text("tasks", fmt.Sprint([]Task{
		ListGuests, ListPoints, ListRecoveryInstances, TakePoint, Restored, Describe, Verify, StopRecoveryInstance, RecoveryInstanceReturned, SendAll, SendDiffering, SendChanged,
	}))
}
