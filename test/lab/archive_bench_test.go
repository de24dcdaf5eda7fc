//go:build lab

package lab

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/archive/store"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

const (
	// sampleMiB is the amount of real files in the benchmark's disk. A larger disk repeats them with other byte values, which
	// compress equally well and which restic cannot deduplicate.
	sampleMiB = 512
	// changeMiB is the size of each change between two backups.
	changeMiB = 32

	benchedHost, benchedReplica = ft.HostID("host-a"), ft.HostID("host-c")
	benchedImage                = "/var/lib/libvirt/images/db.img"
)

// BenchmarkArchive backs up and restores one disk with an archive and with restic. Each ratio is the archive's figure divided
// by restic's. The guest's host and the archive are connected by a link without delay.
func BenchmarkArchive(b *testing.B) {
	install(b, "/usr/bin/restic", "restic")
	for _, dataMiB := range []int{sampleMiB, 10 * sampleMiB} {
		b.Run(fmt.Sprint(dataMiB, "MiB"), func(b *testing.B) {
			a := newArchiveBench(b, dataMiB)
			a.firstBackup()
			a.incrementalBackup()
			a.export()
			a.file()
			a.rollback()
			a.returnFromArchive()
			b.ReportMetric(0, "ns/op")
		})
	}
}

// archiveBench is a protected guest without a system, whose disk is backed up by an archive and by restic.
type archiveBench struct {
	*farSite
	b       *testing.B
	scratch string // has restic's repository
	sample  []byte
	changes byte // how often the guest's disk was changed
}

func newArchiveBench(b *testing.B, dataMiB int) *archiveBench {
	emptyLab(b)
	a := &archiveBench{b: b, scratch: b.TempDir()}
	a.writeImage(dataMiB)
	const definition = `<domain type="qemu"><name>db</name><memory unit="MiB">32</memory><os><type machine="pc">hvm</type></os><devices>
		<disk type="file"><driver type="raw"/><source file="` + benchedImage + `"/><target dev="vda"/></disk>
		<interface type="bridge"><source bridge="br0"/><model type="virtio"/><rom enabled="no"/></interface></devices></domain>`
	lab(b, "exec", string(benchedHost), "sh", "-ec", `virsh -q pool-refresh default; echo "$0" >/run/db.xml; virsh -q define /run/db.xml; virsh -q start db`, definition)
	protect := []string{"protect", realName, "--kind", "mirror", "--to", string(benchedReplica), "--yes"}
	eventually(b, time.Minute, "the leader sees the guest", func() error { return typed(append(protect, "--dry-run")...) })
	must(b, protect...)
	a.awaitReplica()
	a.farSite = newArchiveHost(b)
	a.join("--all")
	a.restic("init")
	return a
}

// writeImage creates an ext4 file system with source code and programs of this machine, and the small file /witness.
func (a *archiveBench) writeImage(dataMiB int) {
	files := a.b.TempDir()
	defer os.RemoveAll(files)
	a.shell(`tar -c "$(go env GOROOT)/src" /usr/bin /usr/lib | head -c $1M >$0/0; echo found >$0/witness`, files, strconv.Itoa(sampleMiB))
	sample, err := os.ReadFile(files + "/0")
	if err != nil || len(sample) != sampleMiB<<20 {
		fatalf(a.b, "the sample has %d bytes: %v", len(sample), err)
	}
	a.sample = sample
	for n := 1; n < dataMiB/sampleMiB; n++ {
		a.writeVariant(filepath.Join(files, strconv.Itoa(n)), sample, byte(n))
	}
	a.shell(`mkfs.ext4 -qF -O ^has_journal -T largefile -d $0 $1 $2M`, files, outside(benchedHost, benchedImage), strconv.Itoa(dataMiB+dataMiB/32))
}

// writeVariant writes data to a file, and flips the bits of key in each byte.
func (a *archiveBench) writeVariant(file string, data []byte, key byte) {
	variant := make([]byte, len(data))
	for i := range data {
		variant[i] = data[i] ^ key
	}
	if err := os.WriteFile(file, variant, 0o644); err != nil {
		a.b.Fatal(err)
	}
}

func (a *archiveBench) shell(script string, args ...string) {
	if _, err := outputOf("sh", append([]string{"-ec", script}, args...)...); err != nil {
		a.b.Fatal(err)
	}
}

func (a *archiveBench) awaitReplica() {
	eventually(a.b, 3*time.Minute, "a protected guest", func() error {
		l, err := realLine()
		if err == nil && l.Protection != overview.ProtectionLevelProtected {
			err = fmt.Errorf("%+v", l)
		}
		return err
	})
}

// change has a guest overwrite changeMiB of its disk with new data.
func (a *archiveBench) change(host ft.HostID, guest string) {
	a.changes++
	a.writeVariant(filepath.Join(dir, "shared/change"), a.sample[256<<20:][:changeMiB<<20], 128+a.changes)
	for _, command := range []string{fmt.Sprintf("write -s /run/lab/shared/change 256M %dM", changeMiB), "flush"} {
		lab(a.b, "virsh", string(host), "qemu-monitor-command", guest, "--hmp", `qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "`+command+`"`)
	}
}

// restic runs restic with its default settings, and returns the elapsed time and the CPU time in seconds.
func (a *archiveBench) restic(args ...string) (elapsed, cpu float64) {
	cmd := exec.Command("restic", args...)
	cmd.Env = append(os.Environ(), "RESTIC_PASSWORD=benchmark", "RESTIC_REPOSITORY="+a.scratch+"/repository", "RESTIC_CACHE_DIR="+a.scratch+"/cache")
	elapsed = secondsOf(func() {
		if out, errs, code := command(a.b, cmd); code != 0 {
			fatalf(a.b, "restic %s: exit %d\n%s%s", args, code, out, errs)
		}
	})
	return elapsed, (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
}

func secondsOf(work func()) float64 {
	began := time.Now()
	work()
	return time.Since(began).Seconds()
}

// report prints a figure at once, because the testing package would cut a long log short.
func (a *archiveBench) report(name string, ours float64, unit string) {
	fmt.Printf("%-36s %8.2f %s\n", name, ours, unit)
}

func (a *archiveBench) compare(name string, ours, restic float64, unit string) {
	a.report(name, ours, fmt.Sprintf("%-3s   restic %8.2f   ratio %.2f", unit, restic, ours/restic))
}

// cpuOf returns the CPU seconds that a host's processes of ftagent and QEMU have used so far, including those that have exited.
func (a *archiveBench) cpuOf(host ft.HostID) (seconds float64) {
	for stat := range strings.Lines(lab(a.b, "exec", string(host), "sh", "-c", `grep -hsE '^[0-9]+ \((ftagent|qemu)' /proc/[0-9]*/stat || true`)) {
		var user, system, childrenUser, childrenSystem float64
		_, fields, _ := strings.Cut(stat, ") ")
		fmt.Sscan(strings.Join(strings.Fields(fields)[11:], " "), &user, &system, &childrenUser, &childrenSystem)
		seconds += (user + system + childrenUser + childrenSystem) / 100
	}
	return seconds
}

// mibIn returns the disk space that the files in a directory use.
func mibIn(dir string) (mib float64) {
	filepath.WalkDir(dir, func(file string, _ fs.DirEntry, _ error) error {
		var stat syscall.Stat_t
		syscall.Stat(file, &stat) // a file that has vanished uses no space
		mib += float64(stat.Blocks) / 2048
		return nil
	})
	return mib
}

// hasDueMerges reports whether the archive still has to rewrite an image.
func (a *archiveBench) hasDueMerges() bool {
	guests, err := store.Store{Dir: outside(archiveHost, archiveDir)}.Guests()
	if err != nil || len(guests) != 1 {
		fatalf(a.b, "the archive has the guests %v: %v", guests, err)
	}
	inventory, err := guests[0].Inventory()
	due, err2 := guests[0].DueMerges(inventory)
	if err := cmp.Or(err, err2); err != nil {
		a.b.Fatal(err)
	}
	return len(due) > 0
}

// backupCost is what a backup has cost. The times are in seconds.
type backupCost struct {
	loggedPull
	hostCPU, archiveCPU float64
	mergeCPU            float64 // on the archive, after the restore point was listed
	peakMiB             float64 // of the archive's directory
}

// backup calls start, and measures until the archive has taken another restore point and has finished its merges.
func (a *archiveBench) backup(start func()) (cost backupCost) {
	await := func(isDone func() bool) {
		for began := time.Now(); !isDone(); <-time.After(50 * time.Millisecond) {
			cost.peakMiB = max(cost.peakMiB, mibIn(outside(archiveHost, archiveDir)))
			if time.Since(began) > 10*time.Minute {
				fatalf(a.b, "the backup has not finished")
			}
		}
	}
	earlier, _ := a.pulls()
	hostBefore, archiveBefore := a.cpuOf(benchedReplica), a.cpuOf(archiveHost)
	start()
	await(func() bool { pulls, _ := a.pulls(); return len(pulls) > len(earlier) })
	cost.archiveCPU = a.cpuOf(archiveHost) - archiveBefore
	cost.hostCPU = a.cpuOf(benchedReplica) - hostBefore
	await(func() bool { return !a.hasDueMerges() })
	cost.mergeCPU = a.cpuOf(archiveHost) - archiveBefore - cost.archiveCPU
	pulls, _ := a.pulls()
	cost.loggedPull = pulls[len(earlier)]
	return cost
}

func (a *archiveBench) firstBackup() {
	elapsed, cpu := a.restic("backup", outside(benchedHost, benchedImage))
	space := mibIn(a.scratch + "/repository")
	cost := a.backup(func() { a.restart(rarePoints...) })
	a.compare("first backup, elapsed", cost.TookMS/1000, elapsed, "s")
	a.compare("first backup, CPU of the host", cost.hostCPU, cpu, "s")
	a.compare("first backup, CPU of the archive", cost.archiveCPU, cpu, "s")
	a.compare("first backup, CPU of later merges", cost.mergeCPU, cpu, "s")
	a.compare("first backup, transferred", float64(cost.Received)/(1<<20), space, "MiB")
	a.compare("first backup, peak space", cost.peakMiB, space, "MiB")
	a.compare("first backup, final space", mibIn(outside(archiveHost, archiveDir)), space, "MiB")
}

// file reads the first restore point, because a change may destroy the file system.
func (a *archiveBench) file() {
	args := withGuestfish(a.b, "--at", "1", "--file", "/dev/sda:/witness", "--to", a.scratch)
	a.report("--file", secondsOf(func() { must(a.b, args...) }), "s")
	a.shell(`grep found $0/witness`, a.scratch)
}

func (a *archiveBench) incrementalBackup() {
	a.change(benchedHost, realName)
	elapsed, cpu := a.restic("backup", outside(benchedHost, benchedImage))
	cost := a.backup(func() { pointNow(a.b) })
	a.compare("incremental backup, elapsed", cost.TookMS/1000, elapsed, "s")
	a.compare("incremental backup, all CPU", cost.hostCPU+cost.archiveCPU+cost.mergeCPU, cpu, "s")
}

func (a *archiveBench) export() {
	elapsed, _ := a.restic("restore", "latest", "--target", a.scratch+"/restored")
	a.shell(`rm -r $0/restored`, a.scratch)
	a.compare("restore --to, elapsed", secondsOf(func() { a.ftctl("restore", realName, "--to", "/var/lib/out") }), elapsed, "s")
	a.shell(`qemu-img compare -U $0/*/vda.qcow2 $1; rm -r $0`, outside(archiveHost, "/var/lib/out"), outside(benchedHost, benchedImage))
}

// rollback undoes the change, and then restores the whole disk as a new guest, as after the loss of all hosts.
func (a *archiveBench) rollback() {
	a.restore("rollback", inPlace(1)...)
	a.awaitReplica()
	a.restore("restore as a new guest", inPlace(1, "--as", "copy")...)
}

// returnFromArchive boots the guest on the archive, changes its disk there, and returns it to the cluster.
func (a *archiveBench) returnFromArchive() {
	must(a.b, "stop", realName, "--force", "--yes")
	a.ftctl("restore", realName, "--network", "br0", "--yes")
	a.change(archiveHost, recoveryInstanceName)
	a.sh("virsh destroy " + recoveryInstanceName)
	a.restore("return with --home", realName, "--home")
}

func (a *archiveBench) restore(name string, args ...string) {
	var progress ft.RestoreProgress
	elapsed := secondsOf(func() { progress = restoreInCluster(a.b, args...) })
	a.report(name+", elapsed", elapsed, fmt.Sprintf("s     %d MiB transferred, guest off for %.1f s", progress.SentBytes>>20, progress.DownS))
}
