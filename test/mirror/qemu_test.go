//go:build lab

package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/qmp"
)

// disk is the disk of each QEMU, named as in a guest's definition.
var disk = ft.DiskSpec{Target: "vda", Device: "virtio-disk0"}

// libvirts is the node of its image.
const libvirts = "libvirt-1-format"

// object is a JSON object.
type object = map[string]any

// qemu is a QEMU process that has a disk, and its monitor. It begins paused.
type qemu struct {
	image   string
	process *exec.Cmd
	conn    net.Conn
	in      *json.Decoder
	loads   net.Conn        // to testdata/load.c, if that is preloaded
	pauses  int             // the STOP events that have come
	events  []qmp.Event     // all that have come
	said    strings.Builder // on its standard error; complete once it has ended
}

// start starts a QEMU with an image, which is raw unless its name ends in ".qcow2". more ends with the arguments of its disk device,
// without its drive and id; nil: on virtio, and the test may write to the same node.
func start(ctx context.Context, p *pair, image string, more ...string) (*qemu, error) {
	if more == nil {
		more = []string{"-device", "virtio-blk-pci,share-rw=on"}
	}
	more = slices.Clone(more)

	more[len(more)-1] += ",drive=" + libvirts + ",id=" + disk.Device
	q := &qemu{image: image, process: exec.Command("qemu-system-x86_64", append([]string{
		"-machine", "pc", "-m", "16", "-nodefaults", "-display", "none", "-S",
		"-chardev", "socket,id=monitor,fd=3", "-mon", "chardev=monitor,mode=control",
		"-blockdev", "node-name=libvirt-1-storage,discard=unmap," + storageOf(image),
		"-blockdev", "driver=" + formatOf(image) + ",node-name=libvirt-1-format,discard=unmap,file=libvirt-1-storage",
	}, more...)...)}
	libraries := slices.Clone(p.libraries)
	if p.rhel {
		libraries = append(libraries, rhel9)
	}
	q.process.Env = append(os.Environ(), "LD_PRELOAD="+strings.Join(libraries, " "))
	q.process.Stderr, q.process.SysProcAttr = &q.said, endsWithTheTest()
	if err := q.startConnected(); err != nil {
		return nil, err
	}
	p.Cleanup(func() {
		if q.kill(); p.Failed() && q.said.Len() > 0 {
			p.Logf("the QEMU of %s: %v: %s", filepath.Base(image), q.process.ProcessState, q.said.String())
		}
	})
	q.in = json.NewDecoder(q.conn)
	if err := q.QMP(ctx, "qmp_capabilities", nil, nil); err != nil { // skips the greeting as if it were an event
		q.kill()
		return nil, fmt.Errorf("QEMU does not start: %w: %s", err, q.said.String())
	}
	return q, nil
}

// startConnected starts the process, with the other ends of conn and loads as its descriptors 3 and 4.
func (q *qemu) startConnected() error {
	for _, conn := range []*net.Conn{&q.conn, &q.loads} {
		ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		ours, theirs := os.NewFile(uintptr(ends[0]), "ours"), os.NewFile(uintptr(ends[1]), "theirs")
		defer ours.Close()
		defer theirs.Close()
		q.process.ExtraFiles = append(q.process.ExtraFiles, theirs)
		if *conn, err = net.FileConn(ours); err != nil {
			return err
		}
	}
	return q.process.Start()
}

// kill ends the process as the loss of its host would. Calling it again does no harm.
func (q *qemu) kill() {
	_ = q.process.Process.Kill()
	_ = q.process.Wait()
	_ = q.conn.Close()
	_ = q.loads.Close()
}

// QMP implements qmp.Monitor.
func (q *qemu) QMP(_ context.Context, command string, args, reply any) error {
	if err := q.conn.SetDeadline(time.Now().Add(patience)); err != nil {
		return err
	}
	ask := map[string]any{"execute": command}
	if args != nil {
		ask["arguments"] = args
	}
	if err := json.NewEncoder(q.conn).Encode(ask); err != nil {
		return q.lost(command, err)
	}
	for {
		var answer struct {
			Return json.RawMessage
			Event  string
			Data   json.RawMessage
			Error  *struct{ Class, Desc string }
		}
		err := q.in.Decode(&answer)
		switch {
		case err != nil:
			return q.lost(command, err)
		case answer.Error != nil:
			return &qmp.Error{Command: command, Class: answer.Error.Class, Desc: answer.Error.Desc}
		case answer.Return != nil && reply != nil:
			return json.Unmarshal(answer.Return, reply)
		case answer.Return != nil:
			return nil
		case answer.Event == "STOP":
			q.pauses++
		}
		q.events = append(q.events, qmp.Event{Event: answer.Event, Data: answer.Data})
	}
}

// lost returns how QEMU has ended, if it has.
func (q *qemu) lost(command string, err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("%s: %w", command, err)
	}
	_ = q.process.Wait()
	return fmt.Errorf("QEMU ended at %s: %w: %v: %s", command, err, q.process.ProcessState, q.said.String())
}

// serve exports a node over NBD, so that the test can write to it without a guest.
func (q *qemu) serve(ctx context.Context, node string) error {
	address := map[string]any{"type": "unix", "data": map[string]any{"path": q.socket()}}
	err := q.QMP(ctx, "nbd-server-start", map[string]any{"addr": address}, nil)
	if err != nil {
		return err
	}
	return q.export(ctx, node)
}

func (q *qemu) export(ctx context.Context, node string) error {
	return q.QMP(ctx, "block-export-add", map[string]any{"type": "nbd", "id": "load", "name": "load", "node-name": node, "writable": true}, nil)
}

func (q *qemu) socket() string { return q.image + ".nbd" }

func formatOf(image string) string {
	return cmp.Or(strings.TrimPrefix(filepath.Ext(image), "."), "raw")
}

// The ends of the names of images that are no files: the socket of an NBD server, and a slow and a very slow disk that store nothing.
const servedSuffix, nullSuffix, busySuffix = "-served", "-null", "-busy"

// nativeSuffix ends the name of a file that QEMU accesses with libaio, which testdata/slow_disk.c replaces.
const nativeSuffix = "-native"

// debugSuffix ends the name of a file behind the driver blkdebug, which can hold a request.
const debugSuffix = "-debug"

func storageOf(image string) string {
	switch {
	case strings.HasSuffix(image, debugSuffix):
		return "driver=blkdebug,image.driver=file,image.filename=" + image
	case strings.HasSuffix(image, servedSuffix):
		return "driver=nbd,export=image,server.type=unix,server.path=" + image
	case strings.HasSuffix(image, nativeSuffix):
		return "driver=file,aio=native,cache.direct=on,filename=" + image
	case strings.HasSuffix(image, nullSuffix):
		return fmt.Sprintf("driver=null-co,size=%d,latency-ns=%d", nullBytes, nullLatency)
	case strings.HasSuffix(image, busySuffix):
		return fmt.Sprintf("driver=null-co,size=%d,latency-ns=%d", nullBytes, busyLatency)
	}
	return "driver=file,filename=" + image
}
