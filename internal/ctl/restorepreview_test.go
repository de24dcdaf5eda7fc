package ctl

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

func TestARollbackListsItsDifferencesBeforeItAsks(t *testing.T) {
	const difference = "its firmware changes from UEFI back to BIOS"
	guest := overview.GuestStatus{Name: "db", UUID: olderUUID, Host: "host-a", State: overview.ServiceRunning}
	archived := wire.ArchivedGuest{Name: "db", UUID: olderUUID, Points: []wire.PointSummary{{Number: 1, Taken: time.Now().Add(-time.Minute)}}}
	for name, tt := range map[string]struct {
		flags string
		err   error
		code  int
		says  string
	}{
		"a dry run":         {flags: "--dry-run", says: "db: " + difference},
		"a dry run as JSON": {flags: "--dry-run -o json", says: `"` + difference + `"`},
		"the question":      {code: exit.Usage, says: "db: " + difference}, // without a terminal, the question ends the command
		"a refusal":         {flags: "--yes", err: &ft.Fault{Code: ft.FaultRefused, Text: "no space"}, code: exit.Refused, says: "no space"},
		"no answer":         {flags: "--dry-run", err: &ft.Fault{Code: ft.FaultUnavailable, Text: "no answer"}, says: "could not be compared"},
	} {
		f := &fake{
			Reported:     overview.Status{Archives: []ft.Archive{{Name: "far"}}, Guests: []overview.GuestStatus{guest}, GuestCount: &overview.GuestCount{Guests: 1}},
			Archived:     onFar(agenttest.ArchivedGuests{olderUUID: archived}),
			PreviewNotes: []string{difference}, PreviewErr: tt.err,
		}
		got := ftctl(t.Context(), f, strings.Fields("restore db --in-place --archive far --no-undo --socket /any "+tt.flags)...)
		if got.code != tt.code || !strings.Contains(got.stdout+got.stderr, tt.says) {
			t.Errorf("%s: got %+v, want exit %d and %q", name, got, tt.code, tt.says)
		}
	}
}

// The guest is not protected, so its state cannot be saved.
func TestARollbackWithoutAnUndoAsksBeforeItBegins(t *testing.T) {
	for typed, want := range map[string][]bool{"y\ny\n": {true}, "y\nn\n": nil} {
		ours, theirs := openTerminal(t)
		if _, err := ours.WriteString(typed); err != nil {
			t.Fatal(err)
		}
		var acceptsLoss []bool // for each request that reaches the host
		f := restoreCluster(func(_ *fake, r wire.RestoreRequest) error {
			if r.ID == "dry-run" {
				return nil
			}
			acceptsLoss = append(acceptsLoss, r.NoUndo)
			return &ft.Fault{Code: ft.FaultRefused, Text: "the host refuses"}
		})
		var out output
		runWithLeader(t.Context(), Options{
			Args: strings.Fields("restore db --in-place --archive far"), Stdin: theirs, Stdout: &out, Stderr: &out, ConfigFile: "/nonexistent/ftagent.toml",
			Connect: func(Target) (Cluster, error) { return f, nil },
		})
		if !strings.Contains(out.String(), "Continue, and lose this data?") || !slices.Equal(acceptsLoss, want) {
			t.Errorf("answers %q: the requests accept the loss: %v, want %v\n%s", typed, acceptsLoss, want, out.String())
		}
		ours.Close()
		theirs.Close()
	}
}

func TestOneCommandCancelsAllUnfinishedRestores(t *testing.T) {
	var closed []string
	f := restoreCluster(func(_ *fake, r wire.RestoreRequest) error {
		closed = append(closed, string(r.Do)+" "+r.Guest)
		return nil
	})
	f.Reported.Restores = []ft.RestoreProgress{restoreFrom(8, "first", ft.RestoreReady), {Guest: "web", UUID: "u-web", Host: "host-b"}}
	got := ftctl(t.Context(), f, strings.Fields("restore --all --cancel --socket /any")...)
	if got.code != 0 || !strings.Contains(got.stdout, "The restore of web on host-b was cancelled.") || !slices.Equal(closed, []string{"close db", "close web"}) {
		t.Errorf("got %+v and the requests %q, want both restores closed", got, closed)
	}
}

func TestARollbackWithoutAnUndoIsRefusedBeforeAnythingIsFetched(t *testing.T) {
	f := restoreCluster(func(_ *fake, r wire.RestoreRequest) error {
		if r.ID != "dry-run" {
			t.Errorf("the host has got the request %+v", r)
		}
		return nil
	})
	for _, flag := range []string{"--dry-run", "--yes"} {
		wantRestore(t, f, "db "+flag, exit.Refused, "would be lost: the guest is not protected", "--no-undo accepts the loss")
	}
	wantRestore(t, f, "db --dry-run --no-undo", exit.Done, "would be lost: the guest is not protected")
}
