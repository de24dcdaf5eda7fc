//go:build lab

package archive

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
)

func TestTurningEncryptionOnStartsANewChain(t *testing.T) {
	r := newRig(t)
	telltale := noise(64)
	secret := bytes.Repeat(slices.Concat(noise(block/2), telltale, make([]byte, block/2-64)), mib/block)
	r.start(4 * mib)
	r.write(0, secret)
	plain := r.pullEqual("before", mib)
	r.settings.Encrypt = true
	first := r.pullEqual("the first encrypted restore point", mib)
	r.write(2*mib, secret)
	second := r.pullEqual("the second one", mib) // qemu-img reads it with only the passphrase.
	if plain.IsEncrypted() || !first.IsEncrypted() || first.Disks[0].Backing != 0 || second.Disks[0].Backing != first.Number {
		t.Errorf("got %+v, want a new, encrypted chain", r.points())
	}

	r.tidy(store.Rule{})
	files, _ := filepath.Glob(r.guest.Dir + "/*")
	for _, file := range files {
		if reveals(file, telltale) || reveals(file, []byte("<domain")) {
			t.Errorf("%s has plain data after the unencrypted restore point has expired", file)
		}
	}
	exported, err := restore.Export(t.Context(), restore.Request{Guest: r.guest, Point: r.points()[0], Name: "db"}, r.file("export"))
	must(t, err)
	run(t, "qemu-img", "compare", "-f", "qcow2", "-F", "raw", exported.Images[0].File, r.file("vda"))

	must(t, os.Remove(r.store.Passphrase))
	if _, _, err := r.tryPull(); err == nil {
		t.Error("a restore point was taken without the passphrase")
	}
}

func TestOnlyTheContentOfAnEncryptedDiskCanBeSuspicious(t *testing.T) {
	r := newRig(t)
	r.encrypted = true
	r.start(64 * mib)
	overwrite := func(data func() []byte) uint64 {
		for offset := range int64(48) {
			r.write(offset*mib, data())
		}
		r.pull()
		if suspicion := store.SuspicionOf(r.points()); suspicion != nil {
			return suspicion.Bytes
		}
		return 0
	}
	r.pull()
	if got := overwrite(func() []byte { return bytes.Repeat([]byte("text"), mib/4) }); got != 0 {
		t.Errorf("got %d suspicious bytes for text", got)
	}
	if got := overwrite(func() []byte { return noise(mib) }); got != 48*mib {
		t.Errorf("got %d suspicious bytes for 48 MiB of noise", got)
	}
}

// BenchmarkTheSpaceOfEncryption backs up 256 MiB of source code and programs, with and without the setting encrypt.
func BenchmarkTheSpaceOfEncryption(b *testing.B) {
	space := func(encrypt bool) (full, idle float64) {
		r := newRig(b)
		r.settings.Encrypt = encrypt
		run(b, "sh", "-c", `tar -c "$(go env GOROOT)/src" /usr/bin /usr/lib 2>/dev/null | head -c 256M >$0`, r.file("vda"))
		r.start(256 * mib)
		r.pull()
		r.pull()
		inventory, err := r.guest.Inventory()
		must(b, err)
		return float64(inventory.Bytes()[1]), float64(inventory.Bytes()[2])
	}
	for b.Loop() {
		plainFull, plainIdle := space(false)
		full, idle := space(true)
		b.ReportMetric(plainFull/mib, "MiB/full-plain")
		b.ReportMetric(full/mib, "MiB/full-encrypted")
		b.ReportMetric(plainIdle/1024, "KiB/idle-plain")
		b.ReportMetric(idle/1024, "KiB/idle-encrypted")
	}
}
