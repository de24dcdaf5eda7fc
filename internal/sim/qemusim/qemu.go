package qemusim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	json "github.com/go-json-experiment/json/v1"

	"ftagent/internal/ft"
	"ftagent/internal/machine/qmp"
)

// QEMU is the process of a guest. Its exported fields may be changed while the world is locked. Its hooks are called
// while the world is locked.
type QEMU struct {
	// Run is the status from query-status, Mode the mode from query-colo-status, and Migrate the status from
	// query-migrate.
	Run, Mode, Migrate string

	// Said records the commands that changed something, in a short form.
	Said []string
	// Before is called before each command. Fail maps a command to the message with which QEMU refuses it.
	Before func(command string)
	Fail   map[string]string
	// Hangs means that the monitor does not answer.
	Hangs bool
	// LosesEvents means that no session gets its events.
	LosesEvents bool
	// Silent reports whether a block node or migration target is unresponsive. If it is nil, all of them respond.
	Silent func(what string) bool
	// Boots is the number of further queries for which the guest reports that its NIC has no driver yet.
	Boots int
	// ReturnPath means that COLO requires this capability, as in QEMU 11.1 and later. Otherwise the capability breaks
	// COLO.
	ReturnPath bool
	// Rest is how long it takes to send what the guest changes during one pass of a copy of its memory.
	Rest time.Duration
	// Version is major, minor and micro.
	Version [3]int
	// Lacks names a block driver that this QEMU's build does not allow.
	Lacks string
	// NoCOLO means that this QEMU was built without replication, and so has no query-colo-status.
	NoCOLO bool

	ports    ports
	w        *World
	host     *Host // nil: it is not on any host
	uuid     string
	waits    bool // started with -incoming
	unused   bool // it was started with -incoming, and its guest has not run yet
	threads  bool // its disks use an I/O thread
	pinned   bool // its disks are on a SCSI controller with an I/O thread
	mirrored bool // it belongs to a mirrored pair
	crashed  string
	serial   uint64 // unique for each process

	hang
	cpus
	blocks
	writes
	area
	packets
	migration

	sessions []*Session

	accepted []*accepted // the connections that its NBD server has accepted, including closed ones
}

// begin returns a new QEMU for a definition.
func begin(w *World, h *Host, d Definition) *QEMU {
	q := &QEMU{
		Run: "running", Mode: "none", Fail: map[string]string{}, Version: [3]int{7, 2, 22},
		ports: ports{rcba: 0xfed1c001, chosen: guestsChoice},
		w:     w, host: h, threads: d.Threads, pinned: d.Pinned, uuid: d.UUID, waits: d.Waits, unused: d.Waits, mirrored: d.Pair != nil && d.Pair.Mechanism == ft.MechanismMirror,
		packets: packets{objects: map[string]*object{}, chardevs: map[string]*chardev{}, vhost: map[string]bool{}},
	}
	if w != nil {
		w.begun++
		q.Boots, q.serial = w.Boots, w.begun
	}
	if d.Batches {
		q.Version = [3]int{10, 0, 4}
	}
	if d.Waits {
		q.Run = "inmigrate"
	}
	for _, n := range d.NICs {
		q.vhost[n.NetDev] = n.VHost && n.Virtio
	}
	q.disks(d)
	for _, n := range q.nodes {
		if d.Waits && w != nil && w.Rounds > 0 {
			n.bytes = w.Rounds
		}
	}
	if d.Arguments && d.Waits { // these objects come from QEMU's arguments
		q.listening("red0", d.Ports.Mirror)
		q.listening("red1", d.Ports.Compare)
		for _, id := range []string{"f1", "f2", "rew0"} {
			q.objects[id] = &object{kind: "filter", status: "on"}
		}
		q.objects["f1"].uses, q.objects["f2"].uses = []string{"red0"}, []string{"red1"}
	}
	return q
}

// Lone returns a QEMU that belongs to no host. All of its connections succeed.
func (w *World) Lone(d Definition) *QEMU { return begin(w, nil, d) }

var errMonitor = errors.New("no answer within 5s")

// Changes reports whether a command may change something.
func Changes(command string) bool {
	return !strings.HasPrefix(command, "query-") && !strings.HasPrefix(command, "x-query-") &&
		!strings.HasPrefix(command, "x-debug-") && !strings.HasPrefix(command, "qom-list") && command != "qom-get"
}

// QMP runs a monitor command (protect.Monitor).
func (q *QEMU) QMP(ctx context.Context, command string, args, reply any) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	q.w.mu.Lock()
	defer q.w.mu.Unlock()
	q.settle()
	if q.Before != nil && !q.Hangs {
		q.Before(command)
		q.settle()
	}
	if q.Deaf() {
		return errMonitor
	}
	if q.ended() {
		return errors.New("the guest's QEMU has ended")
	}
	in := map[string]any{}
	if args != nil {
		b, err := json.Marshal(args)
		if err != nil {
			return err
		}
		if err := json.Unmarshal(b, &in); err != nil {
			return err
		}
	}
	if q.NoCOLO && command == "query-colo-status" {
		return &qmp.Error{Command: command, Class: "CommandNotFound", Desc: "The command query-colo-status has not been found"}
	}
	refusal, fails := q.Fail[command]
	var out any
	switch {
	case fails:
	case q.checkOpenMedia(command) != nil:
		q.Freeze()
	case q.pending && Drains(command) && command != "stop", q.pending && strings.HasSuffix(str(in, "command-line"), " length"):
		q.block(func() {
			if _, refusal := q.answer(command, in); refusal != "" {
				q.Outcome = &qmp.Error{Command: command, Class: "GenericError", Desc: refusal}
			}
		})
	default:
		out, refusal = q.answer(command, in)
	}
	if q.crashed != "" {
		return errors.New("the guest's QEMU has ended: " + q.crashed)
	}
	if q.Deaf() {
		return errMonitor
	}
	if refusal != "" {
		return &qmp.Error{Command: command, Class: "GenericError", Desc: refusal}
	}
	if reply == nil || out == nil {
		return nil
	}
	b, err := json.Marshal(out)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, reply)
}

// Deaf reports whether the monitor is unresponsive, because QEMU hangs or is waiting for an unreachable host or for the relay.
func (q *QEMU) Deaf() bool { return q.Hangs || q.drains || q.blocked }

// process returns the thread ID of the first virtual CPU, which identifies the process.
func (q *QEMU) process() int { return 1000 + int(q.serial) }

// Host returns the host on which this QEMU runs.
func (q *QEMU) Host() *Host { return q.host }

// UUID returns the guest's UUID.
func (q *QEMU) UUID() string { return q.uuid }

// Ended reports whether the process has ended.
func (q *QEMU) Ended() bool { return q.ended() }

func (q *QEMU) ended() bool {
	return q.crashed != "" || q.host != nil && (q.host.domains[q.uuid] == nil || q.host.domains[q.uuid].QEMU != q)
}

// crash ends the process because of a bug in QEMU.
func (q *QEMU) crash(why string) {
	q.crashed = why
	if q.host != nil {
		q.host.ends(q.host.domains[q.uuid])
	}
}

// record appends a line to QEMU.Said.
func (q *QEMU) record(format string, a ...any) {
	q.Said = append(q.Said, strings.TrimSpace(fmt.Sprintf(format, a...)))
}

// isSilent reports whether a block node or the target of a migration is unresponsive. Without a World.Time nothing can wait for
// an answer, so a test must set QEMU.Silent.
func (q *QEMU) isSilent(what string) bool {
	if q.Silent != nil && what != "" && q.Silent(what) {
		return true
	}
	o := q.to
	if n := q.nodes[what]; n != nil {
		if n.local {
			return false
		}
		o = n.remote
	}
	return q.w.Time != nil && o != nil && !q.answers(o)
}

// answers reports whether packets come back from another QEMU, or at least from its host.
func (q *QEMU) answers(o *QEMU) bool { return q.w.reaches(q, o) && (o.ended() || !o.Deaf()) }

func str(in map[string]any, key string) string { s, _ := in[key].(string); return s }

// jsonObject is a JSON object in a QMP command or reply.
type jsonObject = map[string]any

// answer runs a command. If QEMU refuses it, refusal is the error message.
func (q *QEMU) answer(command string, in map[string]any) (out any, refusal string) {
	for _, part := range []func(string, map[string]any) (any, string, bool){q.ofVirtio, q.machine, q.ofUndo, q.ofPackets, q.ofThreads, q.ofBlocks, q.ofLatency, q.ofMigration} {
		if out, refusal, known := part(command, in); known {
			return out, refusal
		}
	}
	return nil, "The command " + command + " has not been found"
}

// machine handles the commands about the guest itself.
func (q *QEMU) machine(command string, in map[string]any) (out any, refusal string, known bool) {
	switch command {
	case "query-status":
		return jsonObject{"status": q.Run, "running": q.Run == "running"}, "", true
	case "human-monitor-command":
		line := str(in, "command-line")
		if strings.HasPrefix(line, "qemu-io ") {
			q.io(line)
			return "", "", true
		}
		return q.ports.command(line), "", true
	case "query-cpus-fast":
		return []any{jsonObject{"cpu-index": 0, "thread-id": q.process()}}, "", true
	case "query-version":
		return jsonObject{"qemu": jsonObject{"major": q.Version[0], "minor": q.Version[1], "micro": q.Version[2]}}, "", true
	case "x-query-virtio":
		return []any{jsonObject{"path": "/net0", "name": "virtio-net"}}, "", true
	case "x-query-virtio-status":
		booting := q.Boots > 0
		q.Boots = max(0, q.Boots-1)
		status := []string{"VIRTIO_CONFIG_S_ACKNOWLEDGE: Valid virtio device found"}
		if !booting {
			status = append(status, "VIRTIO_CONFIG_S_DRIVER_OK: Driver setup and ready")
		}
		return jsonObject{"disabled": booting, "status": jsonObject{"statuses": status}}, "", true
	case "stop":
		if q.Run == "inmigrate" {
			q.autostart = false
			break
		}
		if q.ending > 0 {
			q.record("stopped too early")
		}
		if q.Run != "postmigrate" && q.Run != "io-error" {
			q.become("paused")
		}
		q.drain()
		if q.pending {
			q.block(nil)
		}
	case "cont":
		if q.Unplugged {
			q.wrong("the process that the guest has left is resumed")
		}
		if refusal := q.Resume(); refusal != "" {
			return nil, refusal, true
		}
	case "system_powerdown":
		q.record("%s", command)
		if q.host != nil && !q.host.Stubborn {
			q.host.ends(q.host.domains[q.uuid])
		}
		return nil, "", true
	case "announce-self":
	default:
		return nil, "", false
	}
	q.record("%s", command)
	return nil, "", true
}

// become changes the run state of the guest.
func (q *QEMU) become(run string) {
	for _, d := range q.devices {
		if run == "running" && !q.hasDisk(d) {
			q.wrong("the guest runs without its disk " + d.id)
		}
	}
	for _, k := range q.shared() {
		if run == "running" && q.elsewhere(k.Path) {
			q.wrong("a second guest writes to " + k.Path)
		}
	}
	q.Hung = q.Hung || q.Run == "running" && run != "running" && q.losesInterrupt()
	q.Run, q.ByOwner = run, q.ByOwner && run != "running"
	q.unused, q.faulted = q.unused && run != "running", q.faulted && run != "running"
	q.host.changed()
}

// sorted returns the sorted keys of a map.
func sorted[V any](m map[string]V) []string {
	if len(m) == 0 {
		return nil
	}
	keys := slices.AppendSeq(make([]string, 0, len(m)), maps.Keys(m))
	slices.Sort(keys)
	return keys
}
