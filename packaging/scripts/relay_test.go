package scripts

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// host is a machine with systemd, on which the relay runs as process 7.
type host struct {
	guests     string // what ftagent relay guests does
	downgraded bool   // the installed ftagent has no relay
	noSocket   bool   // the relay cannot be restarted
}

// run runs a script there, and returns what it said, its calls of systemctl that change something, and whether it succeeded.
func (h host) run(t *testing.T, script, arg string) (said string, calls []string, ok bool) {
	t.Helper()
	root := t.TempDir()
	for _, dir := range []string{"run/systemd/system", "run/ftagent-relay", "proc/7"} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	installed := `case "$*" in --help) echo '  relay   Run it' ;; 'relay guests') ` + h.guests + ` ;; *) exit 2 ;; esac`
	program(t, filepath.Join(root, "proc/7/exe"), installed)
	if h.downgraded {
		installed = `[ "$1" = --help ] && echo '  run   Run it'`
	}
	systemctl := `case $1 in show) echo 7 ;; daemon-reload | try-reload-or-restart) ;; *) echo "$*" >>"$DPKG_ROOT/calls" ;; esac`
	if h.noSocket {
		systemctl += `; [ "$*" != 'try-restart ftagent-relay.service' ]`
	}
	said, err := try(t, root, script, arg, map[string]string{"ftagent": installed, "systemctl": systemctl})
	b, _ := os.ReadFile(filepath.Join(root, "calls")) // none: it was not called
	return said, strings.FieldsFunc(string(b), func(r rune) bool { return r == '\n' }), err == nil
}

// The relay is restarted by an upgrade, and stopped only if no guest uses it.
func TestTheRelayOutlivesItsGuests(t *testing.T) {
	const stop = "stop ftagent-shutdown.service ftagent-relay.socket ftagent-relay.service"
	idle, used, broken := host{guests: ":"}, host{guests: "echo web"}, host{guests: "echo unreadable >&2; exit 1"}
	tests := []struct {
		name, script string
		args         []string // of dpkg and of rpm
		host         host
		refused      bool
		says         []string
		calls        []string
	}{
		{name: "removal", script: "preremove.sh", args: []string{"remove", "0"}, host: idle, calls: []string{"disable --now ftagent.service", stop}},
		{name: "removal with a guest", script: "preremove.sh", args: []string{"remove", "0"}, host: used, refused: true, says: []string{"\n  web\n", "ftctl unprotect"}},
		{name: "removal, and nobody knows", script: "preremove.sh", args: []string{"remove", "0"}, host: broken, refused: true, says: []string{"unreadable"}},
		{name: "after a refusal", script: "postinstall.sh", args: []string{"abort-remove"}, host: used},
		{name: "before an upgrade", script: "preremove.sh", args: []string{"upgrade", "1"}, host: used},
		{name: "in an upgrade", script: "postremove.sh", args: []string{"upgrade", "1"}, host: idle},
		{name: "after an upgrade", script: "postinstall.sh", args: []string{"configure", "2"}, host: used, calls: []string{"try-restart ftagent-relay.service", "try-restart ftagent.service"}},
		{
			name: "after a downgrade and an upgrade", script: "postinstall.sh", args: []string{"configure", "2"}, host: host{guests: used.guests, noSocket: true},
			calls: []string{"try-restart ftagent-relay.service", "stop ftagent-relay.service ftagent-relay.socket", "start ftagent-relay.service", "try-restart ftagent.service"},
		},
		{name: "downgrade", script: "postremove.sh", args: []string{"upgrade", "1"}, host: host{guests: idle.guests, downgraded: true}, calls: []string{stop}},
		{name: "downgrade with a guest", script: "postremove.sh", args: []string{"upgrade", "1"}, host: host{guests: used.guests, downgraded: true}, says: []string{"WARNING", "\n  web\n", "ftctl unprotect"}},
		{name: "downgrade, and nobody knows", script: "postremove.sh", args: []string{"upgrade", "1"}, host: host{guests: broken.guests, downgraded: true}, says: []string{"WARNING"}},
	}
	for _, tt := range tests {
		for _, arg := range tt.args {
			t.Run(tt.name+", "+arg, func(t *testing.T) {
				said, calls, ok := tt.host.run(t, tt.script, arg)
				if ok == tt.refused || !slices.Equal(calls, tt.calls) {
					t.Errorf("succeeded: %v, systemctl %q; want %v, %q", ok, calls, !tt.refused, tt.calls)
				}
				if len(tt.says) == 0 && said != "" || slices.ContainsFunc(tt.says, func(s string) bool { return !strings.Contains(said, s) }) {
					t.Errorf("it says %q, want %q", said, tt.says)
				}
			})
		}
	}
}
