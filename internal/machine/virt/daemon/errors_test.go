package daemon

import "testing"

func TestAGuestThatHasJustStoppedIsNoRawError(t *testing.T) {
	err := &Error{Code: 55, Message: "Requested operation is not valid: domain is not running"}
	if got, want := err.Error(), "the guest is not running"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
