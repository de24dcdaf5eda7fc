//go:build lab

package lab

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
)

// counted are the guests to which a writer gives one counter, always in this order. Each runs guest/counter.s.
var counted = []string{"app", "db", "dc"}

// application is a set of guests with a counter, and their archive.
type application struct {
	*farSite
	t      *testing.T
	guests []string

	longest atomic.Int64 // the longest time that a write has taken
}

// newApplication starts and protects the guests. The second runs on a host without the quorum driver, which has replicas too.
func newApplication(t *testing.T, guests ...string) *application {
	emptyLab(t)
	t.Setenv("FTLAB_REPLICATION", "1")
	lab(t, "configure")
	settled(t, "host-a")
	a := &application{farSite: newArchiveHost(t), t: t, guests: guests}
	withoutQuorum(t, "host-c")
	sector := filepath.Join(t.TempDir(), "counter")
	_, err := outputOf("sh", "-ec", "as --32 -o $0.o guest/counter.s; ld -m elf_i386 -Ttext 0x7c00 --oformat binary -o $0 $0.o; truncate -s 1M $0", sector)
	image, err2 := os.ReadFile(sector)
	places := []ft.HostID{"host-a", "host-c", "host-e", "host-b", "host-d"}
	for i, name := range guests {
		p := &proven{requiredGuest: &requiredGuest{protectedGuest: &protectedGuest{at: "host-a"}, host: places[i%5], replica: places[(i+1)%5]}}
		file := "/var/lib/libvirt/images/" + name + ".img"
		if err := errors.Join(err, err2, os.WriteFile(outside(p.host, file), image, 0o644)); err != nil {
			t.Fatal(err)
		}
		p.start(t, name, `<os><type machine="pc">hvm</type></os><devices><disk type="file"><driver type="raw"/><source file="`+file+`"/><target dev="vda"/></disk>
			<serial type="unix"><source mode="bind" path="/run/lab/shared/`+name+`.serial"/></serial></devices>`)
	}
	a.join("--all")
	return a
}

// count runs the writer until the test ends.
func (a *application) count() {
	var ports []net.Conn
	for _, name := range counted {
		port, err := net.Dial("unix", filepath.Join(dir, "shared", name+".serial"))
		if err != nil {
			a.t.Fatal(err)
		}
		context.AfterFunc(a.t.Context(), func() { port.Close() })
		ports = append(ports, port)
	}
	a.t.Cleanup(clock.Go(a.t.Context(), func(ctx context.Context) {
		for n := uint32(1); ; n++ {
			for i, port := range ports {
				if err := a.write(port, n); err != nil {
					if ctx.Err() == nil {
						a.t.Errorf("%s did not store %d: %v", counted[i], n, err)
					}
					return
				}
				_ = clock.Sleep(ctx, 2*time.Millisecond)
			}
		}
	}))
}

func (a *application) write(port net.Conn, n uint32) error {
	began := time.Now()
	failed := []byte{0}
	err := errors.Join(port.SetDeadline(began.Add(time.Minute)), binary.Write(port, binary.LittleEndian, n))
	if _, readErr := io.ReadFull(port, failed); failed[0] != 0 {
		err = errors.New("an I/O error")
	} else {
		err = cmp.Or(err, readErr)
	}
	a.longest.Store(max(a.longest.Load(), int64(time.Since(began))))
	return err
}

// killDuringHold kills the process with a PID file on a host as soon as the capture of db has started. The writes of all guests are
// then held until dc is captured too. The shell for the kill is started in advance.
func (a *application) killDuringHold(host ft.HostID, pidFile string) {
	shell := exec.Command("./lab", "exec", string(host), "bash", "-ec", `read -r pid _ <$0; echo; read -r _; kill -9 $pid`, pidFile)
	trigger, _ := shell.StdinPipe()
	ready, _ := shell.StdoutPipe()
	err := shell.Start()
	ready.Read([]byte{0})
	watcher := exec.Command("virsh", "-c", libvirtOf("host-e"), "qemu-monitor-event", "--event", "JOB_STATUS_CHANGE", "--loop", "--timeout", "60")
	events, _ := watcher.StdoutPipe()
	if err := errors.Join(err, watcher.Start()); err != nil {
		a.t.Fatal(err)
	}
	a.longest.Store(0)
	for lines := bufio.NewScanner(events); lines.Scan(); {
		if strings.Contains(lines.Text(), `"created"`) && strings.Contains(lines.Text(), "freeze-vda") {
			io.WriteString(trigger, "\n")
			break
		}
	}
	trigger.Close()
	err = shell.Wait()
	watcher.Process.Kill()
	watcher.Wait()
	if err != nil {
		fatalf(a.t, "no capture of db was seen: %v", err)
	}
}

func (a *application) schedule(every string) {
	list, _ := json.Marshal(a.guests)
	a.restart("every = '"+every+"'", "keep_all = '1h'", "[[application]]", "name = 'shop'", "guests = "+string(list))
}

// holds returns the longest hold of each instant in the archive's log, in milliseconds, once all its guests are listed there.
func (a *application) holds() (all []float64) {
	log, _ := os.ReadFile(outside(archiveHost, archiveLog))
	byInstant := map[string][]float64{}
	for line := range bytes.Lines(log) {
		var entry struct {
			Instant string
			HeldMS  float64 `json:"held_ms"`
		}
		if json.Unmarshal(line, &entry); entry.Instant != "" {
			byInstant[entry.Instant] = append(byInstant[entry.Instant], entry.HeldMS)
			if len(byInstant[entry.Instant]) == len(a.guests) {
				all = append(all, slices.Max(byInstant[entry.Instant]))
			}
		}
	}
	return all
}

// awaitInstants returns when the archive has taken that many instants in all.
func (a *application) awaitInstants(count int) {
	a.t.Helper()
	eventually(a.t, time.Minute+time.Duration(count-len(a.holds()))*10*time.Second, fmt.Sprint(count, " instants"), func() error {
		if has := len(a.holds()); has < count {
			return fmt.Errorf("there are %d", has)
		}
		return nil
	})
}

func (a *application) logHolds() {
	holds := slices.Sorted(slices.Values(a.holds()))
	a.t.Logf("the longest hold in %d instants of %d guests: median %.0f ms, 90th percentile %.0f ms, maximum %.0f ms",
		len(holds), len(a.guests), holds[len(holds)/2], holds[len(holds)*9/10], holds[len(holds)-1])
}

// counters returns the counters of the guests in their restore points, grouped by key. A key that is empty is left out.
func (a *application) counters(key func(ui.PointSummary) string) map[string][]int {
	all := map[string][]int{}
	for _, name := range counted {
		has := a.points(name)
		points := slices.DeleteFunc(has.List, func(p ui.PointSummary) bool { return key(p) == "" })
		args := []string{archiveDir + "/" + has.UUID}
		for _, p := range points {
			args = append(args, fmt.Sprintf("%08d-vda.qcow2", p.Number))
		}
		values := a.sh(`cd $1; for image in "${@:2}"; do qemu-img dd -f qcow2 if=$image of=/run/head bs=512 count=2; od -An -j512 -N4 -tu4 /run/head; done`, args...)
		for i, value := range strings.Fields(values) {
			n, _ := strconv.Atoi(value)
			all[key(points[i])] = append(all[key(points[i])], n)
		}
	}
	return all
}

func isConsistent(counters []int) bool {
	return slices.IsSortedFunc(counters, func(a, b int) int { return b - a }) && counters[0]-counters[len(counters)-1] <= 1
}

// The restore points of an application are consistent, whichever process is killed while writes are held. A guest that is shut off
// takes part. FTLAB_INSTANTS sets their number.
//
//test:long
func TestAnArchiveTakesAnApplicationAtOneInstant(t *testing.T) {
	wanted, _ := strconv.Atoi(cmp.Or(os.Getenv("FTLAB_INSTANTS"), "100"))
	a := newApplication(t, append(slices.Clone(counted), "off")...)
	must(t, "stop", "off", "--force", "--yes")
	a.count()

	a.restart("every = '1s'", "keep_all = '1h'")
	eventually(t, time.Minute, "restore points without an application", func() error {
		if slices.ContainsFunc(counted, func(name string) bool { return a.points(name).Points < 4 }) {
			return errors.New("too few")
		}
		return nil
	})
	a.kill()
	unheld := a.counters(func(p ui.PointSummary) string { return fmt.Sprint(p.Number) })
	if t.Log("without the hold: ", unheld); isConsistent(unheld["2"]) && isConsistent(unheld["3"]) && isConsistent(unheld["4"]) {
		errorf(t, "the counters are consistent without the hold too, so this test proves nothing")
	}

	a.schedule("1s")
	a.awaitInstants(3)
	t.Log(must(t, "points", "app", "dc", "off", "--now"))
	kills := max(wanted/12, 6)
	a.awaitInstants(wanted - kills - 1)
	a.logHolds()

	// The last guest is now captured well after the others, because the host of its replica is slow to reach. That breaks the
	// counters unless writes are held, and makes each hold long enough for a kill to hit it.
	lab(t, "distant", "host-b", "100", "1000")
	a.awaitInstants(len(a.holds()) + 2)
	type victim struct {
		host    ft.HostID
		process string
	}
	victims := []victim{{archiveHost, "archive"}, {"host-c", "ftagent"}, {"host-c", "relay"}, {"host-a", "ftagent"}, {"host-a", "relay"}, {"host-b", "ftagent"}}
	for i := range kills {
		v := victims[i%len(victims)]
		a.killDuringHold(v.host, "/run/"+v.process+".pid")
		if v.process == "archive" {
			a.sh("rm /run/archive.pid; flock " + archiveDir + "/lock true")
			a.schedule("1s")
		} else {
			lab(t, "agent", string(v.host), "start")
		}
		a.awaitInstants(len(a.holds()) + 1)
		t.Logf("after a kill of %s on %s, the longest write took %v", v.process, v.host, time.Duration(a.longest.Load()))
	}
	a.awaitInstants(wanted + 2) // A kill of the archive can leave an instant incomplete.
	a.kill()
	t.Log(a.ftctl("points", "db"))
	if expired, _ := outputOf("sh", "-c", "grep -h 'not released in time' $0/host/*/log/ftagent-relay.log", dir); expired == "" {
		errorf(t, "no hold has reached its limit, so no kill has hit one")
	}

	complete, newest := 0, 0
	for instant, counters := range a.counters(func(p ui.PointSummary) string { return p.Instant }) {
		if !isConsistent(counters) {
			errorf(t, "the instant %s has the counters %v", instant, counters)
		}
		if len(counters) == len(counted) {
			complete++
			newest = max(newest, counters[0])
		}
	}
	if t.Logf("%d instants were checked, up to the counter %d", complete, newest); complete < wanted || newest < wanted {
		errorf(t, "want %d instants, with a counter that grows", wanted)
	}
}

// This test measures the hold for ten guests.
//
//test:long
func TestAnArchiveHoldsTenGuests(t *testing.T) {
	a := newApplication(t, append(slices.Clone(counted), "g4", "g5", "g6", "g7", "g8", "g9", "g10")...)
	a.count()
	a.schedule("3s")
	a.awaitInstants(12)
	a.kill()
	a.logHolds()
	for instant, counters := range a.counters(func(p ui.PointSummary) string { return p.Instant }) {
		if !isConsistent(counters) {
			errorf(t, "the instant %s has the counters %v", instant, counters)
		}
	}
}
