package config

import (
	"strings"
	"testing"
)

func TestMigrationsAreEncryptedLikeMirroring(t *testing.T) {
	const rdma = "libvirt.migrate_uri = 'rdma://10.0.1.11'\n"
	for _, tt := range []struct {
		file              string
		want, wantWarning bool
	}{
		{file: "", want: true},
		{file: "migration.post_copy = true", want: true},
		{file: "migration.tls = false"},
		{file: "protect.tls = false"},
		{file: "protect.tls = false\nmigration.tls = true", want: true},
		{file: rdma, wantWarning: true},
		{file: rdma + "migration.tls = false"},
	} {
		c, err := Parse("ftagent.toml", []byte(tt.file))
		if err != nil {
			t.Fatalf("%q: %v", tt.file, err)
		}
		warns := strings.Contains(strings.Join(c.Warnings(), "\n"), "cannot encrypt live migrations")
		if got := c.EncryptsMigrations(); got != tt.want || warns != tt.wantWarning {
			t.Errorf("%q: got encrypted %v and a warning %v, want %v and %v", tt.file, got, warns, tt.want, tt.wantWarning)
		}
	}
}
