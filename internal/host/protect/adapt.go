package protect

import (
	"context"
	"errors"

	"ftagent/internal/ft"
	"ftagent/internal/host/gate"
)

// Adapter is the part of the libvirt client that adapts a guest's definition to this host's ports, addresses, sockets, devices
// and CPUs. The operator's original settings are kept in the metadata, and are restored wherever they are possible.
type Adapter interface {
	// Adapted returns the domain XML doc with the changes that it needs to boot here after the guest's current process on this
	// host has exited.
	Adapted(ctx context.Context, uuid, doc string) (ft.Adaptation, error)
	// Adapt changes a guest's definition for its next start. failedStarts is the number of starts that have failed so far; the
	// higher it is, the more settings are dropped. Adapt does not change an active guest.
	Adapt(ctx context.Context, uuid string, use ft.Use, failedStarts int) (ft.Adaptation, error)
	// RestartReason returns why a replica's process must be restarted before it can serve the given use, or an empty string if no
	// restart is needed.
	RestartReason(ctx context.Context, uuid string, use ft.Use) (string, error)
}

// StartSecondary starts the QEMU process of a secondary. shared describes the disks on shared storage that the process gets. If
// the start fails and this host is known to be missing something that the guest needs, StartSecondary returns a refusal that
// names it.
func (h *Secondaries) StartSecondary(ctx context.Context, uuid string, use ft.Use, shared ...string) error {
	defer h.Gate.Consent.BeginOwnStart(uuid)()
	missing, err := h.StartAdapted(ctx, uuid, use, func() error { return h.Hypervisor.StartWaiting(ctx, uuid, shared...) })
	if err != nil && missing != "" {
		return Refuse(ft.RefusedHostDevice, "%s could not start the guest, because %s", h.Host, missing)
	}
	return err
}

// StartAdapted adapts a guest's definition to this host and calls start.
//
// The start can still fail, because a port may be taken at the last moment and some settings cannot be checked in advance. So
// if libvirt refuses, StartAdapted retries once, and then retries with fewer and fewer of the operator's settings. If every
// attempt fails, it restores those settings, and missing describes what this host is known to be missing.
func (h *Secondaries) StartAdapted(ctx context.Context, uuid string, use ft.Use, start func() error) (missing string, err error) {
	for failedStarts := range ft.FailedForAll + 1 {
		adaptation, adaptErr := h.Hypervisor.Adapt(ctx, uuid, use, failedStarts)
		if adaptErr != nil { // The guest may be able to start anyway.
			h.Log.Warn().Err(adaptErr).Str("uuid", uuid).Msg("a definition could not be adapted to this host")
		}
		if failedStarts >= ft.FailedForUnchecked && (!adaptation.Changed || adaptErr != nil) {
			// the definition is the same as in the attempt that has just failed
			continue
		}
		if err = start(); err == nil {
			if len(adaptation.Notes) > 0 && use != ft.UseWait {
				h.Log.Warn().Str("uuid", uuid).Strs("adapted", adaptation.Notes).Msg("some of the guest's settings were changed to fit this host")
			}
			return "", nil
		}
		// only libvirt's own refusal is worth another attempt
		if Unanswered(err) || errors.As(err, new(*ft.Fault)) || errors.As(err, new(*ft.Refusal)) {
			return "", err
		}
		h.Log.Warn().Err(err).Str("uuid", uuid).Msg("an attempt to start the guest failed")
	}
	restored, _ := h.Hypervisor.Adapt(ctx, uuid, use, 0) // If restoring the settings fails, the next start restores them.
	return restored.Lacks, err
}

// Unanswered reports whether err means that libvirt did not answer. The requested operation may or may not have taken effect.
func Unanswered(err error) bool { return gate.Unanswered(err) }
