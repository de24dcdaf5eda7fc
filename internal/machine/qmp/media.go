package qmp

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/base/text"
)

// LooksUpEveryImage reports whether a command makes QEMU ask the file system about every image, including an unused ISO. QEMU holds
// the lock of the virtual CPUs meanwhile (bdrv_query_image_info in its block/qapi.c). The other queries about block nodes, drives
// and jobs are answered from QEMU's memory.
func LooksUpEveryImage(command string) bool { return command == queryBlock || command == queryNodes }

// StalledMediumError means that the file server of a medium in one of a guest's drives does not answer. A Monitor returns it
// instead of sending a command for which LooksUpEveryImage is true. It counts as a refusal, because the command has had no effect.
type StalledMediumError struct {
	Path string
	Host string // Host is the host that gets no answer. Other hosts may still reach the server.
}

func (e *StalledMediumError) Error() string {
	return fmt.Sprintf("the file server of the medium %s on %s does not answer", text.Verbatim(e.Path), e.Host)
}

// Unwrap makes Refused true for the error.
func (e *StalledMediumError) Unwrap() error { return &Error{Class: "GenericError", Desc: e.Error()} }

// periodicKey is the key of the context value that Periodic sets.
type periodicKey struct{}

// Periodic returns a context for work that only a timer has prompted, and that can be left out without a risk to the guest's data.
// With this context, a Monitor returns an UncachedMediumError instead of sending a query that could reach a file server.
func Periodic(ctx context.Context) context.Context {
	return context.WithValue(ctx, periodicKey{}, true)
}

// IsPeriodic reports whether ctx is derived from a result of Periodic.
func IsPeriodic(ctx context.Context) bool { return ctx.Value(periodicKey{}) != nil }

// UncachedMediumError means that a Periodic query was not sent, because QEMU would have asked the server of the medium in one of the
// guest's drives. It counts as a refusal, because the query has had no effect.
type UncachedMediumError struct{ Drive string }

func (e *UncachedMediumError) Error() string {
	return fmt.Sprintf("the guest could hang with the server of the medium in its drive %s", text.Verbatim(e.Drive))
}

// Unwrap makes Refused true for the error.
func (e *UncachedMediumError) Unwrap() error { return &Error{Class: "GenericError", Desc: e.Error()} }

// IsWithheld reports whether a query was not sent because of a medium, that is, whether err is or wraps a StalledMediumError or an
// UncachedMediumError.
func IsWithheld(err error) bool {
	return errors.As(err, new(*StalledMediumError)) || errors.As(err, new(*UncachedMediumError))
}
