package checkup

import (
	"testing"

	"ftagent/internal/config"
	"ftagent/internal/ft"
)

func TestAPostCopyWithoutEffectIsAWarning(t *testing.T) {
	const postCopy = "migration.post_copy = true\n"
	for _, tt := range []struct {
		name, file string
		pair       *ft.PairMetadata
		copyGiB    int64
		want       int
	}{
		{name: "the defaults"},
		{name: "the host's setting", file: postCopy, want: 1},
		{name: "the pair's setting", pair: &ft.PairMetadata{Migration: &ft.MigrationOptions{PostCopy: new(true)}}, want: 1},
		{name: "a mirrored guest", file: postCopy, pair: &ft.PairMetadata{Mechanism: ft.MechanismMirror}},
		{name: "local disks", file: postCopy, copyGiB: 1},
		{name: "the operator has chosen", file: postCopy + "migration.tls = false"},
	} {
		c, err := config.Parse("ftagent.toml", []byte(tt.file))
		if err != nil {
			t.Fatal(err)
		}
		guests := []ft.Guest{{Name: "db", State: ft.GuestRunning, Pair: tt.pair, CopyGiB: tt.copyGiB}}
		if got := postCopyWarnings(c, guests); len(got) != tt.want {
			t.Errorf("%s: got %q, want %d warnings", tt.name, got, tt.want)
		}
	}
}
