//go:build lab

package lab

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

const onBridge = `<interface type='bridge'><source bridge='br0'/>`

// differences has a test for each row of the table in docs/change.md, by its first cell. Each leaves the guest on host-b.
var differences = map[string]func(*idle){
	"virsh migrate": func(g *idle) {
		for _, to := range []string{"host-a", "host-c"} {
			for _, flags := range []string{
				"--live --unsafe", "--live --copy-storage-all", "--copy-storage-inc --persistent", "--offline --persistent --undefinesource",
				"--live --p2p --persistent --undefinesource --copy-storage-all", "--live --p2p --tunnelled --unsafe", "--live --unsafe --postcopy --dname other",
			} {
				if said := g.refuses("migrate web qemu+tls://" + to + "/system " + flags); !strings.Contains(said, "ftctl switch") {
					errorf(g.t, "%s: want it to name ftctl switch", said)
				}
			}
		}
		g.refuses("migrate web qemu+tls://host-a/system --live") // by libvirt itself
		if left := lab(g.t, "exec", "host-a", "sh", "-c", "virsh -q list --all; ls /var/lib/libvirt/images"); strings.Contains(left, "web") {
			errorf(g.t, "left on host-a: %s", left)
		}
		g.switches("host-b")
		g.switches("host-c")
	},
	"virsh blockresize": func(g *idle) {
		g.refuses("blockresize web vda 96MiB")
		g.types("resize", "web", "vda", "96MiB", "--yes")
		if is := lab(g.t, "virsh", "host-b", "domblkinfo", "web", "vda"); !strings.Contains(is, fmt.Sprint(96<<20)) {
			errorf(g.t, "it has not grown: %s", is)
		}
	},
	"virsh autostart --disable": func(g *idle) {
		lab(g.t, "virsh", "host-b", "autostart", "web")
		g.hasAutostart("host-b", true)
		lab(g.t, "virsh", "host-b", "autostart", "web", "--disable")
		g.hasAutostart("host-b", true)
		g.types("autostart", "web", "off")
		g.hasAutostart("host-b", false)
	},
	"virsh blockcommit, blockcopy": func(g *idle) {
		lab(g.t, "virsh", "host-b", "snapshot-create-as web --disk-only --no-metadata")
		g.needsBackup("blockcommit web vda --active --pivot")
		g.needsBackup("blockcopy web vda " + idleImage + ".copy --transient-job --wait --finish")
	},
	"internal snapshots, libvirt < 10.9": func(g *idle) {
		var major, minor int
		fmt.Sscanf(lab(g.t, "exec", "host-b", "virsh", "--version"), "%d.%d", &major, &minor)
		if major*100+minor >= 1009 {
			lab(g.t, "virsh", "host-b", "snapshot-create-as web inner")
		} else {
			g.needsBackup("snapshot-create-as web inner")
		}
		g.types("suspend-mirror", "web", "--", "./lab", "virsh", "host-b", "snapshot-delete web inner")
	},
}

// refuses returns the error of a virsh command on host-b, which must leave the guest running with the same replica.
func (g *idle) refuses(command string) string {
	g.t.Helper()
	was := g.line(g.t, "web").Protection.Generation
	err := labErr("exec", "host-b", "timeout", "60", "virsh", command)
	if err == nil {
		fatalf(g.t, "virsh %s works", command)
	}
	g.write("host-b")
	is, state := g.line(g.t, "web").Protection, lab(g.t, "virsh", "host-b", "domstate", "web")
	if is.State != ft.ProtectionProtected || is.Generation != was || !strings.Contains(state, "running") {
		fatalf(g.t, "after virsh %s: %s %+v", command, state, is)
	}
	return err.Error()
}

func (g *idle) needsBackup(command string) {
	g.t.Helper()
	g.refuses(command)
	g.resynced(func() { g.types("suspend-mirror", "web", "--", "./lab", "virsh", "host-b", command) })
}

// hasAutostart waits until libvirt's autostart is off, and ftctl shows the setting.
func (g *idle) hasAutostart(at ft.HostID, want bool) {
	g.t.Helper()
	eventually(g.t, 30*time.Second, "the agent has the autostart", func() error {
		var is struct{ Autostart bool }
		out, _, _ := ftctl(g.t, g.at, "autostart", "web", "-o", "json")
		own := lab(g.t, "virsh", string(at), "list", "--all", "--autostart", "--name")
		if json.Unmarshal([]byte(out), &is) != nil || is.Autostart != want || strings.Contains(own, "web") {
			return fmt.Errorf("%s, and libvirt starts %q", out, own)
		}
		return nil
	})
}

// differingRows returns the first cells of the table, after checking that the tests and ftctl status have the same rows.
func differingRows(t *testing.T) (rows []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/change.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(strings.ReplaceAll(string(page), "`", ""), "\n## What differs for a protected guest\n")
	_, table, _ := strings.Cut(section, " --- |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	listed := summary.Differences(&overview.GuestStatus{Name: "web", Kind: "mirror"})
	for i, line := range strings.Split(table, "\n") {
		row, _, _ := strings.Cut(strings.TrimPrefix(line, "| "), " |")
		if rows = append(rows, row); differences[row] == nil {
			t.Fatalf("the row %q has no test", row)
		}
		if i >= len(listed) || listed[i].Virsh != row || !strings.Contains(line, listed[i].Instead) {
			t.Fatalf("ftctl status does not list %q", line)
		}
	}
	if len(rows) != len(differences) || len(rows) != len(listed) {
		t.Fatalf("%d rows, %d tests, %d lines in ftctl status", len(rows), len(differences), len(listed))
	}
	return rows
}

//test:story
func TestEachDifferenceHasATest(t *testing.T) { differingRows(t) }

// Each row of the table is true, and what else the usual tools send works as it does for any guest.
//
//test:long
func TestWhatDiffers(t *testing.T) {
	rows := differingRows(t)
	onlyHosts(t, 3, "")
	g := newIdle(t, onBridge)
	step := func(name string, do func(*idle)) {
		t.Run(name, func(row *testing.T) {
			g.t = row
			do(g)
			g.mirrored(row, "host-c")
			g.write("host-b")
		})
		g.t = t
	}
	for _, row := range rows {
		step(row, differences[row])
	}
	step("Ansible", func(g *idle) {
		ansibleDefines(g.t, "host-b", "web")
		g.hasAutostart("host-b", true)
		lab(g.t, "virsh", "host-b", "metadata web https://ftagent.org/xmlns/pair/1 --config")
	})
	step("virtnbdbackup", backsUpAndRestores)
	step("as usual", worksAsUsual)
	g.switches("host-b")
	g.hasWrites("host-c")
}

func backsUpAndRestores(g *idle) {
	virtnbdbackup(g.t, "host-b", "web", "copy")
	virtnbdbackup(g.t, "host-b", "web", "full")
	g.write("host-b")
	lab(g.t, "exec", "host-b", "sh", "-ec", `cd /run/backup; virtnbdrestore --uri qemu:///system --input "$0" --output restored --socketfile /run/backup/restore --noprogress
		qemu-io -r -c "read -q -P $1 $1M 64k" restored/*.qcow2; virsh checkpoint-delete web virtnbdbackup.0 --children`,
		virtnbdbackup(g.t, "host-b", "web", "inc"), fmt.Sprint(g.writes))
}

func worksAsUsual(g *idle) {
	for _, command := range []string{
		"desc web --live --config a shop", "metadata web urn:owner --key o --set <o/> --live --config", "blkdeviotune web vda --total-iops-sec 9000",
		"domblkthreshold web vda 60000000", "domstats web", "domblkerror web", "blockjob web vda", "domjobinfo web", "domdirtyrate-calc web",
		"send-key web KEY_A", "inject-nmi web", "suspend web", "resume web", "reset web", "reboot web", "setvcpus web 1 --config", "setmem web 32M --config",
		"set-lifecycle-action web crash restart --config", "migrate-setspeed web 1000", "dump web /run/web.core --memory-only",
		"snapshot-create-as web outer --memspec /run/web.memory --no-metadata", "blockpull web vda --wait",
	} {
		lab(g.t, "virsh", "host-b", command)
	}
	lab(g.t, "exec", "host-b", "virt-xml", "--connect", "qemu:///system", "web", "--edit", "--metadata", "title=shop") // as Cockpit edits
	template := templateOf(g.t, "host-b", "web")
	for _, restart := range []string{
		"virsh managedsave web; virsh start web",
		"virsh save web /run/web.saved; virsh restore /run/web.saved",
		`virsh destroy web; virsh undefine web --keep-nvram; echo "$0" | virsh define /dev/fd/0; virsh start web`, // an update by Terraform
	} {
		g.restarted(func() { lab(g.t, "exec", "host-b", "sh", "-ec", restart, template) })
		g.write("host-b")
	}
}
