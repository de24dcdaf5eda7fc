package store

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
)

const tpmKeys = "the keys of BitLocker"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// guestWithPlainTPM returns a guest with one restore point, which has a TPM state as version 0.7 stored it.
func guestWithPlainTPM(t *testing.T) Guest {
	s := Store{Dir: t.TempDir(), Passphrase: filepath.Join(t.TempDir(), "passphrase")}
	g, err := s.Guest("0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4e")
	must(t, errors.Join(err, s.Create(), MakeDir(g.Dir), os.WriteFile(s.Passphrase, []byte("saved"), 0o600)))
	must(t, os.WriteFile(g.File(1, PlainTPM), []byte(tpmKeys), 0o600))
	must(t, writeJSON(g.File(1, ".json"), Point{Number: 1, Checked: time.Now(), Sums: map[string]string{PlainTPM: sumOfBytes([]byte(tpmKeys))}}))
	return g
}

func checkedPoint(t *testing.T, g Guest) Point {
	t.Helper()
	must(t, g.Check(t.Context(), time.Now(), time.Hour))
	points, err := g.Points()
	must(t, err)
	return points[0]
}

func wantTPMKeys(t *testing.T, g Guest) {
	t.Helper()
	p := checkedPoint(t, g)
	if state, err := g.TPMState(p); string(state) != tpmKeys || p.Damaged != "" || g.Verify(t.Context(), p) != nil {
		t.Errorf("got %q, %v from %+v; want the TPM state", state, err, p)
	}
}

func wantNoPlainText(t *testing.T, g Guest) {
	t.Helper()
	files, _ := filepath.Glob(g.Dir + "/*")
	for _, file := range files {
		if content, _ := os.ReadFile(file); strings.Contains(string(content), "BitLocker") {
			t.Errorf("%s has the TPM state in plain text", file)
		}
	}
}

func TestOldTPMStatesAreEncrypted(t *testing.T) {
	g := guestWithPlainTPM(t)
	wantTPMKeys(t, g)
	release, err := g.Hold()
	must(t, errors.Join(err, g.EncryptOldTPMStates()))
	if !checkedPoint(t, g).has(PlainTPM) {
		t.Error("the file was replaced during a restore")
	}
	release()
	for range 2 { // The second round has the file that a crash would leave behind.
		must(t, os.WriteFile(g.File(1, PlainTPM), []byte(tpmKeys), 0o600))
		must(t, g.EncryptOldTPMStates())
		must(t, g.recordSums(1, map[string]string{PlainTPM: missingSum}, time.Now())) // This check began before the encryption.
		wantTPMKeys(t, g)
		wantNoPlainText(t, g)
	}
	must(t, g.Expire(expireAll{}))
	if left, _ := filepath.Glob(g.Dir + "/0*"); len(left) > 0 {
		t.Errorf("%q are left after the expiry", left)
	}
}

type expireAll struct{}

func (expireAll) Expired([]Point) []int { return []int{1} }

func TestEncryptionHidesNoDamageOfATPMState(t *testing.T) {
	g := guestWithPlainTPM(t)
	must(t, os.WriteFile(g.File(1, PlainTPM), []byte(tpmKeys+" have rotted"), 0o600))
	must(t, g.EncryptOldTPMStates())
	wantNoPlainText(t, g)
	if checkedPoint(t, g).Damaged == "" {
		t.Error("the restore point counts as intact")
	}
	must(t, os.WriteFile(g.File(1, PlainTPM), []byte(tpmKeys), 0o600)) // It is repaired from an older second copy.
	must(t, g.EncryptOldTPMStates())
	wantTPMKeys(t, g)
	must(t, os.Remove(g.File(1, EncryptedTPM)))
	if checkedPoint(t, g).Damaged == "" {
		t.Error("a missing TPM state is not noticed")
	}
}

// Version 0.7 must find no unknown suffix among the checksums, and drops the keys that it does not know.
func TestATPMStateSurvivesARollback(t *testing.T) {
	g := guestWithPlainTPM(t)
	must(t, writeJSON(g.File(1, ".json"), Point{Number: 1, Sums: map[string]string{PlainTPM: sumOfBytes([]byte(tpmKeys)), Original: sumOfBytes(nil)}}))
	must(t, errors.Join(os.WriteFile(g.File(1, Original), nil, 0o600), g.EncryptOldTPMStates()))
	var released Point
	content, err := os.ReadFile(g.File(1, ".json"))
	must(t, errors.Join(err, json.Unmarshal(content, &released)))
	if released.HasTPM() {
		t.Errorf("version 0.7 reads the checksums %v", released.Sums)
	}
	must(t, writeJSON(g.File(1, ".json"), released))
	wantTPMKeys(t, g)
}

func TestOnlyTheTPMStateNeedsThePassphrase(t *testing.T) {
	g := guestWithPlainTPM(t)
	must(t, os.WriteFile(g.store.Passphrase, nil, 0o600))
	if err := g.EncryptOldTPMStates(); !errors.Is(err, ErrTPMPassphrase) {
		t.Errorf("an empty passphrase: got %v", err)
	}
	must(t, errors.Join(os.WriteFile(g.store.Passphrase, []byte("saved"), 0o600), g.EncryptOldTPMStates()))
	for _, lose := range []func(string) error{func(file string) error { return os.WriteFile(file, []byte("other"), 0o600) }, os.Remove} {
		must(t, lose(g.store.Passphrase))
		p := checkedPoint(t, g)
		must(t, errors.Join(g.CheckPassphrase(t.Context(), p), g.Verify(t.Context(), p)))
		locked, _ := g.store.Locked(t.Context())
		if _, err := g.TPMState(p); !errors.Is(err, ErrTPMPassphrase) || len(locked) != 1 {
			t.Errorf("got %v and %d locked guests", err, len(locked))
		}
	}
}

// The command is the one in the manual.
func TestOpenSSLDecryptsATPMState(t *testing.T) {
	tier.Check(t)
	g := guestWithPlainTPM(t)
	manual, err := os.ReadFile("../../../docs/archive.md")
	must(t, errors.Join(err, g.EncryptOldTPMStates()))
	command := regexp.MustCompile(`openssl enc .*\.tpm\.enc.*`).FindString(string(manual))
	command = strings.Replace(command, "/etc/ftagent-archive/passphrase", g.store.Passphrase, 1)
	shell := exec.CommandContext(t.Context(), "sh", "-ec", "point=00000001; "+command+"; cat tpm2-00.permall")
	shell.Dir = g.Dir
	if got, err := shell.CombinedOutput(); string(got) != tpmKeys {
		t.Errorf("%s: got %q, %v", command, got, err)
	}
}
