package webui

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

func TestAGuestIsOfferedOnlyItsAllowedHosts(t *testing.T) {
	s := &overview.Status{Hosts: []overview.HostStatus{{Host: ft.Host{Name: "a"}}, {Host: ft.Host{Name: "b"}}, {Host: ft.Host{Name: "c"}}}}
	var got []string
	for _, c := range destinations(s, &overview.GuestStatus{Host: "a", AllowedHosts: ft.AllowedHosts{"a", "c"}}) {
		got = append(got, c.Text)
	}
	if want := []string{"the host of its replica", "c"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
