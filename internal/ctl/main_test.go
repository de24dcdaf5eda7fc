package ctl

import (
	"testing"
	"time"
)

// TestMain fixes the time zone, because the expected screens name it.
func TestMain(m *testing.M) {
	time.Local = time.UTC
	m.Run()
}
