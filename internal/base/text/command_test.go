package text

import "testing"

func TestAnOperandThatLooksLikeAFlagFollowsTwoDashes(t *testing.T) {
	tests := []struct{ got, want string }{
		{Command("ftctl status", "web"), "ftctl status web"},
		{Command("ftctl status", "-x"), "ftctl status -- -x"},
		{Command("ftctl stop {} --force", "my vm"), "ftctl stop 'my vm' --force"},
		{Command("ftctl stop {} --force", "-x"), "ftctl stop --force -- -x"},
		{Command("ftctl switch {} --to host-b", "web", "-x"), "ftctl switch --to host-b -- web -x"},
		{Command("ftctl restore {} --as 'a {}'", "{}"), "ftctl restore '{}' --as 'a {}'"},
	}
	for _, tt := range tests {
		if tt.got != tt.want {
			t.Errorf("got %q, want %q", tt.got, tt.want)
		}
	}
}
