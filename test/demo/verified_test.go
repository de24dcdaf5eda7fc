//go:build !race

package main

import (
	"testing"

	"ftagent/internal/ft/overview"
)

func TestAVerificationOutlastsARestartAndASwitchover(t *testing.T) {
	t.Parallel()
	const verified = `last verified +.*: equal\n`
	o := newOwner(t)
	o.await("a leader", settled)
	o.types("protect web-b --to host-d --yes")
	o.protectedOn("host-b")
	o.types("verify web-b --yes", "stop web-b --yes")
	o.awaitGuest("web-b", "web-b to be off", func(g *overview.GuestStatus) bool { return g.State == overview.ServiceOff })
	o.types("start web-b --yes")
	o.protectedOn("host-b")
	o.wants("status web-b", verified)
	o.types("switch web-b --yes")
	o.protectedOn("host-d")
	o.wants("status web-b", verified)
}
