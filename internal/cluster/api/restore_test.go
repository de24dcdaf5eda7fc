package api_test

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func (b *backend) ArchivedNames(_ context.Context, archive string) (map[string]string, error) {
	return map[string]string{}, b.got("archived names", "", archive)
}

func (b *backend) ArchivedGuest(_ context.Context, _, uuid string) (wire.ArchivedGuest, error) {
	return wire.ArchivedGuest{}, b.got("archived guest", "", uuid)
}

func (b *backend) RequestPoint(_ context.Context, r wire.PointRequest) (wire.PointProgress, error) {
	return wire.PointProgress{}, b.got("request point", "", r)
}

func (b *backend) Restore(_ context.Context, r wire.RestoreRequest) (wire.OperationResponse, error) {
	return wire.OperationResponse{}, b.got("restore", "", r)
}

func (b *backend) PreviewRestore(_ context.Context, r wire.RestoreRequest) (wire.RestorePreview, error) {
	return wire.RestorePreview{}, b.got("preview restore", "", r)
}

func (b *backend) RestoreGuest(_ context.Context, peer ft.HostID, o wire.RestoreOrder) error {
	return b.got("restore guest", peer, o)
}

func (b *backend) FreezeGuest(_ context.Context, peer ft.HostID, r wire.FreezeRequest) error {
	return b.got("freeze guest", peer, r)
}

func (b *backend) AssistCapture(_ context.Context, peer ft.HostID, r wire.CaptureRequest) (wire.CaptureAnswer, error) {
	return wire.CaptureAnswer{}, b.got("assist capture", peer, r)
}

func (b *backend) PendingChange(_ context.Context, peer ft.HostID, r wire.PendingChangeRequest) (wire.PendingChange, error) {
	return wire.PendingChange{}, b.got("pending change", peer, r)
}
