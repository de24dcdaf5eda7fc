package ctl

import (
	"context"

	"ftagent/internal/ft/phrase"
)

// A guest whose network ends at its host is degraded until it has an address hook, or its owner states that no client needs its
// address. This file has the question with which "ftctl protect" obtains that statement.

const noClientsName = "no-clients"

// askNoClients asks whether no client needs the addresses of some guests. Only a person can answer, so the result is false with
// --yes, in a dry run and without a terminal. Call it before askToConfirm, whose answer counts as --yes from then on.
func (a *app) askNoClients(ctx context.Context, guests ...string) (bool, error) {
	if a.isDryRun || len(guests) == 0 {
		return false, nil
	}
	return a.Affirm(ctx, "Is it true that no client needs to reach "+phrase.SomeOf(guests)+" over that network?")
}
