package pki

import (
	"testing"

	"ftagent/test/golden"
)

// The exchange with a new host, and the trust that hosts pass on, have the form that they were released with.
func TestPinned(t *testing.T) {
	f := golden.Open(t)
	f.Text("join protocol", joinProtocol)
	f.JSON("join request", new(Request))
	f.Answer("join answer", new(Welcome))
	f.JSON("trust", new(Trust))
}
