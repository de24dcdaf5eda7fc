//go:build lab

package lab

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"image/png"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// archivedWriter is the guest db, which runs guest/writer.s, and its archive.
type archivedWriter struct {
	*farSite
	*proven
}

// The archive of these tests takes a point every few seconds, and checks all of them each minute.
var frequentPoints = []string{`every = "6s"`, `keep_all = "15m"`, `check_every = "1m"`, `boot_wait = "5s"`}

const writerData = 64 << 20

func newArchivedWriter(t *testing.T) archivedWriter {
	emptyLab(t)
	t.Setenv("FTLAB_FAILOVER", "auto")
	lab(t, "configure")
	t.Cleanup((&realGuest{t: t}).tell)
	p := &proven{requiredGuest: &requiredGuest{protectedGuest: &protectedGuest{at: realAsks}, host: "host-a", replica: "host-c"}, image: "/var/lib/libvirt/images/db.img"}
	p.settled(t)
	sector := filepath.Join(t.TempDir(), "writer")
	_, err := outputOf("sh", "-ec", "as --32 -o $0.o guest/writer.s; ld -m elf_i386 -Ttext 0x7c00 --oformat binary -o $0 $0.o", sector)
	code, err2 := os.ReadFile(sector)
	image := make([]byte, 8<<20+writerData)
	copy(image, code)
	rand.Read(image[8<<20:])
	if err := errors.Join(err, err2, os.WriteFile(outside(p.host, p.image), image, 0o644), os.Truncate(outside(p.host, p.image), 1<<30)); err != nil {
		t.Fatal(err)
	}
	p.start(t, realName, `<iothreads>1</iothreads><os><type machine="pc">hvm</type></os><devices>
		<disk type="file"><driver type="raw" iothread="1"/><source file="`+p.image+`"/><target dev="vda"/></disk>
		<interface type="bridge"><source bridge="br0"/><model type="virtio"/><rom enabled="no"/></interface>
		<serial type="file"><source path="`+consoleOf(realName)+`" append="on"/></serial><video><model type="vga"/></video></devices>`)
	return archivedWriter{proven: p}
}

var acknowledgedRecord = regexp.MustCompile(`W([0-9a-f]{8})\n`)

// acknowledged returns the newest record that the guest has written, on any host.
func (archivedWriter) acknowledged() (newest uint32) {
	for _, h := range hosts {
		console, _ := os.ReadFile(outside(h, consoleOf(realName)))
		for _, found := range acknowledgedRecord.FindAllStringSubmatch(strings.ReplaceAll(string(console), ".", ""), -1) {
			n, _ := strconv.ParseUint(found[1], 16, 32)
			newest = max(newest, uint32(n))
		}
	}
	return newest
}

// newestIn returns the newest record in an image on the archive, and whether each earlier one of the ring is there.
func (w archivedWriter) newestIn(image string) (newest uint32, whole bool) {
	w.sh(`qemu-img dd -U -f qcow2 if=$1 of=/var/lib/ring bs=1M count=6`, image)
	disk, _ := os.ReadFile(outside(archiveHost, "/var/lib/ring"))
	found := map[uint32]bool{0: true}
	for slot := range 128 {
		record := binary.LittleEndian.Uint32(disk[(2048+64*slot)*512:])
		found[record], newest = true, max(newest, record)
	}
	for record := newest; record > 0 && newest-record < 128; record-- {
		if !found[record] {
			return newest, false
		}
	}
	return newest, true
}

// wantCurrent requires the next point to have each record that was acknowledged before it.
func (w archivedWriter) wantCurrent() (newest uint32, taken time.Time) {
	w.t.Helper()
	before, point := w.acknowledged(), w.nextPoint(realName)
	newest, whole := w.newestIn(fmt.Sprintf("%s/%s/%08d-vda.qcow2", archiveDir, w.points(realName).UUID, point.Number))
	if before == 0 || newest < before || !whole {
		fatalf(w.t, "point %d ends with record %d, whole %v; %d was acknowledged before", point.Number, newest, whole, before)
	}
	return newest, point.Taken
}

// wantRunning requires a restored guest to write beyond a record.
func (w archivedWriter) wantRunning(name string, record uint32) {
	w.t.Helper()
	image := w.sh(`virsh -q domblklist $1 | awk '{print $2}'`, name)
	eventually(w.t, time.Minute, name+" writes", func() error {
		if newest, _ := w.newestIn(image); newest <= record {
			return fmt.Errorf("record %d", newest)
		}
		return nil
	})
}

// The story of make lab-archive, with a guest that boots in a moment.
//
//test:long
//test:long-debian13
func TestAnArchive(t *testing.T) {
	w := newArchivedWriter(t)
	w.farSite = newFarSite(t, realName)
	s, guest := w.farSite, &realGuest{t: t}
	generation := w.line(t, realName).Protection.Generation
	s.restart(frequentPoints...)
	s.awaitGrowth(20)
	s.kill()
	const rest = 64 + 4 - 16 + 1 // MiB: data and records, less what was flushed, and framing
	s.goesOnAfter("a kill during the first pull", realName, rest, func() { s.restart(frequentPoints...) })
	early, then := w.wantCurrent()
	pulls, _ := s.pulls()
	t.Logf("the first pull has filled %.2f of the link: %+v\n%s%s", pulls[0].shareOfLink(), pulls, must(t, "status", realName), must(t, "points"))
	if has := guest.line().Archived; len(has) != 1 {
		errorf(t, "the status has %+v", has)
	}

	s.goesOnAfter("a cut link", realName, 2, func() {
		lab(t, "link", string(archiveHost), "down", "mgmt")
		s.wantAlarm(ft.AlarmArchive, true)
		lab(t, "link", string(archiveHost), "up", "mgmt")
	})
	s.wantAlarm(ft.AlarmArchive, false)
	if now := w.line(t, realName).Protection.Generation; now != generation {
		errorf(t, "the guest has lost its replica: generation %d, was %d", now, generation)
	}
	s.goesOnAfter("a switchover", realName, 2, func() { must(t, "switch", realName, "--yes") })
	w.wantCurrent()
	if nodes, err := virshOn("host-c", "qemu-monitor-command", realName, `{"execute":"query-named-block-nodes"}`); err != nil || strings.Contains(nodes, "ftagent-point") {
		errorf(t, "the guest's own QEMU has bitmaps of the archive: %v", err)
	}

	s.refuses("is running in the cluster", "restore", realName, "--network", "br0", "--yes")
	t.Log(s.ftctl("restore", realName, "--at", then.Format(time.RFC3339), "--to", "/var/lib/out"))
	if newest, _ := w.newestIn("/var/lib/out/ftagent-restored-db/vda.qcow2"); newest != early {
		errorf(t, "the earlier point ends with record %d, want %d", newest, early)
	}
	s.refuses("will not be overwritten", "restore", realName, "--to", "/var/lib/out")
	s.restoreRottenNamesake()
	s.killWhileMerging(realName, `every = "6s"`, `keep_all = "20s"`)
	s.restart(frequentPoints...)

	s.goesOnAfter("a failover", realName, 2, func() {
		lab(t, "crash", "host-c")
		eventually(t, 3*time.Minute, "the failover", func() error {
			if l, err := realLine(); err != nil || l.Host != "host-a" || l.State != overview.ServiceRunning {
				return fmt.Errorf("%+v: %w", l, err)
			}
			return nil
		})
		powerOn(t, "host-c")
		guest.awaitProtection()
	})
	w.wantCurrent()
	s.age(realName)
	s.restart(frequentPoints...)
	must(t, "stop", "--all", "--yes") // restore --all would leave off a guest that was stopped individually
	last, _ := w.wantCurrent()
	s.goesOnAfter("a reboot of the replica's host while the guest is off", realName, 2, func() {
		replica := guest.line().Replica
		lab(t, "shutdown", string(replica))
		powerOn(t, replica)
	})
	w.wantCurrent()

	s.loseCluster()
	t.Log(s.ftctl("points", realName))
	if has := s.points(realName); has.Points != len(has.List) {
		errorf(t, "some points are damaged")
	}
	s.wantOld(realName)
	s.kill()
	s.byTheManual()
	w.wantRunning("ftagent-restored-db", last)
	s.refuses("will not be overwritten", "restore", realName)
	s.sh("virsh destroy ftagent-restored-db; virsh undefine ftagent-restored-db")
	began := time.Now()
	t.Log(s.ftctl("restore", "--all", "--yes"), time.Since(began))
	w.wantRunning("ftagent-restored-db", last)
	if doc := s.sh("virsh dumpxml ftagent-restored-db"); regexp.MustCompile("<interface|<metadata|<uuid>" + s.points(realName).UUID).MatchString(doc) {
		errorf(t, "the restored guest has a network, metadata or the old UUID:\n%s", doc)
	}
	s.ftctl("restore", realName, "--as", "online", "--network", "br0", "--yes")
	s.sh("virsh domiflist ftagent-restored-online | grep br0")
}

// restoreRottenNamesake gives the archive a former guest with the name of the one that runs, and lets its oldest image rot.
func (s *farSite) restoreRottenNamesake() {
	const former = "0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4e"
	s.kill()
	s.sh(`cd $1; cp -a $2 $3; images=($3/0*-vda.qcow2); echo rot | dd of=${images[0]} bs=1M seek=32 conv=notrunc`, archiveDir, s.points(realName).UUID, former)
	defer s.sh("rm -r " + archiveDir + "/" + former)
	if out, errs, code := s.try("restore", former, "--network", "br0", "--dry-run"); code != 0 || !strings.Contains(errs, "another guest named db is running") {
		errorf(s.t, "a network for a namesake: exit %d, want 0 and a warning\n%s%s", code, out, errs)
	}
	out, errs, code := s.try("restore", former, "--to", "/var/lib/rotten")
	if s.t.Log(out, errs); code != 1 || !strings.Contains(errs, "-vda.qcow2") || s.sh("find /var/lib -path '/var/lib/rotten/*'") != "" {
		errorf(s.t, "an export of a rotten point: exit %d, want 1, the image's name, and no files", code)
	}
}

// A guest with UEFI, a TPM and an encrypted disk is restored. The archive reads only its own guests, and only until it is removed. Both
// schedules of test boots leave their records.
//
//test:long
//test:long-debian13
func TestAnArchiveWithSecretsAndTestBoots(t *testing.T) {
	w := newArchivedWriter(t)
	const name, image = "vault", "/var/lib/libvirt/images/vault.qcow2"
	if err := giveSecret(w.host, w.replica); err != nil {
		t.Fatal(err)
	}
	err := makeEncrypted("./lab", "exec", string(w.host), "sh", "-ec", `qemu-img create --object secret,id=s,data=$1 -f qcow2 -o encrypt.format=luks,encrypt.key-secret=s,encrypt.iter-time=10 $0 8M
		qemu-io --object secret,id=s,data=$1 --image-opts driver=qcow2,encrypt.key-secret=s,file.filename=$0 -c "write -P 0x51 1M 1M"`, image, passphrase)
	if err != nil {
		t.Fatal(err)
	}
	w.start(t, name, `<os firmware="efi"><type machine="pc">hvm</type></os><devices><tpm><backend type="emulator" version="2.0"/></tpm>
		<channel type="unix"><target type="virtio" name="org.qemu.guest_agent.0"/></channel><video><model type="vga"/></video>
		<disk type="file"><driver type="qcow2"/><source file="`+image+`"/><target dev="vda"/>
		<encryption format="luks"><secret type="passphrase" uuid="`+secretUUID+`"/></encryption></disk></devices>`)
	lab(t, "virsh", string(w.host), "suspend", name)
	s := newFarSite(t, name)
	s.restart(`every = "20s"`, `keep_all = "15m"`)
	s.nextPoint(name)
	s.nextPoint(name)
	s.wantAlarm(ft.AlarmPassphrase, true)
	must(t, "archive", "acknowledge", "far", "--yes")
	s.wantAlarm(ft.AlarmPassphrase, false)
	s.age(name)
	must(t, "stop", name, "--force", "--yes")
	lab(t, "shutdown", string(w.replica)) // so the point that is restored below is from images that no QEMU has open
	powerOn(t, w.replica)
	s.restart(`every = "20s"`, `keep_all = "15m"`)
	s.nextPoint(name)
	s.kill()
	s.wantOld(name)
	if has := s.points(realName); has.Points > 0 {
		errorf(t, "the archive has a guest that is not opened to it")
	}
	t.Log(s.ftctl("restore", name))
	s.sh(`virsh suspend $1; virsh domstats --backing $1 | grep rd.bytes; virsh qemu-monitor-command $1 --hmp 'qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "read -P 0x51 1M 1M"'
		grep "read 1048576/" /var/log/libvirt/qemu/$1.log; virsh dumpxml $1 | grep "<nvram.*vars.fd"; virsh destroy $1
		! grep -r -e "verification failed" -e QQQQQQQQQQQQQQQQ /var/log/libvirt/qemu `+archiveDir, "ftagent-restored-"+name)
	if endorsement(t, tpmFile(t, archiveHost, "tpm2-00.permall")) != endorsement(t, tpmFile(t, w.host, "tpm2-00.permall")) {
		errorf(t, "the restored guest has another TPM")
	}

	s.join("--all")
	s.restart(`every = "20s"`, `keep_all = "15m"`, `boot_every = "1h"`, `boot_wait = "5s"`)
	s.wantAlarm(ft.AlarmTestBoot, true) // vault has a channel, and no guest agent
	s.wantEncryptedScreenshot(name)
	if said := must(t, "unprotect", name, "--yes"); !strings.Contains(said, "will no longer be backed up") {
		errorf(t, "unprotect does not say that the points end:\n%s", said)
	}
	s.wantAlarm(ft.AlarmArchive, true)
	t.Setenv("FTLAB_BOOT_EVERY", "1h")
	lab(t, "configure")
	eventually(t, 3*time.Minute, "both test boots", func() error {
		l, err := realLine()
		if err != nil || l.TestBoot == nil || len(l.Archived) == 0 || l.Archived[0].TestBoot == nil {
			return fmt.Errorf("%+v: %w", l, err)
		}
		keeper, file, _ := strings.Cut(l.TestBoot.File, ":")
		return errors.Join(hasPassed(l.TestBoot, outside(ft.HostID(keeper), file)), hasPassed(l.Archived[0].TestBoot, outside(archiveHost, l.Archived[0].TestBoot.File)))
	})
	s.nextPoint(realName)
	t.Log(must(t, "status", realName), must(t, "archive", "remove", "far", "--config", s.authority, "--yes"))
	t.Log(must(t, "archive", "acknowledge", "far", "--yes"))
	eventually(t, time.Minute, "a refused certificate", func() error { return labErr("exec", string(archiveHost), "grep", "bad certificate", archiveLog) })
}

// wantEncryptedScreenshot decrypts the screen of a guest's only test boot, with the manual's command.
func (s *farSite) wantEncryptedScreenshot(guest string) {
	s.sh(`cd $1/test-boots; [ -z "$(find . -name '*.png')" ]
		openssl enc -d -aes-256-ctr -pbkdf2 -pass file:/etc/ftagent-archive/passphrase -in *.png.enc -out /var/lib/screen.png`, archiveDir+"/"+s.points(guest).UUID)
	screen, _ := os.ReadFile(outside(archiveHost, "/var/lib/screen.png"))
	if _, err := png.Decode(bytes.NewReader(screen)); err != nil {
		errorf(s.t, "the screenshot of %s: %v", guest, err)
	}
}

func hasPassed(record *ft.TestBootOutcome, file string) error {
	if record.Failed() {
		return errors.New(record.Error)
	}
	screen, _ := os.ReadFile(strings.TrimSuffix(file, "json") + "png")
	_, err := png.Decode(bytes.NewReader(screen))
	return err
}
