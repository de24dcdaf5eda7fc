//go:build lab

package lab

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

var siteHosts = []ft.HostID{"host-a", "host-b", "host-c", "host-d", "host-e"}

const recoveryInstanceName = "ftagent-restored-" + realName

// rebuildCluster gives a lost site hosts without guests and ledger, and joins the archive to them.
func (s *farSite) rebuildCluster(settings ...string) {
	for _, h := range siteHosts {
		lab(s.t, "hostup", string(h))
		lab(s.t, "exec", string(h), "sh", "-ec", `for guest in $(virsh list --all --name); do virsh undefine --nvram $guest; done; rm -rf /var/lib/ftagent/* /var/lib/libvirt/images/*`)
	}
	for _, h := range siteHosts {
		lab(s.t, "agent", string(h), "start")
	}
	eventually(s.t, 2*time.Minute, "the new cluster", func() error {
		if is, err := realStatus(); !is.Settled || len(is.Hosts) < len(siteHosts) {
			return fmt.Errorf("%s: %w", is.Unsettled, err)
		}
		return nil
	})
	s.join("--all")
	s.restart(settings...)
}

// A site returns while its guest runs on the archive, and is then lost for good.
//
//test:long
//test:long-debian13
func TestASiteReturnsFromTheArchive(t *testing.T) {
	g := newIdleGuest(t, `head -c 32M /dev/urandom >$0vda`, `<os><type machine="pc">hvm</type></os><devices>
		<interface type="bridge"><source bridge="br0"/><model type="virtio"/><rom enabled="no"/></interface>`+idleDisk("vda", "raw", "")+`</devices>`)
	must(t, "autostart", realName, "on")
	must(t, "protect", realName, "--priority", "7", "--yes")
	pointNow(t)
	g.write(0, 1, "4M 1M")
	left := g.content()
	g.loseCluster()
	g.ftctl("restore", "--all", "--network", "br0", "--yes")
	writeTo(t, archiveHost, recoveryInstanceName, 0, 2, "8M 1M")
	powerOn(t, siteHosts...)
	g.wantAlarm(ft.AlarmAway, true)
	g.sh("virsh destroy " + recoveryInstanceName)
	<-time.After(30 * time.Second) // in which a start or a failover would come
	if t.Log(must(t, "status"), must(t, "status", realName)); (&realGuest{t: t}).line().State == overview.ServiceRunning {
		fatalf(t, "the cluster has started the original")
	}
	asLeft := pointNow(t)

	g.sh("virsh start " + recoveryInstanceName)
	if _, said, code := ftctl(t, realAsks, "start", realName); code != 0 || !strings.Contains(said, "newer data on the archive") {
		errorf(t, "the start of the original ends with %d, want 0 and a warning:\n%s", code, said)
	}
	g.wantAlarm(ft.AlarmRecoveryInstance, true)
	eventually(t, 2*time.Minute, "the archive's alarm", func() error { return labErr("exec", string(archiveHost), "grep", "is running twice", archiveLog) })
	g.awaitReplicaWhileRunningTwice()
	g.loseHost()
	g.awaitReplicaWhileRunningTwice()
	wantFailure(t, "--home", "restore", realName, "--in-place")
	wantFailure(t, "did not shut down", "restore", realName, "--home", "--shutdown-wait", "1s")
	g.refuses("exists only here", "restore", realName, "--remove", "--yes")
	writeTo(t, archiveHost, recoveryInstanceName, 0, 3, "7680k 1M") // into the blocks that were fetched, and below them
	g.sh("virsh destroy " + recoveryInstanceName)
	away := contentOn(t, archiveHost, recoveryInstanceName)
	home := restoreInCluster(t, "--all", "--home")
	g.wantContent("the way home", away)
	g.wantAlarm(ft.AlarmAway, false)
	eventually(t, 2*time.Minute, "a point of what has come home", func() error {
		if points := g.points(realName).List; points[len(points)-1].Number == home.UndoPoint {
			return fmt.Errorf("point %d is the newest", home.UndoPoint)
		}
		return nil
	})
	wantFailure(t, "has no such recovery instance", "restore", realName, "--home")
	g.ftctl("restore", realName, "--remove", "--yes")
	if rest := g.sh("virsh list --all --name; ls " + archiveDir + "/*/restored"); rest != "" {
		errorf(t, "the archive still has %s", rest)
	}

	g.loseCluster()
	g.rebuildCluster(rarePoints...)
	t.Log(must(t, "points"), must(t, "points", realName))
	restoreInCluster(t, "--all", "--in-place", "--at", asLeft.Taken.Format(time.RFC3339))
	g.wantContent("a restore of what the site had left, in a new cluster", left)
	if s, _ := realStatus(); s.Pairs[0].Protection.Start.Priority != 7 || !*s.Guests[0].Autostart {
		errorf(t, "the guest has lost its priority or its autostart:\n%s", must(t, "status", realName))
	}
}

// One command restores a dropped table. After the loss of its site, the guest returns from the archive with the rows that it
// has committed there.
//
// make lab-archive runs this test.
//
//test:long
func TestARealGuestComesBack(t *testing.T) {
	g := newRealGuest(t)
	g.client.stop()
	g.ftctl("protect", realName, "--kind", "mirror", "--to", "host-c", "--yes")
	g.awaitProtection()
	s := newFarSite(t, "--all")
	s.restart(rarePoints...)
	wantRows := func(after, want string) {
		t.Helper()
		eventually(t, realBoot, "PostgreSQL after "+after, func() error { _, err := query("select 1"); return err })
		rows := "no table"
		if g.sql("select to_regclass('invoices')") != "" {
			rows = g.sql("select count(*) from invoices")
		}
		if rows != want {
			fatalf(t, "the rows after %s: %s, want %s", after, rows, want)
		}
	}
	const hundredMore = "insert into invoices select generate_series(1, 100)"
	g.sql("create table invoices as select generate_series(1, 100)")
	pointNow(t)
	g.ssh("echo unflushed >/etc/witness")
	withTable := pointNow(t, "--freeze")
	g.sql("drop table invoices")
	back := restoreInCluster(t, realName, "--in-place", "--at", strconv.Itoa(withTable.Number))
	wantRows("the rollback", "100")
	g.sql(hundredMore)
	failOverFrom(t, back.Host)
	wantRows("a power cut", "200")
	g.awaitProtection()
	restoreInCluster(t, realName, "--in-place", "--at", strconv.Itoa(back.UndoPoint))
	wantRows("the undoing", "no table")

	out := t.TempDir()
	must(t, withGuestfish(t, "--at", strconv.Itoa(withTable.Number), "--file", "/etc/witness", "--to", out)...)
	if has, _ := os.ReadFile(out + "/witness"); string(has) != "unflushed\n" || !withTable.Frozen {
		errorf(t, "the point %+v has %q in a file that was written just before", withTable, has)
	}

	g.sql("create table invoices (id int)")
	for n, siteReturns := range []func(){func() { powerOn(t, siteHosts...); s.wantAlarm(ft.AlarmAway, true) }, func() { s.rebuildCluster(rarePoints...) }} {
		pointNow(t)
		s.loseCluster()
		s.ftctl("restore", "--all", "--network", "br0", "--yes")
		wantRows("the loss of the site", strconv.Itoa(100*n))
		siteReturns()
		g.sql(hundredMore)
		restoreInCluster(t, "--all", "--home", "--boot-files", "/run/lab/shared")
		wantRows("the way home", strconv.Itoa(100*n+100))
		s.ftctl("restore", realName, "--remove", "--yes")
	}
	g.ssh("cd /; runuser -u postgres -- /usr/lib/postgresql/15/bin/pg_amcheck --install-missing --heapallindexed --all")
}

// awaitReplicaWhileRunningTwice waits until the guest is degraded only because of its recovery instance.
func (g *idleGuest) awaitReplicaWhileRunningTwice() {
	g.t.Helper()
	eventually(g.t, 15*time.Minute, "a guest whose replica is in sync", func() error {
		l, err := realLine()
		if err == nil && !strings.Contains(l.Reason, "also running as a recovery instance") {
			err = fmt.Errorf("%+v", l)
		}
		g.host = l.Host
		return err
	})
}
