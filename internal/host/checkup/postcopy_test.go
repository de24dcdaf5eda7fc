package checkup

import (
	"context"
	"testing"

	"ftagent/internal/config"
	"ftagent/internal/ft"
)

// withQEMU is a hypervisor whose guests run one version of QEMU.
type withQEMU struct {
	Hypervisor
	version uint64
}

func (h withQEMU) Needs(context.Context, string) (ft.GuestNeeds, error) {
	return ft.GuestNeeds{Versions: ft.Versions{QEMU: h.version}}, nil
}

func TestAnUnencryptedPostCopyIsAWarning(t *testing.T) {
	const old, fixed, postCopy = 7002000, 10001000, "migration.post_copy = true\n"
	for _, tt := range []struct {
		name, file string
		pair       *ft.PairMetadata
		qemu       uint64
		copyGiB    int64
		want       int
	}{
		{name: "the defaults", qemu: old},
		{name: "the host's setting", file: postCopy, qemu: old, want: 1},
		{name: "the pair's setting", pair: &ft.PairMetadata{Migration: &ft.MigrationOptions{PostCopy: new(true)}}, qemu: old, want: 1},
		{name: "a mirrored guest", file: postCopy, pair: &ft.PairMetadata{Mechanism: ft.MechanismMirror}, qemu: old},
		{name: "local disks", file: postCopy, qemu: old, copyGiB: 1},
		{name: "a newer QEMU", file: postCopy, qemu: fixed},
		{name: "the operator has chosen", file: postCopy + "migration.tls = false", qemu: old},
	} {
		c, err := config.Parse("ftagent.toml", []byte(tt.file))
		if err != nil {
			t.Fatal(err)
		}
		guests := []ft.Guest{{Name: "db", State: ft.GuestRunning, Pair: tt.pair, CopyGiB: tt.copyGiB}}
		if got := postCopyWarnings(t.Context(), withQEMU{version: tt.qemu}, c, guests); len(got) != tt.want {
			t.Errorf("%s: got %q, want %d warnings", tt.name, got, tt.want)
		}
	}
}
