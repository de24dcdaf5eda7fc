package address

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

// testHost has a Client that is connected to real Helpers, which run shell scripts.
type testHost struct {
	Client
	t       *testing.T
	work    string // the directory in which the scripts run
	timeout time.Duration
}

func newTestHost(t *testing.T) *testHost {
	h := &testHost{t: t, work: t.TempDir(), timeout: Timeout}
	h.Directory = Directory(t.TempDir())
	must(t, os.Chmod(string(h.Directory), 0o755))
	locks := t.TempDir()
	var helpers sync.WaitGroup
	t.Cleanup(helpers.Wait)
	h.Connect = func(context.Context) (net.Conn, error) {
		agent, helper := net.Pipe()
		helpers.Go(func() {
			defer helper.Close()
			Helper{Hooks: h.Directory, Locks: locks, Timeout: h.timeout, Log: io.Discard}.Serve(t.Context(), helper, helper)
		})
		return agent, nil
	}
	return h
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (h *testHost) install(name, script string) string {
	path := filepath.Join(string(h.Directory), name)
	must(h.t, os.WriteFile(path, []byte("#!/bin/sh\ncd "+h.work+"\n"+script+"\n"), 0o755))
	return path
}

// log returns what the scripts have written to the file log.
func (h *testHost) log() string {
	text, _ := os.ReadFile(filepath.Join(h.work, "log"))
	return string(text)
}

func (h *testHost) awaitLog(want string) {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Minute)
	defer cancel()
	if !pollUntil(ctx, func() bool { return h.log() == want }) {
		h.t.Fatalf("got the log %q, want %q", h.log(), want)
	}
}

// start makes a call in the background.
func (h *testHost) start(ctx context.Context, c Call) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- h.Run(ctx, c) }()
	return ended
}

var (
	upCall = Call{
		Action: ft.AddressUp, Reason: ReasonFailover, Guest: "web", UUID: "0b3c7a52-6d1e-4f7a-9c55-2a8e1d4b6f90",
		MACs: []string{"52:54:00:00:00:01", "52:54:00:00:00:0a"}, Host: "host-b", OtherHost: "host-a", Generation: 7,
	}
	checkCall = Call{Action: ft.AddressCheck, Reason: ReasonPeriodic, Guest: "web", UUID: upCall.UUID, Host: "host-b"}
)

func TestHookGetsOneArgumentAndAFixedEnvironment(t *testing.T) {
	t.Setenv("SECRET", "of the helper")
	h := newTestHost(t)
	h.install("default", `{ echo "$# $1"; env | grep -Ev '^(PWD|OLDPWD|SHLVL|_)=' | sort; } >log`)
	c := upCall
	c.Guest = "Ann's $(web) shop"
	must(t, h.Run(t.Context(), c))
	want := `1 up
FTAGENT_GENERATION=7
FTAGENT_GUEST=Ann's $(web) shop
FTAGENT_HOST=host-b
FTAGENT_MACS=52:54:00:00:00:01 52:54:00:00:00:0a
FTAGENT_OTHER_HOST=host-a
FTAGENT_REASON=failover
FTAGENT_UUID=0b3c7a52-6d1e-4f7a-9c55-2a8e1d4b6f90
HOME=/root
LC_ALL=C.UTF-8
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
`
	if diff := cmp.Diff(want, h.log()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestHelperRefusesInvalidCalls(t *testing.T) {
	h := newTestHost(t)
	h.install("default", "echo ran >log")
	for name, change := range map[string]func(*Call){
		"unknown action":           func(c *Call) { c.Action = "--help" },
		"reason of another action": func(c *Call) { c.Reason = ReasonMoved },
		"free text as the reason":  func(c *Call) { c.Reason = "failover of web" },
		"path as the name":         func(c *Call) { c.Guest = "sub/../default" },
		"parent as the name":       func(c *Call) { c.Guest = ".." },
		"option as the name":       func(c *Call) { c.Guest = "-x" },
		"line break in the name":   func(c *Call) { c.Guest = "web\nPATH=." },
		"no name":                  func(c *Call) { c.Guest = "" },
		"path as the UUID":         func(c *Call) { c.UUID = "../" + c.UUID },
		"text as a MAC address":    func(c *Call) { c.MACs = []string{"52:54:00:00:00:01 x"} },
		"text as the host":         func(c *Call) { c.Host = "a b" },
		"text as the other host":   func(c *Call) { c.OtherHost = "$(a)" },
	} {
		c := upCall
		change(&c)
		if err := h.Run(t.Context(), c); err == nil || !strings.HasPrefix(err.Error(), "could not be run") || h.log() != "" {
			t.Fatalf("%s: got %v and the log %q, want a refusal", name, err, h.log())
		}
	}
}

func TestFailuresOfAHook(t *testing.T) {
	for _, tt := range []struct {
		name, script string
		mode         os.FileMode
		timeout      time.Duration
		want         string
	}{
		{name: "output", script: "echo first; printf 'no\\033 token\\n\\n' >&2; exit 3", mode: 0o755, want: `exited with status 3 and printed "no token"`},
		{name: "signal", script: "kill -KILL $$", mode: 0o755, want: "was terminated (signal: killed)"},
		{name: "hang", script: "sleep 600", mode: 0o755, timeout: 100 * time.Millisecond, want: "did not finish within 0.1 s"},
		{name: "not executable", mode: 0o644, want: "run chmod u+x"},
		{name: "colours", script: `printf '\033[1;31mno token\033[0m'; exit 1`, mode: 0o755, want: `printed "no token"`},
		{name: "long line", script: "printf %0400d 0; exit 1", mode: 0o755, want: `printed "` + strings.Repeat("0", quotedMax) + `…"`},
		{name: "writable by others", mode: 0o757, want: "is writable by other users"},
		{name: "writable by others, and sticky", mode: 0o757 | os.ModeSticky, want: "is writable by other users"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newTestHost(t)
			if tt.timeout > 0 {
				h.timeout = tt.timeout
			}
			h.install("default", "true") // must not replace the guest's own hook
			must(t, os.Chmod(h.install("web", tt.script), tt.mode))
			if err := h.Run(t.Context(), upCall); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}

func TestAHookThatCannotBeStartedIsExplained(t *testing.T) {
	for content, want := range map[string]string{
		"#!/bin/sh\r\ntrue\r\n": "(it has Windows line ends; run sed",
		"#!/no/such/shell\n":    `(its interpreter "/no/such/shell" does not exist`,
		"true\n":                "(its first line names no interpreter",
		"":                      "is a link to a file that does not exist",
	} {
		h := newTestHost(t)
		path := h.install("web", "")
		if content == "" {
			must(t, os.Remove(path))
			must(t, os.Symlink("missing", path))
		} else {
			must(t, os.WriteFile(path, []byte(content), 0o700))
		}
		if err := h.Run(t.Context(), upCall); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAHookWithAnUnfitNameIsFound(t *testing.T) {
	path := newTestHost(t).install("-dash", "true")
	hooks := Directory(filepath.Dir(path))
	for name, want := range map[string]string{"-dash": path, "..": "", ".": "", "x/../-dash": ""} {
		if got := hooks.Find(name).Program; got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}

// slowCheck is a hook whose check runs until it is terminated, and then takes a moment to exit.
const slowCheck = `[ $1 = check ] || { echo $1 >>log; exit; }
trap 'sleep 0.2; echo check ended >>log; exit 1' TERM
echo check >>log
while :; do sleep 0.05; done`

func TestObsoleteCallHasEndedWhenRunReturns(t *testing.T) {
	h := newTestHost(t)
	h.install("web", slowCheck)
	ctx, cancel := context.WithCancelCause(t.Context())
	ended := h.start(ctx, checkCall)
	h.awaitLog("check\n")
	cancel(ErrObsolete)
	if err := <-ended; err == nil || h.log() != "check\ncheck ended\n" {
		t.Errorf("got %v and the log %q, want a cancelled check", err, h.log())
	}
}

func TestNextAgentReplacesTheCallOfItsPredecessor(t *testing.T) {
	h := newTestHost(t)
	h.install("web", slowCheck)
	ctx, exit := context.WithCancel(t.Context())
	ended := h.start(ctx, checkCall)
	h.awaitLog("check\n")
	exit()
	<-ended
	must(t, h.Run(t.Context(), upCall))
	if got, want := h.log(), "check\ncheck ended\nup\n"; got != want {
		t.Errorf("got the log %q, want %q", got, want)
	}
}

func TestHookFinishesWithoutItsAgent(t *testing.T) {
	h := newTestHost(t)
	h.install("web", "echo begun >>log; until [ -e continue ]; do sleep 0.05; done; echo finished >>log")
	ctx, exit := context.WithCancel(t.Context())
	ended := h.start(ctx, upCall)
	h.awaitLog("begun\n")
	exit()
	<-ended
	must(t, os.WriteFile(filepath.Join(h.work, "continue"), nil, 0o600))
	h.awaitLog("begun\nfinished\n")
}

func TestMissingHelperNamesItsUnit(t *testing.T) {
	c := Client{Connect: func(context.Context) (net.Conn, error) { return nil, errors.New("no socket") }}
	if err := c.Run(t.Context(), upCall); err == nil || !strings.Contains(err.Error(), "systemctl start ftagent-address.socket") {
		t.Errorf("got %v, want the command that starts the socket", err)
	}
}

func TestFindNoticesARepairedHook(t *testing.T) {
	h := newTestHost(t)
	if got := h.Find("web"); got != (Hook{}) {
		t.Errorf("got %+v in an empty directory", got)
	}
	path := h.install("web", "true")
	before := h.Find("web")
	must(t, os.Chmod(path, 0o700))
	if after := h.Find("web"); after.Program != path || after == before {
		t.Errorf("got %+v and then %+v, want two versions of %s", before, after, path)
	}
}

func TestAFailedLookupIsNotTakenForAMissingHook(t *testing.T) {
	h := newTestHost(t)
	if got := h.Find(strings.Repeat("x", 300)); got != (Hook{}) {
		t.Errorf("got %+v for a name that no file can have", got)
	}
	// The agent's lookup fails, even as root, while the helper's succeeds.
	agent := Client{Directory: Directory(h.install("other", "")), Connect: h.Connect}
	if got := agent.Find("web"); got.LookupError == "" {
		t.Errorf("got %+v, want the error of the lookup", got)
	}
	must(t, agent.Run(t.Context(), upCall))
	h.install("web", "echo $1 >log")
	must(t, agent.Run(t.Context(), upCall))
	h.awaitLog("up\n")
}

func TestAClosedDirectoryIsReportedWithItsRemedy(t *testing.T) {
	h := newTestHost(t)
	h.install("web", "")
	must(t, os.Chmod(string(h.Directory), 0))
	defer os.Chmod(string(h.Directory), 0o755)
	found := make(chan Hook)
	go func() {
		runtime.LockOSThread()      // The thread is never unlocked, so it ends with the goroutine.
		_ = syscall.Setfsuid(65534) // Root could search the directory. For any other user, the call has no effect.
		found <- h.Find("web")
	}()
	failures := (&tracker{hook: <-found}).failures()
	if len(failures) != 1 || failures[0].Action != ft.AddressCheck || !strings.Contains(failures[0].Error, "run chmod 755 "+string(h.Directory)) {
		t.Errorf("got %+v, want a failed check with the remedy", failures)
	}
}
