//go:build lab

package scenarios

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ftagent/internal/archive/store"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
)

func TestLabWritten(t *testing.T) { eachWritten(t, new(labPlayer).play) }

func TestLabRandom(t *testing.T) {
	var player labPlayer
	eachDrawn(t, player.play)
	const scenariosForAPoint = 3 // a single scenario may have no archive, because its upgrade is never finished
	if *count >= scenariosForAPoint && player.points == 0 {
		t.Error("no life has had a restore point")
	}
}

// labPlayer plays one scenario after the other, and counts the restore points that it has checked.
type labPlayer struct{ points int }

func (p *labPlayer) play(t *testing.T, list List, skips Skips) {
	list = slices.DeleteFunc(list, func(s Step) bool { return s[0] == simulated })
	w := newLabWorld(t, list)
	w.startArchive(t, &p.points)
	progress, err := Play(w, list, skips, t.Output())
	if err != nil {
		t.Errorf("%v\n\nThe list:\n%s", err, progress.Steps)
	}
	files, _ := filepath.Glob(w.file("*", "log/ftagent*.log"))
	for _, file := range files {
		log, _ := os.ReadFile(file)
		if panicked.Match(log) {
			t.Errorf("a panic in %s:\n%s", file, log)
		} else if *logs {
			t.Logf("%s:\n%s", file, log)
		}
	}
}

var panicked = regexp.MustCompile(`(?m)^(panic|fatal error):`)

// labWorld is a lab of its own, with real libvirt, QEMU and programs.
type labWorld struct {
	dir string
	// images has the first image of each guest, by its UUID.
	images map[string]string
	// read has how much of each console was read.
	read   map[string]int
	off    map[ft.HostID]bool
	damage error
	// archive is the directory of the restore points.
	archive store.Store
	// A rollback takes the numbers of a guest's records back, and versions must not go back. Both maps are by UUID.
	rollbacks     atomic.Int32
	newest, shift map[string]uint64
}

func newLabWorld(t *testing.T, list List) *labWorld {
	w := &labWorld{dir: fmt.Sprintf("/run/ftlives%d", os.Getpid()), images: map[string]string{}, read: map[string]int{}, off: map[ft.HostID]bool{}}
	w.newest, w.shift = map[string]uint64{}, map[string]uint64{}
	t.Setenv("FTLAB_DIR", w.dir)
	t.Setenv("FTLAB_VOTERS", "host-a,host-b,host-c,host-d,host-e")
	t.Setenv("FTLAB_FAILOVER", list.FailoverMode())
	t.Setenv("FTLAB_ON_SHUTDOWN", list.OnShutdown())
	t.Setenv("FTLAB_REBUILD_AFTER", "60s")
	t.Cleanup(func() { must(t, lab("down")) })
	must(t, lab("up", "5"))
	for _, h := range Hosts {
		must(t, prepareData(w.file(h, "lib/ftagent"), list))
	}
	must(t, lab("agent", "all", "start"))
	writer := w.dir + "/shared/writer"
	must(t, execute("as", "--32", "-o", writer+".o", "../lab/guest/writer.s"))
	must(t, execute("ld", "-m", "elf_i386", "-Ttext", "0x7c00", "--oformat", "binary", "-o", writer, writer+".o"))
	return w
}

func (w *labWorld) Ftctl(ctx context.Context, process Process, args []string) Result {
	if args[0] == "restore" {
		w.rollbacks.Add(int32(max(1, len(slices.DeleteFunc(slices.Clone(args), func(word string) bool { return !guestKey.MatchString(word) })))))
	}
	var stdout, stderr strings.Builder
	ftctl, _ := filepath.Abs("../../bin/ftctl")
	socket := filepath.Join(w.dir, "run", string(process.On), "ftagent.sock")
	c := exec.CommandContext(ctx, ftctl, append([]string{"--socket", socket}, args...)...)
	c.Stdout, c.Stderr, c.WaitDelay = &stdout, &stderr, endsWithin
	c.Dir = w.dir // for the files of a test boot
	c.Cancel = func() error { return c.Process.Signal(os.Interrupt) }
	c.Env = append(os.Environ(), "SUDO_USER="+process.User)
	if c.Start() == nil {
		exited := make(chan struct{})
		go func() {
			select {
			case <-process.Killed:
				c.Process.Kill()
			case <-exited:
			}
		}()
		c.Wait()
		close(exited)
	}
	code := c.ProcessState.ExitCode()
	if code < 0 && ctx.Err() != nil { // the signal has come before its handler
		code = exit.Interrupted
	} else if code < 0 && c.Process != nil {
		code = killed
	}
	return Result{code, stdout.String(), stderr.String()}
}

// labCommands has the commands of the lab for each event, without their host.
var labCommands = map[Event][]string{
	PowerOff: {"crash"}, Halt: {"shutdown"}, PowerOn: {"hostup", "agent start"}, Cut: {"link down"}, Heal: {"link up"},
	KillAgent: {"agent kill"}, StartAgent: {"agent start"}, RestartAgent: {"agent restart"},
	RestartLibvirt: {"daemon restart"}, KillRelay: {"relay kill"},
	DamageLogs: {"exec find /var/lib/ftagent -name *.activity -exec truncate --size=-1 {} +"},
}

// keepConsole is a libvirt hook. After failed starts, an agent tries to start the guest without the file of its console. If the
// host were repaired just then, the guest would run, and the scenario would see none of its writes.
const keepConsole = `#!/bin/sh
[ "$2" = start ] || exit 0
! grep -qz "role=.primary.*<serial type='pty'"
`

func (w *labWorld) Cause(on ft.HostID, event Event) (err error) {
	w.off[on] = repairs[event] == PowerOn || event == Wipe || event == Reinstall
	if part, is := strings.CutPrefix(string(event), "without-"); is {
		return errors.Join(lab("hostup", string(on)), execute("../lab/lack", string(on), part), lab("agent", string(on), "start"))
	}
	if event == Wipe || event == Reinstall {
		return w.erase(on, event == Reinstall)
	}
	if event == SoleVoter {
		ftagent, _ := filepath.Abs("../../bin/ftagent")
		return lab("exec", string(on), ftagent, "recover", "--yes")
	}
	if event == Unplug || event == PlugIn {
		return lab("client", "ip", "link", "set", string(on)+".1", map[Event]string{Unplug: "down", PlugIn: "up"}[event])
	}
	if event == FillPool {
		return execute("../lab/lack", string(on), "room")
	}
	if event == Regain {
		hook := w.file(on, "libvirt/hooks/qemu.d/keep-console")
		return errors.Join(os.WriteFile(hook, []byte(keepConsole), 0o755), execute("../lab/lack", string(on), "nothing"))
	}
	for _, command := range labCommands[event] {
		words := strings.Fields(command)
		err = errors.Join(err, lab(append([]string{words[0], string(on)}, words[1:]...)...))
	}
	return err
}

// erase deletes the images of a host that is off, and with definitions also its guests.
func (w *labWorld) erase(on ft.HostID, definitions bool) (err error) {
	files, _ := filepath.Glob(w.file(on, "lib/libvirt/images/*"))
	if definitions {
		guests, _ := filepath.Glob(w.file(on, "libvirt/qemu/*.xml"))
		files = append(files, guests...)
	}
	for _, file := range files {
		err = errors.Join(err, os.Remove(file))
	}
	return err
}

// file returns the path of a file that outlasts its host's power.
func (w *labWorld) file(on ft.HostID, name string) string {
	return filepath.Join(w.dir, "host", string(on), name)
}

func lab(args ...string) error { return execute("../lab/lab", args...) }

func execute(program string, args ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, args[0], err, Step(strings.Fields(string(out))))
	}
	return nil
}

func (w *labWorld) Status(on ft.HostID) (s overview.Status, err error) {
	if r := w.Ftctl(context.Background(), Process{On: on}, []string{"status", "-o", "json", "--timeout", "1s"}); r.Code == 0 {
		err = json.Unmarshal([]byte(r.Stdout), &s)
	}
	return s, err
}
