package webui

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
)

func TestAGuestIsOfferedOnlyItsAllowedHosts(t *testing.T) {
	s := &ft.Status{Hosts: []ft.HostStatus{{Host: ft.Host{Name: "a"}}, {Host: ft.Host{Name: "b"}}, {Host: ft.Host{Name: "c"}}}}
	var got []string
	for _, c := range destinations(s, &ft.GuestStatus{Host: "a", AllowedHosts: ft.AllowedHosts{"a", "c"}}) {
		got = append(got, c.Text)
	}
	if want := []string{"the host of its replica", "c"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
