package ctl

import (
	"context"
	"strings"
	"testing"

	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// busy is a cluster that lists one operation. With joins, that operation is equal to any request.
type busy struct {
	*fake
	running wire.OperationStatus
	joins   bool
}

func (b busy) Operations(context.Context) (wire.OperationList, error) {
	return wire.OperationList{Operations: []wire.OperationStatus{b.running}}, nil
}

func (b busy) Submit(context.Context, wire.Submission) (wire.OperationStatus, error) {
	if b.joins {
		return b.running, nil
	}
	return wire.OperationStatus{}, nil
}

func (b busy) CancelOperation(context.Context, wire.OperationCancel) (wire.OperationStatus, error) {
	return b.running, nil
}

func TestTheDryRunOfACancellationHasALineForEachResult(t *testing.T) {
	c := busy{fake: &fake{}, running: wire.OperationStatus{ID: "t-1", Text: "drain host-d", Done: []string{"the cancellation reopens host-d"}}}
	const want = "operation t-1 (drain host-d) would be cancelled\nthe cancellation reopens host-d\ndry run: nothing was changed\n"
	if got := ftctl(t.Context(), c, "cancel", "t-1", "--dry-run"); got.stdout != want {
		t.Errorf("got %+v, want %q", got, want)
	}
}

func TestADryRunNamesTheRestoreThatItWouldReplace(t *testing.T) {
	db, web := wire.GuestResult{Guest: "db", UUID: olderUUID}, wire.GuestResult{Guest: "web", UUID: newerUUID}
	restored := wire.GuestResult{Guest: "db", UUID: olderUUID, Text: "db is running"}
	for name, tt := range map[string]struct {
		guests []wire.GuestResult
		joins  bool
		want   string
	}{
		"of the same guest":           {guests: []wire.GuestResult{db}, want: "This command replaces operation t-1 (restore)."},
		"of several guests":           {guests: []wire.GuestResult{db, web}, want: "This command takes db over from operation t-1 (restore)."},
		"that has finished the guest": {guests: []wire.GuestResult{restored, web}},
		"of another guest":            {guests: []wire.GuestResult{web}},
		"that is equal":               {guests: []wire.GuestResult{db}, joins: true},
	} {
		c := busy{restoreCluster(acceptAll), wire.OperationStatus{ID: "t-1", Action: operation.ActionRestore, Text: "restore", Results: tt.guests}, tt.joins}
		got := ftctl(t.Context(), c, strings.Fields("restore db --in-place --archive far --dry-run --no-undo --socket /any")...)
		if got.code != 0 || !strings.Contains(got.stdout, tt.want) || strings.Contains(got.stdout, "t-1") != (tt.want != "") {
			t.Errorf("a restore %s: got %+v, want %q", name, got, tt.want)
		}
	}
}
