package opensslenc

import (
	"bytes"
	"errors"
	"testing"
)

// TestOpenSSLDecryptsATPMState in package store checks the format with the real openssl.
func TestOnlyTheRightPassphraseDecryptsAnUnchangedFile(t *testing.T) {
	content := []byte("the keys of a guest")
	file, err := Encrypt(content, []byte("right"))
	if err != nil || !IsEncrypted(file) || bytes.Contains(file, []byte("keys")) {
		t.Fatalf("got %q, %v; want no plain text", file, err)
	}
	if got, err := Decrypt(file, []byte("right\n")); !bytes.Equal(got, content) {
		t.Errorf("got %q, %v; want %q", got, err, content)
	}
	if _, err := Decrypt(file, []byte("wrong")); !errors.Is(err, ErrMismatch) {
		t.Errorf("another passphrase: got %v", err)
	}
	file[len(file)-1] ^= 1
	for _, changed := range [][]byte{file, file[:len(file)-1], file[:10], nil} {
		if _, err := Decrypt(changed, []byte("right")); !errors.Is(err, ErrMismatch) {
			t.Errorf("%q: got %v", changed, err)
		}
	}
}
