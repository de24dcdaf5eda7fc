package virt

import (
	"strings"
	"testing"

	. "ftagent/internal/machine/virt/virttest"

	"github.com/rs/zerolog"
)

// start connects to the fake until the test ends.
func start(t *testing.T, d *FakeDaemon, sharedPaths ...string) *Client {
	t.Helper()
	c, err := New(Options{Socket: "/run/x", Dial: d.Dial, SharedPaths: sharedPaths, Log: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	d.Serve(t, c.Run)
	return c
}

func TestNewReportsEveryMistake(t *testing.T) {
	_, err := New(Options{CallTimeout: -1, SharedPaths: []string{"srv", "/ok"}})
	if err == nil || !strings.Contains(err.Error(), "call timeout") || !strings.Contains(err.Error(), `"srv"`) || strings.Contains(err.Error(), "/ok") {
		t.Errorf("New: %v", err)
	}
}
