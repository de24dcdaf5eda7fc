package bootlog

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ftagent/internal/base/opensslenc"
	"ftagent/internal/ft/wire"
)

// The lab's TestAnArchiveWithSecretsAndTestBoots decrypts such a file with openssl.
func TestAnEncryptedScreenshotIsKeptUnderItsOwnName(t *testing.T) {
	plain := []byte("\x89PNG with a login prompt")
	encrypted, err := opensslenc.Encrypt(plain, []byte("passphrase"))
	if err != nil || bytes.Contains(encrypted, []byte("login")) {
		t.Fatalf("got %q, %v: want no plain text", encrypted, err)
	}
	for name, screenshot := range map[string][]byte{"19700101T000000Z.png": plain, "19700101T000000Z.png.enc": encrypted} {
		dir := t.TempDir()
		if _, err := Dir(dir).Add(time.Unix(0, 0), "restore point 1", wire.TestBoot{Result: wire.TestBootRan, Screenshot: screenshot}); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(filepath.Join(dir, name)); !bytes.Equal(got, screenshot) {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, screenshot)
		}
	}
}
