package restore

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// Restoration describes the restore of one guest from an archive. The host first fetches the data (wire.RestorePrepare), and then
// replaces the guest's state with it (wire.RestoreFinish).
type Restoration struct {
	// Request is the request without its ID and action, which each step fills in. For a new guest, the host may be empty too.
	Request wire.RestoreRequest `json:"request,omitzero"`
	// Archived holds the settings that a new guest gets, unless Copy is set.
	Archived wire.ArchivedGuest `json:"archived,omitzero"`
	// Copy means that the new guest is only a copy, and is not protected afterwards.
	Copy bool `json:"copy,omitzero"`
	// Earlier is the progress of the same restore, if an interrupted command has already started it. Otherwise it is zero.
	Earlier ft.RestoreProgress `json:"earlier,omitzero"`
	// Deleted describes the replicas that remain in the cluster of a deleted guest that is restored as a new one. They are
	// removed once all data is fetched. It is nil if nothing remains.
	Deleted *ft.DeletedGuest `json:"deleted,omitzero"`
	// Lost is set if the cluster still knows the guest, but has no usable copy of it.
	Lost *overview.LostGuest `json:"lost,omitzero"`
	// Beside has the memory in MiB that the other new guests of the same command will use on each host.
	Beside map[ft.HostID]int64 `json:"-"`
	// RepeatCommand is the command that continues the restore.
	RepeatCommand string `json:"repeat_command,omitzero"`
	// WasStopped tells a preview that the guest stays off because it was stopped individually.
	WasStopped bool `json:"-"`
	// Points has the guest's restore points for a preview. The goal omits those of Archived, which would be too large for the ledger.
	Points []wire.PointSummary `json:"-"`
}

// Check returns the host for the restore, and the error with which the leader would refuse it right away.
func (one Restoration) Check(ctx context.Context, l Leader, s *operation.State) (host ft.HostID, err error) {
	request := one.Request
	if !one.continuesEarlier() {
		request.ID, request.Do = "dry-run", wire.RestorePrepare
		if request.Host, err = one.chooseHost(ctx, l, s.Status); err == nil {
			_, err = l.Restore(api.DryRun(ctx), request)
		}
	}
	return request.Host, err
}

// continuesEarlier reports whether an interrupted command has already begun this restore.
func (one Restoration) continuesEarlier() bool { return one.Earlier.Stage != "" }

// isJoint reports whether the guest is restored together with others.
func (one Restoration) isJoint() bool { return len(one.Request.Joint.Members) > 0 }

// guestIn returns the guest that is restored, or the zero value if the cluster does not have it.
func (one Restoration) guestIn(s overview.Status) overview.GuestStatus {
	return operation.GuestWithUUID(s, one.Request.UUID)
}

// reportedIn returns the restore of the guest that the request's host reports, or the zero value.
func (one Restoration) reportedIn(s overview.Status) ft.RestoreProgress {
	for _, open := range s.Restores {
		if open.UUID == one.Request.UUID && open.Host == one.Request.Host {
			return open
		}
	}
	return ft.RestoreProgress{}
}

// isReportedAs reports whether a host's record is that of this restore, or of an earlier attempt at it.
func (one Restoration) isReportedAs(open ft.RestoreProgress) bool {
	return open.Stage != "" && open.Source == one.Request.Source && slices.Equal(open.Members, one.Request.Joint.Members)
}

// newRequest returns the request for an action, with a new ID.
func (one Restoration) newRequest(do wire.RestoreAction, by string) wire.RestoreRequest {
	request := one.Request
	request.ID = rand.Text()
	request.Do = do
	request.By = by
	return request
}

// closeRequest returns the request that makes a host forget a restore, and delete any fetched data that was not used.
func closeRequest(open ft.RestoreProgress, by string) wire.RestoreRequest {
	return wire.RestoreRequest{ID: rand.Text(), Do: wire.RestoreClose, Guest: open.Guest, UUID: open.UUID, Host: open.Host, Source: open.Source, By: by}
}

// CloseFinished closes a restore that has succeeded, so that the same command begins a new one afterwards.
func CloseFinished(ctx context.Context, l operation.Archives, r *operation.Run, finished ft.RestoreProgress) {
	if _, err := l.Restore(ctx, closeRequest(finished, r.By)); err != nil {
		r.Warn("%s will keep listing the restore for an hour (%v)", finished.Host, err)
	}
}

// isCommitted reports whether a host may write a guest's disks before another request reaches it. The host of a single guest waits for
// nobody, so the stages completing and committing are the margin for a request on its way.
func isCommitted(open ft.RestoreProgress) bool {
	first := ft.RestoreCompleting
	if open.IsJoint() {
		first = ft.RestoreWriting
	}
	acceptsRequests := open.IsStuck() || open.Waiting
	return open.IsFinishing() && !open.Stage.Before(first) && !acceptsRequests
}

// beingCompleted returns the refusal of a request that conflicts with a committed restore.
func beingCompleted(open ft.RestoreProgress) error {
	why := fmt.Sprintf("%s is being restored from %s, which can no longer be stopped", open.Guest, phrase.RestoreSource(open.Source))
	return &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseInProgress, NotApplied: true, Text: why, Hint: "wait for it to end; ftctl operations shows its progress"}
}

// statusCommand returns the command that shows the guest's status.
func (one Restoration) statusCommand() string { return text.Command("ftctl status", one.Request.Guest) }

// resumeHint tells the operator how to continue or cancel an unfinished restore.
func (one Restoration) resumeHint() string {
	if one.Request.Rehearsal != nil {
		return "repeat " + one.RepeatCommand
	}
	return fmt.Sprintf("run %s to continue the restore, or %s to delete the fetched data", one.RepeatCommand, CancelCommand(one.Request.Guest))
}

// CancelCommand returns the command that makes the cluster forget a guest's unfinished restore.
func CancelCommand(guest string) string { return text.Command("ftctl restore {} --cancel", guest) }

// ArchiveFlag returns the --archive flag for a suggested command, or an empty string if the cluster has only one archive.
func ArchiveFlag(s overview.Status, source ft.RestoreSource) string {
	if len(s.Archives) > 1 {
		return " --archive " + source.Archive
	}
	return ""
}
