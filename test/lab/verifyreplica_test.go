//go:build lab

package lab

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"image/png"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// echoSector is a guest that copies sector 1 of its disk to sector 2, prints the first eight bytes on its serial port, and halts.
var echoSector = []byte{
	0x31, 0xc0, 0x8e, 0xd8, // xor ax, ax; mov ds, ax
	0xbe, 0x30, 0x7c, // mov si, request
	0xb8, 0x00, 0x42, 0xcd, 0x13, // read
	0xfe, 0x06, 0x38, 0x7c, // inc byte [sector]
	0xb8, 0x00, 0x43, 0xcd, 0x13, // write
	0xbe, 0x00, 0x7e, 0xb9, 0x08, 0x00, 0xba, 0xf8, 0x03, 0xf3, 0x6e, // mov si, 0x7e00; mov cx, 8; mov dx, 0x3f8; rep outsb
	0xf4, 0xeb, 0xfd, // halt: hlt; jmp halt
	0x30: 0x10, 0x00, 0x01, 0x00, 0x00, 0x7e, 0x00, 0x00, 0x01, // request: one sector at 0:7e00, from sector 1
	510: 0x55, 0xaa,
}

const (
	provenData = 32 << 20 // of a disk of provenSize
	provenSize = 512 << 20
	provenTest = "ftagent-test-" + upgradedName
)

// proven is a mirrored guest that runs echoSector, with its disk in an I/O thread.
type proven struct {
	*requiredGuest
	image string
}

func newProven(t *testing.T) *proven {
	p := &proven{
		requiredGuest: &requiredGuest{protectedGuest: &protectedGuest{at: "host-a"}, upgradedGuest: &upgradedGuest{}, host: "host-b", replica: "host-d"},
		image:         "/var/lib/libvirt/images/" + upgradedName + ".img",
	}
	p.settled(t)
	image := slices.Concat(echoSector, bytes.Repeat([]byte("-"), provenData-len(echoSector)))
	if err := errors.Join(os.WriteFile(outside(p.host, p.image), image, 0o644), os.Truncate(outside(p.host, p.image), provenSize)); err != nil {
		t.Fatal(err)
	}
	p.start(t, upgradedName, `<iothreads>1</iothreads><os><type machine="pc">hvm</type></os><devices>
		<disk type="file"><driver type="raw" iothread="1"/><source file="`+p.image+`"/><target dev="vda"/></disk>
		<interface type="bridge"><source bridge="br0"/><model type="virtio"/><rom enabled="no"/></interface>
		<serial type="null"/><video><model type="vga"/></video></devices>`)
	return p
}

// start starts a guest with these elements, and protects it.
func (p *proven) start(t *testing.T, name, elements string) {
	t.Helper()
	p.define(t, name, elements)
	p.ftctl(t, p.protection(name)...)
	p.copied(t, name, p.replica)
}

func (p *proven) protection(name string) []string {
	return []string{"protect", name, "--kind", "mirror", "--to", string(p.replica), "--yes"}
}

// define starts a guest, and returns when it can be protected.
func (p *proven) define(t *testing.T, name, elements string) {
	t.Helper()
	definition := `<domain type="qemu"><name>` + name + `</name><memory unit="MiB">32</memory><features><acpi/></features>` + elements + `</domain>`
	lab(t, "exec", string(p.host), "sh", "-ec", `virsh -q pool-refresh default; echo "$1" >/run/$0.xml; virsh -q define /run/$0.xml; virsh -q start $0`, name, definition)
	eventually(t, time.Minute, "the leader sees "+name, func() error { return typed(append(p.protection(name), "--dry-run")...) })
}

// inBackground starts ftctl. wait returns its output and its exit code.
func inBackground(t *testing.T, args ...string) (wait func() (string, int)) {
	var out bytes.Buffer
	cmd := exec.CommandContext(t.Context(), bin("ftctl"), append([]string{"--socket", socket("host-a")}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return func() (string, int) { _ = cmd.Wait(); return out.String(), cmd.ProcessState.ExitCode() }
}

func (p *proven) verify(t *testing.T, wantCode int) ft.Verification {
	t.Helper()
	out, errs, code := ftctl(t, p.at, "verify", upgradedName, "-o", "json")
	var answer struct {
		Guests []struct{ Verification ft.Verification }
	}
	if err := json.Unmarshal([]byte(out), &answer); err != nil || code != wantCode || len(answer.Guests) != 1 || !answer.Guests[0].Verification.Complete() {
		fatalf(t, "ftctl verify: exit %d, want %d and a complete verification\n%s%s", code, wantCode, out, errs)
	}
	return answer.Guests[0].Verification
}

// verifying begins a verification, and returns when its job runs.
func (p *proven) verifying(t *testing.T) (wait func() (string, int)) {
	t.Helper()
	wait = inBackground(t, "verify", upgradedName)
	p.hasJob(t, p.host, true)
	return wait
}

func (p *proven) hasJob(t *testing.T, at ft.HostID, want bool) {
	t.Helper()
	eventually(t, time.Minute, fmt.Sprint("a job in the QEMU on ", at, ": ", want), func() error {
		out, err := virshOn(at, "qemu-monitor-command", upgradedName, `{"execute":"query-jobs"}`)
		if err == nil && strings.Contains(out, "backup") != want {
			err = errors.New(out)
		}
		return err
	})
}

// booting begins a long test boot, and returns when its guest runs.
func (p *proven) booting(t *testing.T, name string) (wait func() (string, int)) {
	t.Helper()
	wait = inBackground(t, "test-boot", name, "--wait", "10m", "--dir", t.TempDir())
	p.hasTestGuest(t, true)
	return wait
}

func (p *proven) hasTestGuest(t *testing.T, want bool) {
	t.Helper()
	eventually(t, time.Minute, fmt.Sprint("a test guest on ", p.replica, ": ", want), func() error {
		state := map[bool]string{true: "--state-running", false: "--all"}[want]
		out, err := virshOn(p.replica, "list", state)
		if err == nil && strings.Contains(out, "ftagent-test-") != want {
			err = errors.New(out)
		}
		return err
	})
}

// boots requires a test guest to find a letter that the real one has just written.
func (p *proven) boots(t *testing.T, letter byte) {
	t.Helper()
	p.io(t, p.host, fmt.Sprintf("write -P %d 512 512", letter))
	var is struct {
		Result     string
		Screenshot string `json:"screenshot_file"`
		Console    string `json:"console_file"`
	}
	out := p.ftctl(t, "test-boot", upgradedName, "--wait", "8s", "--dir", t.TempDir(), "-o", "json")
	err := json.Unmarshal([]byte(out), &is)
	console, err2 := os.ReadFile(is.Console)
	screen, err3 := os.ReadFile(is.Screenshot)
	_, err4 := png.Decode(bytes.NewReader(screen))
	if err = errors.Join(err, err2, err3, err4); err != nil || is.Result != wire.TestBootRan || !bytes.Contains(console, bytes.Repeat([]byte{letter}, 8)) {
		fatalf(t, "%s: the console has %q: %v", out, console, err)
	}
	p.hasTestGuest(t, false)
	p.hasJob(t, p.replica, false)
}

func (p *proven) wantAlarm(t *testing.T, want bool) {
	t.Helper()
	eventually(t, time.Minute, fmt.Sprint("an alarm: ", want), func() error {
		s, err := status(t, p.at)
		if err == nil && slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Code == ft.AlarmDiffered }) != want {
			err = fmt.Errorf("%+v", s.Alarms)
		}
		return err
	})
}

func ends(t *testing.T, wait func() (string, int), words string) {
	t.Helper()
	if out, code := wait(); code == 0 || !strings.Contains(strings.Join(strings.Fields(out), " "), words) {
		t.Errorf("exit %d, want an error with %q:\n%s", code, words, out)
	}
}

// "Is the replica really equal? Would it boot?" has one command each, and a schedule. The guest keeps its replica through all of it.
//
//test:long
//test:long-debian13
func TestTheReplicaIsProven(t *testing.T) {
	withSettings(t, "FTLAB_FAILOVER=auto", "FTLAB_VERIFY_BANDWIDTH=8MiB/s")
	p := newProven(t)
	generation := p.line(t, upgradedName).Protection.Generation
	for _, step := range []struct {
		name string
		do   func(*testing.T)
	}{
		{"an equal replica", p.isEqual},
		{"a changed byte", p.hasAChangedByte},
		{"a test boot", func(t *testing.T) { p.boots(t, 'A'); p.verify(t, 0) }}, // what the test guest has written is not in the replica
		{"killed agents", p.losesItsAgents},
		{"a switchover", p.isSwitchedOver},
		{"UEFI and a TPM", p.hasFirmware},
		{"the schedule", p.isScheduled},
	} {
		if !t.Run(step.name, step.do) {
			return
		}
	}
	if now := p.line(t, upgradedName).Protection; now.Generation != generation || now.State != ft.ProtectionProtected {
		t.Fatalf("%+v: want the replica of generation %d", now, generation)
	}
	t.Run("a failover", func(t *testing.T) {
		p.io(t, p.host, "write -P 7 1M 1M", "flush")
		booting := p.booting(t, upgradedName)
		lab(t, "crash", string(p.host))
		p.startsOnReplica(t, time.Now())
		p.io(t, p.replica, "read -P 7 1M 1M")
		ends(t, booting, "was interrupted by")
		p.hasTestGuest(t, false)
	})
}

func (p *proven) isEqual(t *testing.T) {
	before := trafficOf(t, p.host, upgradedName)
	is := p.verify(t, 0)
	cost := trafficOf(t, p.host, upgradedName).since(before)
	read, sent := cost.read, cost.sent+cost.received
	t.Logf("%+v; the kernel counts %d KiB read, and %d KiB on all interfaces", is, read>>10, sent>>10)
	if is.TotalBytes != provenSize || is.ReadBytes != provenData || read > 2*provenData || is.SentBytes > provenData/8 || sent > provenData/2 {
		t.Errorf("want the %d MiB of data read once, and little sent", provenData>>20)
	}
}

func (p *proven) hasAChangedByte(t *testing.T) {
	const at = 400<<20 + 1234 // in a hole of the guest's disk
	lab(t, "exec", string(p.replica), "sh", "-c", fmt.Sprintf("printf x | dd of=%s bs=1 seek=%d conv=notrunc status=none", p.image, at))
	if is := p.verify(t, 1); is.DifferentBytes != 512 {
		t.Errorf("%+v: want one sector", is)
	}
	if _, err := outputOf("cmp", outside(p.host, p.image), outside(p.replica, p.image)); err != nil {
		t.Error(err)
	}
	p.wantAlarm(t, true)
	lab(t, "agent", string(p.host), "restart") // only the ledger knows
	p.copied(t, upgradedName, p.replica)
	p.wantAlarm(t, true)
	p.verify(t, 0)
	p.wantAlarm(t, false)
}

func (p *proven) losesItsAgents(t *testing.T) {
	booting, verifying := p.booting(t, upgradedName), p.verifying(t)
	if doc := lab(t, "virsh", string(p.replica), "dumpxml", provenTest); strings.Contains(doc, "<interface") || strings.Contains(doc, "<metadata") {
		t.Errorf("the test guest has a network or metadata:\n%s", doc)
	}
	for _, action := range []string{"kill", "start"} {
		lab(t, "agent", string(p.host), action)
		lab(t, "agent", string(p.replica), action)
		p.io(t, p.host, "write -P 6 1M 1M", "flush") // with "write -z", QEMU 7.2 would abort in an I/O thread
	}
	p.hasTestGuest(t, false)
	p.hasJob(t, p.replica, false)
	p.hasJob(t, p.host, false)
	ends(t, booting, "")
	if out, code := verifying(); code != 0 {
		t.Errorf("the next agent has not completed the verification: exit %d\n%s", code, out)
	}
	p.copied(t, upgradedName, p.replica)
}

func (p *proven) isSwitchedOver(t *testing.T) {
	booting, verifying := p.booting(t, upgradedName), p.verifying(t)
	p.ftctl(t, "switch", upgradedName, "--yes")
	p.hasTestGuest(t, false)
	p.host, p.replica = p.replica, p.host
	ends(t, booting, "was interrupted by")
	t.Log(verifying())
	p.copied(t, upgradedName, p.replica)
	p.boots(t, 'B') // from the process that the guest has left
	p.verify(t, 0)
}

func (p *proven) hasFirmware(t *testing.T) {
	const name = "web-uefi"
	installFirmware(t)
	lab(t, "exec", string(p.host), "qemu-img", "create", "-q", "-f", "qcow2", "/var/lib/libvirt/images/"+name+".qcow2", "8M")
	p.start(t, name, `<os firmware="efi"><type machine="pc">hvm</type></os><devices><tpm><backend type="emulator" version="2.0"/></tpm>
		<channel type="unix"><target type="virtio" name="org.qemu.guest_agent.0"/></channel>
		<disk type="file"><driver type="qcow2"/><source file="/var/lib/libvirt/images/`+name+`.qcow2"/><target dev="vda"/></disk></devices>`)
	defer p.ftctl(t, "unprotect", name, "--yes")
	booting := inBackground(t, "test-boot", name, "--wait", "20s", "--dir", t.TempDir())
	p.hasTestGuest(t, true)
	if err := (&row{shape: &shape{uefi: true}, name: "ftagent-test-" + name, host: p.replica, boots: 2}).hasVariables(); err != nil {
		t.Error(err)
	}
	uuid := strings.TrimSpace(lab(t, "virsh", string(p.replica), "domuuid", "ftagent-test-"+name))
	state, err := os.ReadFile(outside(p.replica, "/var/lib/libvirt/swtpm/"+uuid+"/tpm2/tpm2-00.permall"))
	if err != nil || endorsement(t, state) != endorsement(t, tpmFile(t, p.host, "tpm2-00.permall")) {
		t.Errorf("the test guest has another TPM: %v", err)
	}
	ends(t, booting, "its guest agent did not respond")
	p.ftctl(t, "verify", name)
	if _, err := os.Stat(outside(p.replica, "/var/lib/libvirt/swtpm/"+uuid)); err == nil {
		t.Error("the test guest's TPM is left")
	}
}

func (p *proven) isScheduled(t *testing.T) {
	since := time.Now() // the lab has one clock
	t.Setenv("FTLAB_VERIFY_EVERY", "30s")
	lab(t, "configure")
	p.settled(t)
	eventually(t, 3*time.Minute, "a verification that nobody has asked for", func() error {
		if is := p.line(t, upgradedName).Protection; is == nil || !is.Verified.Complete() || !is.Verified.Began.After(since) {
			return fmt.Errorf("%+v", is)
		}
		return nil
	})
	p.copied(t, upgradedName, p.replica)
}

// oneTestBoot lets the rows of TestTakeover take turns: they share their hosts.
var oneTestBoot sync.Mutex

// prove is an event of TestTakeover. Its guests have no system, so one with a channel for a guest agent must fail its test boot.
func (r *row) prove() error {
	doc, err := r.virsh("dumpxml", r.name)
	if err != nil {
		return err
	}
	want := wire.TestBootRan
	if strings.Contains(doc, "org.qemu.guest_agent.0") {
		want = wire.TestBootSilent
	}
	oneTestBoot.Lock()
	defer oneTestBoot.Unlock()
	out, err := answerTo("test-boot", r.name, "--wait", "1s", "--dir", dir, "-o", "json")
	if lacksQuorum(replicaHost) && strings.Contains(out, "block driver quorum") { // it is refused, and must leave the replica as it is
		want = wire.TestBootFailed
	}
	if !strings.Contains(out, `"result": "`+want+`"`) || (err == nil) != (want == wire.TestBootRan) {
		return errors.Join(fmt.Errorf("the test boot: want %q: %s", want, out), err)
	}
	return typed("verify", r.name)
}
