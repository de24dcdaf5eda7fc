package hostinfo

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"
	"time"
)

func TestIsStopping(t *testing.T) {
	for _, tt := range []struct {
		script        string
		want, wantErr bool
	}{
		{script: "echo stopping; exit 1", want: true},
		{script: "echo running"},
		{script: "echo degraded; exit 1"},
		{script: "echo unknown; exit 1", wantErr: true},
		{script: "echo offline; exit 1", wantErr: true},
		{script: "echo 'Failed to connect to bus' >&2; exit 1", wantErr: true},
	} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		script := "#!/bin/sh\n[ \"$*\" = is-system-running ] || exit 2\n" + tt.script
		if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
		if got, err := (Systemd{}).IsStopping(t.Context()); got != tt.want || (err != nil) != tt.wantErr {
			t.Errorf("%s: got %v, %v", tt.script, got, err)
		}
	}
}

func TestGuestsToShutDown(t *testing.T) {
	const script = "localstatedir=\"/var\"\nON_SHUTDOWN=shutdown\n. /etc/default/libvirt-guests\n"
	began := time.Date(2026, 3, 1, 12, 0, 0, 5e8, time.UTC)
	for _, tt := range []struct {
		name, settings string
		listedAfter    time.Duration
		want           bool
	}{
		{name: "the defaults", listedAfter: time.Minute, want: true},
		{name: "a file system with coarse times", listedAfter: -time.Second / 2, want: true},
		{name: "the list of an earlier stop", listedAfter: -time.Minute},
		{name: "other settings", settings: "ON_SHUTDOWN='shutdown' # or ON_SHUTDOWN=suspend\nSHUTDOWN_TIMEOUT=$((5 * 60))\n", want: true},
		{name: "saved", settings: "ON_SHUTDOWN=suspend\n"},
		{name: "saved, in one line", settings: "ON_BOOT=start; ON_SHUTDOWN=suspend\n"},
		{name: "a condition", settings: "ON_SHUTDOWN=suspend\nif [ -e /ups ]; then\n  ON_SHUTDOWN=shutdown\nfi\n"},
		{name: "a short condition", settings: "ON_SHUTDOWN=suspend\n[ -e /ups ] && ON_SHUTDOWN=shutdown\n"},
		{name: "another file", settings: ". /etc/site.conf\n"},
		{name: "another file, overridden", settings: ". /etc/site.conf\nexport ON_BOOT=ignore ON_SHUTDOWN=shutdown\n", want: true},
	} {
		root := fstest.MapFS{
			"usr/lib/libvirt/libvirt-guests.sh": {Data: []byte(script)},
			"etc/default/libvirt-guests":        {Data: []byte(tt.settings)},
			"var/lib/libvirt/libvirt-guests":    {Data: []byte("default uuid-1 uuid-2\nlxc:/// uuid-3\n"), ModTime: began.Add(tt.listedAfter)},
		}
		var want []string
		if tt.want {
			want = []string{"uuid-1", "uuid-2", "uuid-3"}
		}
		if got := (Systemd{Root: root}).GuestsToShutDown(began); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, want)
		}
	}
}
