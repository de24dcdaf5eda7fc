//go:build lab

package lab

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// withSCSI lets an idle guest lose a disk. One on the PCI bus would stay until a system releases it.
const withSCSI = `<controller type='scsi' model='virtio-scsi'/>` + onBridge

// clicks has the steps by which an owner does each chore in one program. They also check what the program shows.
type clicks struct {
	open, pause, resume, twoCPUs, addDisk, removeDisk, autostartOn, autostartOff, snapshot, migrate, forceOff, run []string
}

// ownerClicks does the chores on host-b, and then looks for their results on host-c.
func ownerClicks(g *idle, c clicks, step func(string)) {
	t := g.t
	click := func(steps []string) {
		for _, s := range steps {
			step(s)
		}
	}
	shows := func(at ft.HostID, command, text string, want bool) {
		t.Helper()
		eventually(t, time.Minute, fmt.Sprintf("%q in virsh %s on %s is %v", text, command, at, want), func() error {
			if out := lab(t, "virsh", string(at), command); strings.Contains(out, text) != want {
				return fmt.Errorf("it says %s", out)
			}
			return nil
		})
		g.mirrored(t, "")
	}
	click(c.open)

	was := g.line(t, "web").Protection.Generation
	click(c.snapshot)
	click(c.migrate)
	g.write("host-b")
	shows("host-b", "domstate web", "running", true)
	shows("host-a", "list --all", "web", false)
	if is := g.line(t, "web").Protection.Generation; is != was {
		errorf(t, "the refusals have cost a resync: generation %d, want %d", is, was)
	}

	click(c.autostartOn)
	g.hasAutostart("host-b", true)
	click(c.autostartOff) // changes nothing: see below

	click(c.pause)
	if is := lab(t, "virsh", "host-b", "domstate web --reason"); !strings.Contains(is, "paused (user)") {
		errorf(t, "the paused guest is %s", is)
	}
	click(c.resume)
	shows("host-b", "domstate web", "running", true)

	click(c.addDisk)
	shows("host-c", "domblklist web", "sda", true)
	g.write("host-b")
	click(c.removeDisk)
	shows("host-c", "domblklist web", "sda", false)

	click(c.twoCPUs)
	g.restarted(func() {
		click(c.forceOff)
		click(c.run)
	})
	g.write("host-b")

	g.types("verify", "web")
	g.switches("host-b")
	g.hasAutostart("host-c", true)
	shows("host-c", "dumpxml web --inactive", ">2</vcpu>", true)
	g.hasWrites("host-c")
}

// The real virt-manager works with a mirrored guest, except where docs/change.md says otherwise.
//
//test:long
//test:only-own
func TestVirtManager(t *testing.T) {
	install(t, "/usr/bin/virt-manager", "virt-manager")
	install(t, "/usr/lib/python3/dist-packages/pyatspi", "python3-pyatspi")
	install(t, "/usr/libexec/at-spi2-registryd", "at-spi2-core")
	install(t, "/usr/bin/dbus-run-session", "dbus-daemon")
	install(t, "/usr/bin/xvfb-run", "xvfb")
	install(t, "/usr/bin/xauth", "xauth")
	install(t, "/usr/bin/xdotool", "xdotool")
	onlyHosts(t, 3, "")
	g := newIdle(t, withSCSI)
	const press, apply, autostart = "click|push button|", "click|push button|config-apply", "|check box|Start virtual machine on host boot"
	ownerClicks(g, clicks{
		open: []string{
			"run|--connect|qemu+tls://host-a/system", "see|table cell|QEMU/KVM: host-a$",
			"run|--connect|qemu:///system|--show-domain-editor|web", "see|label|Running",
		},
		snapshot: []string{
			"click|radio button|Snapshots", press + "snapshot-add", press + "Finish",
			"see|label|.*does.not.support.snapshots", press + "Close", press + "Cancel", "click|radio button|Details",
		},
		migrate: []string{
			"click|menu|Virtual Machine", "click|menu item|Migrate", press + "Migrate", "see|label|.*Unsafe.migration", press + "Close",
			"click|toggle button|Advanced", "click|check box|Allow unsafe", press + "Migrate", "see|label|.*ftctl.switch", press + "Close", press + "Cancel",
		},
		autostartOn:  []string{"click|table cell|Boot Options", "click" + autostart, apply, press + "OK"},
		autostartOff: []string{"check" + autostart, "see|check box|Enable boot menu", "click" + autostart, apply, press + "OK"},
		pause:        []string{"click|table cell|Overview", "click|toggle button|Pause", "see|label|Paused"},
		resume:       []string{"click|toggle button|Pause", "see|label|Running"},
		addDisk: []string{
			press + "add-hardware", "type|spin button|GiB|0.1", "click|combo box|VirtIO", "click|menu item|SCSI", press + "Finish", "see|table cell|SCSI Disk 1",
		},
		removeDisk: []string{"click|table cell|SCSI Disk 1", press + "config-remove", "click|check box|Delete associated", press + "Delete", press + "Yes"},
		twoCPUs:    []string{"click|table cell|CPUs", "type|spin button|.*CPU|2", apply, press + "OK"},
		forceOff:   []string{"click|table cell|Overview", "click|toggle button|Menu", "click|menu item|Force Off", press + "Yes", "see|label|Shutoff"},
		run:        []string{press + "Run", "see|label|Running"},
	}, virtManager(t))
}

// virtManager gives host-b a desktop, and returns a function that takes a step of lib/virtmanager.py there.
func virtManager(t *testing.T) func(string) {
	t.Helper()
	driver, err := filepath.Abs("lib/virtmanager.py")
	if err != nil {
		t.Fatal(err)
	}
	// The session's daemons must not print among the answers.
	cmd := exec.Command("./lab", "exec", "host-b", "sh", "-ec", `export HOME="$1" XDG_RUNTIME_DIR="$1" GSETTINGS_BACKEND=memory LC_ALL=C.UTF-8
		exec xvfb-run --auto-servernum --server-args='-noreset -screen 0 1280x1024x24' dbus-run-session sh -c 'exec "$0" >&7' "$0" 7>&1 >&2`, driver, t.TempDir())
	cmd.Stderr = os.Stderr
	steps, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = steps.Close() // ends it
		_ = cmd.Wait()    // a step has reported any failure
	})
	answers := bufio.NewScanner(out)
	return func(step string) {
		t.Helper()
		fmt.Fprintln(steps, step)
		if !answers.Scan() || answers.Text() != "ok" {
			fatalf(t, "virt-manager: %s: it shows %s", step, answers.Text())
		}
	}
}
