//go:build lab

package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

const (
	realName    = "db"
	realAddress = "10.78.0.160" // as in the script realguest
	realImage   = "/var/lib/libvirt/images/db.qcow2"
	// realAsks is the host whose agent the test asks. Only a reboot of all hosts stops it.
	realAsks = ft.HostID("host-b")
	// realBoot is how long a boot may take on an emulated processor of a busy machine.
	realBoot = 8 * time.Minute
)

// realGuest is the guest that the script realguest builds, and its client.
type realGuest struct {
	t       *testing.T
	files   string
	client  *committer
	results stepResults
}

// newRealGuest defines it on host-a of an empty lab, as its owner would, and waits for the first commit.
func newRealGuest(t *testing.T) *realGuest {
	t.Helper()
	build := exec.CommandContext(t.Context(), "./realguest")
	build.Stderr = os.Stderr
	files, err := build.Output()
	if err != nil {
		t.Fatalf("realguest: %v", err)
	}
	g := &realGuest{t: t, files: strings.TrimSpace(string(files))}
	emptyLab(t)
	t.Cleanup(func() {
		if g.tell(); g.results != nil {
			t.Logf("\n%s", g.results)
		}
	})
	t.Setenv("FTLAB_FAILOVER", "auto")
	t.Setenv("FTLAB_RESET_AFTER", "30s")
	// Only the guest agent ends the wait of --after, however slowly the guest boots.
	t.Setenv("FTLAB_AFTER_DELAY", realBoot.String())
	t.Setenv("FTLAB_AFTER_TIMEOUT", realBoot.String())
	spaceForAll(t)
	settled(t, realAsks)

	const boot = "/run/lab/shared/" // all hosts have it
	err = errors.Join(copyImage(filepath.Join(g.files, "db.qcow2"), outside("host-a", realImage)),
		copyImage(filepath.Join(g.files, "vmlinuz"), filepath.Join(dir, "shared/vmlinuz")),
		copyImage(filepath.Join(g.files, "initrd.img"), filepath.Join(dir, "shared/initrd.img")))
	if err != nil {
		t.Fatal(err)
	}
	lab(t, "exec", "host-a", "sync", realImage)
	_, err = outputOf("virt-install", "--connect", libvirtOf("host-a"), "--name", realName, "--osinfo", "debian11", "--memory", "1024", "--vcpus", "1",
		"--import", "--disk", realImage+",format=qcow2,discard=unmap", "--check", "all=off", "--network", "bridge=br0", "--graphics", "vnc", "--noautoconsole",
		"--serial", "file,path="+consoleOf(realName), "--boot", "kernel="+boot+"vmlinuz,initrd="+boot+`initrd.img,kernel_args="root=/dev/vda ro console=ttyS0 mitigations=off"`)
	if err != nil {
		fatalf(t, "%v", err)
	}
	eventually(t, realBoot, "PostgreSQL", func() error { _, err := query("select 1"); return err })
	if checksums := g.sql("show data_checksums"); checksums != "on" {
		fatalf(t, "data_checksums is %q", checksums)
	}
	g.sql("create table rows (id bigint primary key, text text)")
	g.client = startCommitter(t)
	g.awaitCommit()
	return g
}

func (g *realGuest) ftctl(args ...string) string {
	g.t.Helper()
	return must(g.t, args...)
}

func (g *realGuest) sql(statement string) string {
	g.t.Helper()
	out, err := query(statement)
	if err != nil {
		fatalf(g.t, "%v", err)
	}
	return out
}

// ssh runs a script as root in the guest.
func (g *realGuest) ssh(script string) string {
	g.t.Helper()
	out, err := exec.CommandContext(g.t.Context(), "./lab", "client", "ssh", "-F/dev/null", "-i", filepath.Join(g.files, "key"), "-oBatchMode=yes",
		"-oStrictHostKeyChecking=no", "-oUserKnownHostsFile=/dev/null", "-oLogLevel=error", "-oServerAliveInterval=30", "root@"+realAddress, "set -e; "+script).CombinedOutput()
	if err != nil {
		fatalf(g.t, "in the guest: %s: %v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// realStatus returns the output of ftctl status. It asks another host if realAsks does not answer.
func realStatus() (s overview.Status, err error) {
	for _, h := range []ft.HostID{realAsks, "host-d"} {
		var out []byte
		if out, err = exec.Command(bin("ftctl"), "--socket", socket(h), "status", "-o", "json").Output(); json.Unmarshal(out, &s) == nil {
			return s, nil
		}
	}
	return s, fmt.Errorf("ftctl status: %w", err)
}

// realLine returns the guest's line in it.
func realLine() (overview.GuestStatus, error) {
	s, err := realStatus()
	if err != nil {
		return overview.GuestStatus{}, err
	}
	return realLineIn(s)
}

func realLineIn(s overview.Status) (overview.GuestStatus, error) {
	i := slices.IndexFunc(s.Guests, func(l overview.GuestStatus) bool { return l.Name == realName })
	if i < 0 {
		return overview.GuestStatus{}, errors.New("ftctl status does not list it")
	}
	return s.Guests[i], nil
}

func (g *realGuest) line() (l overview.GuestStatus) {
	g.t.Helper()
	eventually(g.t, time.Minute, "the guest's line", func() (err error) { l, err = realLine(); return err })
	return l
}

func (g *realGuest) awaitProtection() {
	g.t.Helper()
	eventually(g.t, 15*time.Minute, "a protected guest", func() error {
		l, err := realLine()
		if err == nil && (l.State != overview.ServiceRunning || l.Protection != overview.ProtectionLevelProtected || len(l.Replicas) != l.Wanted || ft.CountInSync(l.Replicas) != l.Wanted) {
			err = fmt.Errorf("%+v", l)
		}
		return err
	})
}

// awaitCommit waits for a commit that has begun after the call.
func (g *realGuest) awaitCommit() {
	g.t.Helper()
	before := len(g.client.commits())
	eventually(g.t, realBoot, "a commit", func() error {
		if len(g.client.commits()) < before+2 {
			return errors.New("none")
		}
		return nil
	})
}

// bootsAfter waits until the database has started anew after do.
func (g *realGuest) bootsAfter(do func()) {
	g.t.Helper()
	const started = "select pg_postmaster_start_time()"
	before := g.sql(started)
	do()
	eventually(g.t, realBoot, "the next boot", func() error {
		now, err := query(started)
		if err == nil && now == before {
			err = errors.New("it still runs")
		}
		return err
	})
}

func (g *realGuest) powerOn(h ft.HostID) {
	g.t.Helper()
	lab(g.t, "hostup", string(h))
	lab(g.t, "agent", string(h), "start")
	settled(g.t, realAsks)
}

// checkRows checks that the guest has each acknowledged row, and has seen no error of its disk.
func (g *realGuest) checkRows() {
	g.t.Helper()
	acknowledged := g.client.commits()
	stored := map[string]bool{}
	for id := range strings.FieldsSeq(g.sql("select id from rows where text = repeat(md5(id::text), 8)")) {
		stored[id] = true
	}
	if lost := slices.DeleteFunc(acknowledged, func(c commit) bool { return stored[fmt.Sprint(c.id)] }); len(lost) > 0 {
		fatalf(g.t, "%d acknowledged rows are lost, the first at %s", len(lost), lost[0].at.Format(time.StampMilli))
	}
	if n := g.sql("select sum(checksum_failures) from pg_stat_database"); n != "0" {
		fatalf(g.t, "PostgreSQL has met %s wrong checksums", n)
	}
	if said := g.ssh(`cat /sys/fs/ext4/vda/errors_count; dmesg | grep -iE "I/O error|EXT4-fs error" || true`); said != "0" {
		fatalf(g.t, "the guest's kernel has met errors: %s", said)
	}
}

// tell logs what the cluster and the guest's consoles say, if the test has failed.
func (g *realGuest) tell() {
	if !g.t.Failed() {
		return
	}
	for _, c := range [][]string{{"status", realName}, {"events"}} {
		out, errs, _ := ftctl(g.t, realAsks, c...)
		g.t.Logf("ftctl %s\n%s%s", c, out, errs)
	}
	for _, h := range hosts {
		for _, file := range []string{"/var/log/ftagent.log", "/var/log/ftagent-relay.log", consoleOf(realName)} {
			if out, err := outputOf("tail", "-n", "30", outside(h, file)); err == nil {
				g.t.Logf("%s:%s\n%s", h, file, out)
			}
		}
	}
	g.t.Log(reason)
	reason = ""
}
