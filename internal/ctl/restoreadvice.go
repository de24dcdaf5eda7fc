package ctl

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// This file has what the commands that start guests say about restores.

// withRestoreAdvice improves the error of a refused start or failover. If the guest has no usable copy, it returns an error
// with the restore command that the status recommends. Otherwise, it returns refusal unchanged.
func withRestoreAdvice(ctx context.Context, cl Cluster, pair string, refusal error) error {
	if !ft.HasCode(refusal, ft.FaultRefused) {
		return refusal
	}
	s, _ := cl.Status(ctx) // Without a status, the refusal keeps its own hint.
	g := operation.GuestOf(s, pair)
	if g.Recovery != overview.RecoveryRestore {
		return refusal
	}
	return exit.New(exit.Refused, g.Name+" cannot be started, because "+g.Detail, wire.LosslessFirst(g.LosslessAdvice, "run "+g.Help.Line)).WithReasons(g.ReasonCodes...)
}
