//go:build lab

package mirror

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/machine/luks"
	"ftagent/internal/machine/qmp"
)

// QEMU opens our LUKS header with its passphrase alone. A QEMU with such an image serves nothing without TLS.
func TestAnEncryptedImageIsNotExportedWithoutTLS(t *testing.T) {
	t.Parallel()
	p := loaded(t)
	p.startReplica(p.create("b.qcow2", diskBytes), waiting...)
	q, file := protect.On(p.away), filepath.Join(p.folder, "luks")
	head, passphrase, err := luks.New()
	p.must(err)
	p.must(os.WriteFile(file, head, 0o600))
	p.must(os.Truncate(file, 2*luks.PayloadOffset))
	for id, value := range map[string]string{"wrong": passphrase + "x", "right": passphrase} {
		p.must(q.ObjectAdd(t.Context(), qmp.Secret{ID: id, Passphrase: value}))
		if err := q.BlockdevAdd(t.Context(), qmp.Scratch{Name: id, File: file, Secret: id}); (err == nil) != (id == "right") {
			t.Fatalf("with the %s passphrase: %v", id, err)
		}
	}
	p.must(qmp.IgnoreRefusal(q.NBDServerStop(t.Context())))
	err = mirror.NewSecondary(p.away).Offer(t.Context(), mirror.Offering{Address: p.away.Address, Port: p.away.Port}, p.disks)
	if err == nil || !strings.Contains(err.Error(), "without TLS") {
		t.Errorf("%v, want a refusal", err)
	}
}
