package disk_test

import (
	"context"
	"testing"
	"testing/synctest"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/disk"
	"ftagent/internal/operation/operationtest"
)

func growWeb() (*operationtest.Leader, operation.Goal) {
	web := operationtest.Protected("web", "host-a", "host-b")
	scope := operation.Scope{Guests: []operation.Guest{web.Ref()}}
	return operationtest.NewLeader(web), &disk.Resize{Scope: scope, To: wire.Growth{Disk: "vda", Bytes: 2 << 30}, FromBytes: 1 << 30}
}

func TestAResizeGrowsItsDiskOnce(t *testing.T) {
	operationtest.Disturb(t, operationtest.Case{
		Setup:     growWeb,
		IsReached: func(l *operationtest.Leader) bool { return l.Guest("web").DiskBytes == 2<<30 },
		Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
			if text := operationtest.ResultFor(result, "web"); text != "disk vda of web has 2 GiB" || l.Count("web has grown") != 1 {
				t.Errorf("the result is %q", text)
			}
		},
	})
}

func TestACancellationMustKnowThatAResizeFinishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, goal := growWeb()
		o := operationtest.Submit(t, l, goal)
		synctest.Wait()
		if err := o.Cancel(wire.OperationCancel{}); ft.CauseOf(err) != ft.CauseChanged || o.Status().Finishing != "the resize of disk vda of web" {
			t.Errorf("the cancellation returns %v for %s", err, operation.JSON(o.Status()))
		}
		if result := o.AwaitEnd(); result.State != wire.OperationDone {
			t.Errorf("the operation is %s", result.State)
		}
	})
}

// busyHost is a host on which other work begins between the dry run of a resize and its request.
type busyHost struct{ disk.Leader }

func (h busyHost) Resize(ctx context.Context, r wire.ResizeRequest) (wire.Resized, error) {
	if api.IsDryRun(ctx) {
		return h.Leader.Resize(ctx, r)
	}
	return wire.Resized{}, &ft.Refusal{Code: ft.RefusedBusy}
}

func TestAResizeThatWasRefusedIsNotCompletedAfterACancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, goal := growWeb()
		err := operation.Local(l.Status, operation.Running, ft.AuditInfo{}, operation.Discard).Complete(t.Context(), func(ctx context.Context, s *operation.State) (operation.Effect, error) {
			e, err := goal.(*disk.Resize).Plan(ctx, busyHost{l}, s)
			if len(e.Steps) > 0 && e.Steps[0].Kind == operation.Closing {
				t.Fatal("the step would be taken after a cancellation")
			}
			return e, err
		})
		if !operation.IsBusy(err) {
			t.Errorf("got %v, want the refusal", err)
		}
	})
}

// brokenHost is a host on which a resize passes its check, and then fails.
type brokenHost struct {
	disk.Leader
	requests int
}

func (h *brokenHost) Resize(ctx context.Context, r wire.ResizeRequest) (wire.Resized, error) {
	if api.IsDryRun(ctx) {
		return h.Leader.Resize(ctx, r)
	}
	h.requests++
	return wire.Resized{}, &ft.Fault{Code: ft.FaultFailed, Text: "lvextend has failed"}
}

func TestAResizeThatHasFailedIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, goal := growWeb()
		host := &brokenHost{Leader: l}
		plan := func(ctx context.Context, s *operation.State) (operation.Effect, error) {
			return goal.(*disk.Resize).Plan(ctx, host, s)
		}
		if err := operation.Local(l.Status, operation.Running, ft.AuditInfo{}, operation.Discard).Complete(t.Context(), plan); err == nil || host.requests != 1 {
			t.Errorf("got %v after %d requests, want an error after one", err, host.requests)
		}
	})
}

// silentHost is a host whose response to the first request is lost.
type silentHost struct {
	disk.Leader
	requests int
}

func (h *silentHost) Resize(ctx context.Context, r wire.ResizeRequest) (wire.Resized, error) {
	resized, err := h.Leader.Resize(ctx, r)
	if api.IsDryRun(ctx) {
		return resized, err
	}
	if h.requests++; h.requests == 1 {
		return wire.Resized{}, &ft.Fault{Code: ft.FaultUnavailable, Text: "no response"}
	}
	return resized, err
}

func TestAResizeWithoutAResponseIsRepeatedEvenIfTheDiskHasGrown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, goal := growWeb()
		host := &silentHost{Leader: l}
		plan := func(ctx context.Context, s *operation.State) (operation.Effect, error) {
			return goal.(*disk.Resize).Plan(ctx, host, s)
		}
		if err := operation.Local(l.Status, operation.Running, ft.AuditInfo{}, operation.Discard).Complete(t.Context(), plan); err != nil || host.requests != 2 {
			t.Errorf("got %v after %d requests, want two", err, host.requests)
		}
	})
}
