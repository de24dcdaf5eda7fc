//go:build lab

package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// A row is a guest of the takeover test, with what must be true of it. Its methods return errors and do not end the test,
// so that one row fails alone.
type row struct {
	shape *shape
	event *event
	way   *way

	number     int // in its batch
	name       string
	host       ft.HostID   // where it runs
	replica    ft.HostID   // the one of replicas that the test deals with
	replicas   []ft.HostID // when they were last seen in sync
	generation int         // of its replica, when that was last seen in sync
	disks      []*model
	rounds     int // of writes
	boots      int
	definition string       // when it left its first host
	revert     func() error // returns it to its snapshot
	err        error        // the first
}

func (r *row) String() string { return r.shape.name + "," + r.event.name + "," + r.way.name }

// outputOf runs a program and returns what it has printed.
func outputOf(program string, args ...string) (string, error) {
	out, err := exec.Command("timeout", append([]string{"180", program}, args...)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s %.200s: %w: %s", filepath.Base(program), strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func libvirtOf(h ft.HostID) string {
	return "qemu:///system?socket=" + filepath.Join(dir, "run", string(h), "libvirt/libvirt-sock")
}

func virshOn(h ft.HostID, args ...string) (string, error) {
	return outputOf("virsh", append([]string{"-q", "-k0", "-c", libvirtOf(h)}, args...)...)
}

func (r *row) virsh(args ...string) (string, error) { return virshOn(r.host, args...) }

// do runs virsh commands on the guest's host, until one fails.
func (r *row) do(commands ...[]string) error {
	for _, c := range commands {
		if _, err := r.virsh(c...); err != nil {
			return err
		}
	}
	return nil
}

// outside returns where a host's file below /var is on this machine. A disk of a set speed is only there while its host is up.
func outside(h ft.HostID, path string) string {
	state := filepath.Join(dir, "host", string(h))
	if _, err := os.Stat(filepath.Join(state, "disk")); err == nil && strings.HasPrefix(path, "/var/lib/libvirt/images") {
		record, _ := os.ReadFile(filepath.Join(dir, string(h)+".pid")) // without it, the caller finds no such file
		pid, _, _ := strings.Cut(string(record), " ")
		return "/proc/" + pid + "/root" + path
	}
	return filepath.Join(state, strings.TrimPrefix(path, "/var"))
}

// soon is eventually for a row: it returns the last error. The limit allows for the resyncs of a whole batch, one after
// the other.
func soon(try func() error) error {
	for began := time.Now(); ; {
		err := try()
		if err == nil || time.Since(began) > 4*time.Minute {
			return err
		}
		<-time.After(max(200*time.Millisecond, min(3*time.Second, time.Since(began)/15)))
	}
}

// operator types one command at a time, because the leader runs one plan at a time.
var operator sync.Mutex

// typed runs ftctl. It asks again while the leader refuses (exit code 5), which changes nothing: the leader may not have
// heard yet what the test has just done. A command that fails is not repeated.
func typed(args ...string) error {
	_, err := answerTo(args...)
	return err
}

// answerTo is typed, and also returns what ftctl has printed.
func answerTo(args ...string) (out string, err error) {
	_ = soon(func() error { // its result is err
		operator.Lock()
		defer operator.Unlock()
		out, err = outputOf(bin("ftctl"), append([]string{"--socket", socket("host-a")}, args...)...)
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 5 {
			return err
		}
		return nil
	})
	return out, err
}

// pair returns the guest's line in ftctl status.
func (r *row) pair() (overview.PairStatus, error) {
	var s overview.Status
	out, err := exec.Command(bin("ftctl"), "--socket", socket("host-a"), "status", "-o", "json").Output()
	if err == nil {
		err = json.Unmarshal(out, &s)
	}
	if err != nil {
		return overview.PairStatus{}, fmt.Errorf("ftctl status: %w", err)
	}
	for _, l := range s.Pairs {
		if l.Name == r.name && l.Primary != nil && l.Protection != nil {
			return l, nil
		}
	}
	return overview.PairStatus{}, errors.New("ftctl status does not show it as protected")
}

// inSync waits until ftctl calls the guest protected, by a replica of a generation above the given one.
func (r *row) inSync(above int) error {
	return soon(func() error {
		l, err := r.pair()
		if err != nil {
			return err
		}
		if l.Status != ft.PairCompliant || l.Primary.Host != r.host || len(l.Secondaries) == 0 ||
			l.Protection.State != ft.ProtectionProtected || l.Protection.Generation <= above {
			return fmt.Errorf("want it protected on %s, above generation %d: on %s it is %s %s %+v", r.host, above, l.Primary.Host, l.Status, l.Reason, *l.Protection)
		}
		return r.recordReplicas(l)
	})
}

// recordReplicas records where the replicas of a protected guest are. It fails unless all requested replicas are in sync.
func (r *row) recordReplicas(l overview.PairStatus) error {
	set := summary.SetOf(&l)
	if summary.HasReplicaCount(&l) && !set.Complete() || set.Wanted < len(r.replicas) {
		return fmt.Errorf("%s has %v: %+v", r.name, set, set.All)
	}
	if r.replicas, r.generation = set.Hosts(), l.Protection.Generation; !set.On(r.replica) {
		r.replica = l.FirstSecondary().Host
	}
	return nil
}

// protectOn gives the guest a replica on each of some hosts.
func (r *row) protectOn(some ...ft.HostID) error {
	for i, h := range some {
		if err := typed("protect", r.name, "--kind", "mirror", "--replicas", strconv.Itoa(i+1), "--to", string(h), "--yes"); err != nil {
			return err
		}
	}
	return r.inSync(0)
}

// unprotected waits until ftctl says that the guest runs without a replica, or the leader has resynced that already.
func (r *row) unprotected() error {
	return soon(func() error {
		l, err := r.pair()
		if err != nil || l.Protection.Generation > r.generation || summary.SetOf(&l).Short() {
			return err
		}
		if l.Status != ft.PairUnprotected || l.Protection.State != ft.ProtectionUnprotected {
			return fmt.Errorf("want it unprotected: it is %s %s %+v", l.Status, l.Reason, *l.Protection)
		}
		return nil
	})
}

// protectAgain waits until a guest that has lost its replica has another. Nothing is typed.
func (r *row) protectAgain() error { return r.inSync(r.generation) }

// protectedAfterStart waits until the new QEMU of a guest is protected, whether it has kept its replica or got another.
func (r *row) protectedAfterStart() error {
	return errors.Join(r.bitmaps(`"top-`, `"target\d`), r.inSync(0))
}

// hasKeptReplica is like protectedAfterStart, but fails if the guest has needed a resync.
func (r *row) hasKeptReplica() error {
	before := r.generation
	err := r.protectedAfterStart()
	if err == nil && r.generation != before {
		err = fmt.Errorf("its replica has the generation %d, want %d", r.generation, before)
	}
	return err
}

// start starts the guest. Its firmware has run when it returns.
func (r *row) start() error {
	r.boots++
	if _, err := r.virsh("start", r.name); err != nil {
		return err
	}
	return r.hasVariables()
}

// restart gives the guest a new QEMU.
func (r *row) restart() error {
	if _, err := r.virsh("destroy", r.name); err != nil {
		return err
	}
	return r.start()
}

// switchOver moves the running guest to the host of its replica.
func (r *row) switchOver() error {
	r.host, r.replica = r.replica, r.host
	if len(r.replicas) > 1 {
		return typed("switch", r.name, "--to", string(r.host), "--leave-snapshots", "--yes")
	}
	return typed("switch", r.name, "--leave-snapshots", "--yes")
}

// follow waits until ftctl shows the guest on the host of one of its replicas, and records that host.
func (r *row) follow() error {
	return soon(func() error {
		l, err := r.pair()
		if err != nil {
			return err
		}
		if !slices.Contains(r.replicas, l.Primary.Host) {
			return fmt.Errorf("want it on one of %v: on %s it is %+v", r.replicas, l.Primary.Host, *l.Protection)
		}
		r.host = l.Primary.Host
		return nil
	})
}

// define defines the guest on its host.
func (r *row) define(doc string) error {
	file := filepath.Join(dir, r.name+".xml")
	if err := os.WriteFile(file, []byte(doc), 0o600); err != nil {
		return err
	}
	return r.do([]string{"define", file})
}

const lastChange = "changed after the event"

// describe changes the guest's definition. When the replica has this change, it has those of the event, too.
func (r *row) describe() error { return r.do([]string{"desc", r.name, "--config", lastChange}) }

func (r *row) described() error {
	return soon(func() error {
		if err := r.inSync(0); err != nil {
			return err
		}
		for _, h := range r.replicas {
			if doc, err := virshOn(h, "dumpxml", "--inactive", r.name); err != nil || !strings.Contains(doc, lastChange) {
				return errors.Join(fmt.Errorf("%s has an older one", h), err)
			}
		}
		return nil
	})
}

// leaves records the definition of the guest, which must be protected.
func (r *row) leaves() (err error) {
	if r.definition, err = r.virsh("dumpxml", "--inactive", r.name); err != nil {
		return err
	}
	return r.inSync(0)
}

// arrived checks everything about the guest on its new host.
func (r *row) arrived() error {
	doc, err := r.virsh("dumpxml", "--inactive", r.name)
	if err != nil {
		return err
	}
	if diff := cmp.Diff(ownersPart(doc), ownersPart(r.definition)); diff != "" {
		err = fmt.Errorf("its definition has changed (-got +want):\n%s", diff)
	}
	return errors.Join(err, r.compare(), r.hasVariables(), r.hasVersion3(doc), soon(func() error { return r.hasLinks(doc) }))
}

var (
	ourMetadata  = regexp.MustCompile(`(?s)<(\w+:)?pair [^>]*ftagent[^>]*?(/>|>.*</(\w+:)?pair>)|</?metadata/?>`)
	writableDisk = regexp.MustCompile(`(?s)<disk type='\w+' device='disk'.*?</disk>`)
	imageOfDisk  = regexp.MustCompile(`(?s)<backingStore .*</backingStore>|<backingStore/>|<source [^>]*>| type='(qcow2|raw)'`)
	qcow2Image   = regexp.MustCompile(`<driver name='qemu' type='qcow2'[^>]*>\s*<source file='([^']+)'`)
	macvtapMAC   = regexp.MustCompile(`<interface type='direct'[^>]*>\s*<mac address='([^']+)'`)
)

// ownersPart returns the lines of a definition that must be the same on all hosts. A replica is one image for each disk,
// whatever chain the guest had, so the images of disks are left out: they are judged by their bytes.
func ownersPart(doc string) (lines []string) {
	doc = ourMetadata.ReplaceAllString(doc, "")
	doc = writableDisk.ReplaceAllStringFunc(doc, func(disk string) string { return imageOfDisk.ReplaceAllString(disk, "") })
	for line := range strings.Lines(doc) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// hasVersion3 checks the guest's qcow2 images. Version 2 has no zero clusters, and no bitmaps for incremental backups.
func (r *row) hasVersion3(doc string) error {
	for _, m := range qcow2Image.FindAllStringSubmatch(doc, -1) {
		image, err := os.ReadFile(outside(r.host, m[1]))
		if err != nil {
			return err
		}
		if header := image[:min(8, len(image))]; string(header) != "QFI\xfb\x00\x00\x00\x03" {
			return fmt.Errorf("%s on %s is not qcow2 version 3: it begins with %q", m[1], r.host, header)
		}
	}
	return nil
}

// hasLinks checks that each macvtap interface of the guest is up on its host, and not on that of its replica.
// A link comes up only when the agent resumes a guest that has just been started.
func (r *row) hasLinks(doc string) error {
	for _, m := range macvtapMAC.FindAllStringSubmatch(doc, -1) {
		for _, h := range slices.DeleteFunc([]ft.HostID{r.host, r.replica}, func(h ft.HostID) bool { return h == "" }) {
			links, err := outputOf("./lab", "exec", string(h), "ip", "-oneline", "link", "show", "up", "type", "macvtap")
			if err != nil {
				return err
			}
			if up := strings.Contains(links, m[1]); up != (h == r.host) {
				return fmt.Errorf("the guest runs on %s; its macvtap interface on %s is up: %v", r.host, h, up)
			}
		}
	}
	return nil
}

var colour = regexp.MustCompile(`\x1b\[[0-9;]*m`)

// logs returns the last lines about the guest from the agents' logs.
func (r *row) logs() string {
	var all strings.Builder
	for _, h := range hosts {
		log, _ := os.ReadFile(outside(h, "/var/log/ftagent.log")) // an agent without a log has nothing to say
		lines := slices.DeleteFunc(strings.Split(colour.ReplaceAllString(string(log), ""), "\n"), func(l string) bool { return !strings.Contains(l, r.name) })
		for _, line := range lines[max(0, len(lines)-12):] {
			fmt.Fprintf(&all, "%s: %s\n", h, line)
		}
	}
	return all.String()
}
