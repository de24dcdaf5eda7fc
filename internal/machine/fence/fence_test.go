package fence_test

import (
	"bufio"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/fence"
)

// rig is a host whose power state is a file.
type rig struct {
	t     *testing.T
	power string
	fence.Fencer
}

func newRig(t *testing.T) *rig {
	r := &rig{t, filepath.Join(t.TempDir(), "power"), fence.Fencer{PollInterval: time.Millisecond}}
	r.set("on")
	return r
}

func (r *rig) set(power string) {
	if err := os.WriteFile(r.power, []byte(power+"\n"), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// device returns a device that misbehaves as mode says. If mode is empty it works.
func (r *rig) device(mode string) fence.Device {
	agent, err := filepath.Abs("testdata/fence_file")
	if err != nil {
		r.t.Fatal(err)
	}
	return fence.Device{Agent: agent, Timeout: time.Minute, Options: map[string]string{"power": r.power, "mode": mode}}
}

// calls returns the actions that the agents were called with.
func (r *rig) calls() string {
	b, err := os.ReadFile(r.power + ".calls")
	if err != nil {
		r.t.Fatal(err)
	}
	return strings.ReplaceAll(strings.TrimSpace(string(b)), "\n", ", ")
}

func TestStatus(t *testing.T) {
	for power, want := range map[string]ft.Power{"on": ft.PowerOn, "off": ft.PowerOff, "nobody knows": ft.PowerUnknown} {
		r := newRig(t)
		r.set(power)
		got, err := r.Status(t.Context(), "host-b", r.device(""))
		if got != want || (err == nil) != (want != ft.PowerUnknown) {
			t.Errorf("status of a host that is %s: %v, %v", power, got, err)
		}
		if err != nil && !strings.HasSuffix(err.Error(), "Unable to obtain correct plug status") {
			t.Errorf("the error is %v: want the agent's words", err)
		}
	}
}

func TestWhatIsMissingIsSaid(t *testing.T) {
	r := newRig(t)
	d := r.device("")
	d.Options = nil
	if _, err := r.Status(t.Context(), "host-b", d); err == nil || err.Error() != "Failed: You have to enter fence address" {
		t.Errorf("status: %v", err)
	}
}

func TestOff(t *testing.T) {
	const try = "off host-b, status host-b"
	tests := []struct {
		name, mode string
		want       string // part of the error; empty: the host is off
		calls      string
	}{
		{name: "a device that does what it is told", calls: try},
		{name: "one that takes its time", mode: "slow", calls: try + ", status host-b"},
		{name: "one that refuses", mode: "deaf", want: "Connection timed out", calls: "off host-b, off host-b"},
		// A shell that finds a syntax error in a script exits with the code that means off.
		{name: "a program that is broken", mode: "broken", want: "syntax error", calls: "off host-b, off host-b"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t)
			by, err := r.Off(t.Context(), "host-b", []fence.Device{r.device(tt.mode)})
			if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("off: %v, want %q", err, tt.want)
			}
			if err == nil && !strings.HasSuffix(by, "fence_file") {
				t.Errorf("by %q", by)
			}
			if got := r.calls(); got != tt.calls {
				t.Errorf("calls: %s\nwant:  %s", got, tt.calls)
			}
		})
	}
}

func TestOneThatSaysOffButIsOn(t *testing.T) {
	r := newRig(t)
	d := r.device("liar")
	d.Timeout = 200 * time.Millisecond // the answer must not depend on how many queries fit into the time
	if _, err := r.Off(t.Context(), "host-b", []fence.Device{d}); err == nil {
		t.Error("a host that is on counts as off")
	}
}

func TestSecondMethod(t *testing.T) {
	r := newRig(t)
	missing := fence.Device{Agent: "fence_that_nobody_has", Timeout: time.Minute}
	if _, err := r.Off(t.Context(), "host-b", []fence.Device{missing, r.device("deaf"), r.device("")}); err != nil {
		t.Errorf("the third device can, but: %v", err)
	}
	if got, want := r.calls(), "off host-b, off host-b, off host-b, status host-b"; got != want {
		t.Errorf("calls: %s\nwant:  %s", got, want)
	}
	_, err := r.Off(t.Context(), "host-b", []fence.Device{missing, r.device("deaf")})
	if err == nil || !strings.Contains(err.Error(), "not installed") || !strings.Contains(err.Error(), "Connection timed out") {
		t.Errorf("off: %v: want what is wrong with each", err)
	}
	if _, err := r.Off(t.Context(), "host-b", nil); err == nil {
		t.Error("a host without a device is off")
	}
}

// A host with two power supplies is off only when both are.
func TestTwoPowerSupplies(t *testing.T) {
	for _, tt := range []struct {
		second string // how it misbehaves
		fails  bool
		calls  string
	}{
		{"", false, "off host-b, status host-b, off host-b, status host-b"},
		{"deaf", true, "off host-b, status host-b, off host-b, off host-b"},
	} {
		r := newRig(t)
		one, two := r.device(""), r.device(tt.second)
		one.Level, two.Level = 1, 1
		by, err := r.Off(t.Context(), "host-b", []fence.Device{one, two})
		if (err != nil) != tt.fails || err == nil && by != one.Agent || r.calls() != tt.calls {
			t.Errorf("the second is %q: by %q, %v, calls %s", tt.second, by, err, r.calls())
		}
		three := r.device("")
		three.Level = 2
		if _, err := r.Off(t.Context(), "host-b", []fence.Device{three, two, one}); err != nil {
			t.Errorf("with another level: %v", err)
		}
	}
}

func TestSecretsAreKept(t *testing.T) {
	r := newRig(t)
	d := r.device("")
	d.Options["want"] = "s3cret"
	d.Secrets = filepath.Join(t.TempDir(), "secrets")
	write := func(text string, mode os.FileMode) {
		if err := os.WriteFile(d.Secrets, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(d.Secrets, mode); err != nil {
			t.Fatal(err)
		}
	}
	write("# of host-b\n\npassword=s3cret\n", 0o640)
	if p, err := r.Status(t.Context(), "host-b", d); p != ft.PowerOn {
		t.Errorf("with its password: %v, %v", p, err)
	}
	for name, tt := range map[string]struct {
		text string
		mode os.FileMode
		want string
	}{
		"wrong password":   {"password=0ther\n", 0o640, "Unable to connect/login to fencing device with '***'"},
		"no option":        {"0ther\n", 0o640, "line 1: expected name=value"},
		"open to everyone": {"password=0ther\n", 0o644, "chmod o="},
	} {
		write(tt.text, tt.mode)
		_, err := r.Status(t.Context(), "host-b", d)
		if err == nil || !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "0ther") {
			t.Errorf("%s: %v, want %q and no secret", name, err, tt.want)
		}
	}
}

// A pipe that the agent's child holds open closes when the child dies.
func TestNothingIsLeftOfAnAgentThatHangs(t *testing.T) {
	r := newRig(t)
	if err := syscall.Mkfifo(r.power+".fifo", 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := r.Off(ctx, "host-b", []fence.Device{r.device("hangs")})
		ended <- err
	}()
	f, err := os.Open(r.power + ".fifo")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	in := bufio.NewReader(f)
	if _, err := in.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	cancel()
	if err := <-ended; err == nil {
		t.Error("an agent that was broken off has switched the host off")
	}
	if rest, err := io.ReadAll(in); err != nil || len(rest) > 0 {
		t.Errorf("after it: %q, %v", rest, err)
	}
}

func TestDeadline(t *testing.T) {
	r := newRig(t)
	d := r.device("hangs") // it waits for a reader of its pipe that never comes
	if err := syscall.Mkfifo(r.power+".fifo", 0o600); err != nil {
		t.Fatal(err)
	}
	d.Timeout = 50 * time.Millisecond
	if _, err := r.Status(t.Context(), "host-b", d); err == nil || !strings.Contains(err.Error(), "no answer within 50ms") {
		t.Errorf("status: %v", err)
	}
}
