package checkup

import (
	"context"
	"errors"
	"io/fs"
	"regexp"
	"strings"
	"sync"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/base/text"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/consent"
	"ftagent/internal/host/copystate"
	"ftagent/internal/host/protect"
)

// hookPath is where the packages install ftagent's libvirt hook.
const hookPath = "/etc/libvirt/hooks/qemu.d/50-ftagent"

// These names and phrases must match those in packaging/libvirt/ftagent-hook.
const (
	testGuestName = "ftagent-hook-test"
	testGuestUUID = consent.TestGuestUUID
	// hookReport is the file in which the hook lists the programs that it cannot run. It adds hookAnswered if the agent has
	// answered its request.
	hookReport   = "hook-test"
	hookAnswered = "answered\n"
	// testRefusal is part of the message with which the hook refuses the test guest.
	testRefusal = "ftagent is testing its hook"
)

// notExecutable matches libvirt's error about a hook that it cannot execute. The submatch is the hook's path.
var notExecutable = regexp.MustCompile(`cannot execute binary (/[^:\n]+)`)

// selinuxStatus changes whenever SELinux loads a policy, or begins or ceases to enforce it.
const selinuxStatus = "sys/fs/selinux/status"

const (
	// hookTestTimeout limits one test. It is shorter than the leader's timeout for a checkup or for a restore request.
	hookTestTimeout = 5 * time.Second
	// hookResultLifetime is how long a test is relied on before another is requested. Each test leaves an error in
	// libvirt's log, so tests are rare.
	hookResultLifetime = time.Hour
	// hookRetestAfter is how long Fault relies on a test that has failed or was inconclusive, so that a repair is noticed soon.
	hookRetestAfter = time.Minute
	// hookTestPause is the minimum time between two tests that Run performs.
	hookTestPause = 10 * time.Second
)

// Starter is a libvirt client whose libvirt calls hooks.
type Starter interface {
	// TryStart starts a temporary guest and destroys it again. If a hook refuses the start, TryStart returns the hook's
	// message. It returns an empty string if the guest started.
	TryStart(ctx context.Context, name, uuid string) (refusal string, err error)
}

// Hook tests whether ftagent's libvirt hook works. libvirt runs that script before it starts a guest. The hook asks for the
// agent's consent, and refuses to start a guest whose disks are being overwritten from a backup (a rollback).
//
// A test asks libvirt to start a temporary guest that the hook must refuse. Checking the hook's file is not enough, because the
// agent may be unable to see the file, and an installed hook may be unable to run.
type Hook struct {
	root          fs.FS
	libvirt       Starter
	files         statefile.Store
	onChange      func()
	isDiskFull    func() bool   // tells whether the hook would be unable to write its report
	announcement  string        // tells the hook where to ask for consent
	testRequested chan struct{} // signals Run to perform a test
	testMu        sync.Mutex    // held during a test, because all tests use the same guest

	mu       sync.Mutex
	last     hookResult
	testedAt time.Time
	triedAt  time.Time   // when the last test ended, even if it was inconclusive
	triedIn  hookSetting // the setting at triedAt
	listed   []string    // the hooks that the last test has listed
}

// hookSetting is what the agent can see of the things that decide whether libvirt runs the hook.
type hookSetting struct {
	isAbsent bool   // whether the hook's file is missing
	selinux  string // the content of selinuxStatus
}

func (h *Hook) setting() hookSetting {
	status, _ := fs.ReadFile(h.root, selinuxStatus) // A host without SELinux has no such file.
	return hookSetting{isAbsent: h.isAbsent(), selinux: string(status)}
}

// hookResult is the result of a test. The zero value means that the test was inconclusive.
type hookResult struct {
	guardsRollbacks bool   // whether the hook refuses a guest whose disks a rollback is writing
	blocksStarts    bool   // whether every start fails, because libvirt cannot execute a hook
	fault           string // what is wrong with the hook; empty if nothing is
}

func (r hookResult) isKnown() bool { return r != hookResult{} }
func (r hookResult) passed() bool  { return r.guardsRollbacks && r.fault == "" }

// NewHook returns the tester for this host's hook. files is the agent's data directory, and changed is called when a test has
// a new result. libvirt is nil for a simulated hypervisor, which calls no hooks; only the hook's file is checked
// then.
func NewHook(root fs.FS, libvirt Starter, files statefile.Store, changed func()) *Hook {
	return &Hook{root: root, libvirt: libvirt, files: files, onChange: changed, isDiskFull: func() bool { return false }, testRequested: make(chan struct{}, 1)}
}

// AskThrough makes the tests check that the hook gets an answer through the channel. It must be called before the first test.
func (h *Hook) AskThrough(channel *consent.Channel) { h.announcement = channel.Announcement() }

// SkipTestsWhile makes the tests inconclusive while isDiskFull returns true, because the hook then cannot write its report. It must be
// called before the first test.
func (h *Hook) SkipTestsWhile(isDiskFull func() bool) { h.isDiskFull = isDiskFull }

// Guards tests whether the hook refuses to start a guest while a rollback writes its disks. If every test so far was
// inconclusive, Guards returns true unless the hook's file is known to be absent. It trusts a file that the agent may not
// inspect, because a restore must not be refused on a host whose hook works.
func (h *Hook) Guards(ctx context.Context) bool {
	h.test(ctx)
	h.mu.Lock()
	last := h.last
	h.mu.Unlock()
	if last.isKnown() {
		return last.guardsRollbacks
	}
	return !h.isAbsent()
}

// Works reports whether the hook is known to ask for consent to each start. It does not block: it asks Run for a test if
// it has no recent result, and returns false until the first test has passed.
func (h *Hook) Works() bool {
	if h.libvirt == nil {
		return !h.isAbsent()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.last.isKnown() || time.Since(h.testedAt) > hookResultLifetime {
		h.requestTest()
	}
	return h.last.passed()
}

// Fault says how the hook has failed its last test, or returns an empty string if it has passed or no result is known. It does
// not block: it asks Run for a test if the result is old, or if the hook's file has appeared or disappeared, or SELinux's
// policy has changed since.
func (h *Hook) Fault() string {
	if h.libvirt == nil {
		return ""
	}
	setting := h.setting()
	h.mu.Lock()
	defer h.mu.Unlock()
	lifetime := hookResultLifetime
	if !h.last.passed() || !h.triedAt.Equal(h.testedAt) { // The last test has failed, or was inconclusive.
		lifetime = hookRetestAfter
	}
	if setting != h.triedIn || time.Since(h.triedAt) > lifetime {
		h.requestTest()
	}
	return h.last.fault
}

// BlocksStarts reports whether the last test has shown that no guest can start on this host. Fault says why.
func (h *Hook) BlocksStarts() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last.blocksStarts
}

func (h *Hook) requestTest() {
	select {
	case h.testRequested <- struct{}{}:
	default:
	}
}

// Run performs the tests that Works and Fault request, until ctx is cancelled.
func (h *Hook) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-h.testRequested:
		}
		h.test(ctx)
		_ = clock.Sleep(ctx, hookTestPause) // The next iteration notices a cancelled ctx.
		select {
		case <-h.testRequested: // Discard a stale request. Works repeats it if it still needs a test.
		default:
		}
	}
}

// facts tests the hook, and returns the values of wire.Checkup.Hook and wire.Checkup.HookFault. A working hook is not reported
// as missing even if the agent cannot read its file.
func (h *Hook) facts(ctx context.Context) (file wire.FileFact, fault string) {
	file = fileFact(h.root, "hook", hookPath)
	result := h.test(ctx)
	if result.guardsRollbacks {
		file.Missing = false
		file.Error = ""
	}
	return file, result.fault
}

// isAbsent reports whether the hook's file is known to be missing or not executable.
func (h *Hook) isAbsent() bool {
	info, err := fs.Stat(h.root, strings.TrimPrefix(hookPath, "/"))
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return info.Mode()&0o111 == 0
}

// test runs one test and returns its result. It remembers the result unless the test was inconclusive.
func (h *Hook) test(ctx context.Context) hookResult {
	if h.libvirt == nil {
		return hookResult{}
	}
	ctx, cancel := context.WithTimeout(ctx, hookTestTimeout)
	defer cancel()
	h.testMu.Lock()
	defer h.testMu.Unlock()
	setting := h.setting()
	result := h.startBarredGuest(ctx)
	h.takeListedHooks()
	h.mu.Lock()
	before := h.last
	h.triedAt, h.triedIn = time.Now(), setting
	if result.isKnown() {
		h.last, h.testedAt = result, h.triedAt
	}
	h.mu.Unlock()
	if result.isKnown() && result != before {
		h.onChange()
	}
	return result
}

// startBarredGuest creates the file that marks the test guest as being rolled back, tries to start that guest, and interprets the
// hook's refusal and report.
func (h *Hook) startBarredGuest(ctx context.Context) hookResult {
	markerFile := copystate.RewritingFile(testGuestUUID)
	if h.isDiskFull() || h.files.Remove(hookReport) != nil || h.files.Write(markerFile, []byte(h.announcement)) != nil {
		if list, _ := h.files.Read(protect.BootListFile); !strings.HasPrefix(string(list), h.announcement) {
			return hookResult{fault: "it does not ask for consent to a start, because the agent cannot write to its own directory"}
		}
		return hookResult{}
	}
	defer func() {
		// Both files concern only the test guest, so it is harmless if they remain.
		_ = h.files.Remove(markerFile)
		_ = h.files.Remove(hookReport)
	}()
	refusal, err := h.libvirt.TryStart(ctx, testGuestName, testGuestUUID)
	if err != nil {
		return hookResult{}
	}
	if refusal == "" {
		return hookResult{fault: "libvirt started a test guest that the hook should have refused"}
	}
	if match := notExecutable.FindStringSubmatch(refusal); match != nil {
		return hookResult{blocksStarts: true, fault: "libvirt cannot execute " + text.Line(match[1])}
	}
	report, err := h.files.Read(hookReport)
	hasReport := err == nil
	programs, wasAnswered := strings.CutSuffix(string(report), hookAnswered)
	switch missing := strings.Fields(programs); {
	case len(missing) > 0:
		return hookResult{guardsRollbacks: true, fault: "it cannot run " + text.Line(text.List(missing))}
	case hasReport && !wasAnswered:
		return hookResult{guardsRollbacks: true, fault: "it does not ask the agent for consent to a start, or cannot reach the agent"}
	case hasReport:
		return hookResult{guardsRollbacks: true}
	case strings.Contains(refusal, testRefusal):
		return hookResult{guardsRollbacks: true, fault: "it cannot write to the agent's directory"}
	case strings.Contains(refusal, hookPath): // The hook has failed before it has recognized the test guest.
		return hookResult{blocksStarts: true, fault: "libvirt cannot run " + hookPath}
	}
	return hookResult{} // Another hook has refused the guest, and libvirt reports only the last refusal.
}
