package ctl

import (
	"context"
	"strings"
	"testing"

	"ftagent/internal/base/text"
	"ftagent/internal/ft/wire"
)

// reconnected is an agent whose guest's replica is online again, and has declared itself outdated.
type reconnected struct{ *fake }

func (f reconnected) Standalone(ctx context.Context, r wire.StandaloneRequest) (wire.StandaloneView, error) {
	return f.StandaloneView(ctx, r.Guest)
}

func TestStandaloneWithoutRisk(t *testing.T) {
	is := ftctl(t.Context(), reconnected{&fake{Waiting: map[string]bool{"web\x1b[2J": true}}}, "standalone", "web\x1b[2J", "--yes")
	if want := `web\x1b[2J continues, unprotected; its replica is outdated`; !strings.Contains(is.stdout, want) || text.Visible(is.stdout) != is.stdout {
		t.Errorf("got %q, want %q as text", is.stdout, want)
	}
}
