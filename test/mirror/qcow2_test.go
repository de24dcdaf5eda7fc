//go:build lab

package mirror

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/protect/mirror"
)

// QEMU stores the tables of a qcow2 image only when it flushes the image. So a replica whose process was killed lacks writes
// that the guest was told are done, although the guest's next flush succeeds. It gets them again with what has changed.
// A replica whose process was told to end has them.
func TestAReplicaInQcow2(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	w, folder := &writer{rnd: rand.New(rand.NewPCG(5, 1))}, t.TempDir() // of zeros: the replica begins without clusters
	images := []string{filepath.Join(folder, "a"), filepath.Join(folder, "b.qcow2")}
	err := errors.Join(os.WriteFile(images[0], nil, 0o600), os.Truncate(images[0], int64(len(w.want))))
	if err == nil {
		_, err = exec.CommandContext(ctx, "qemu-img", "create", "-f", "qcow2", "-o", "cluster_size=4k", images[1], strconv.Itoa(len(w.want))).Output()
	}
	p := pair{writer: w}
	if err == nil {
		p.here, err = start(ctx, t, images[0])
	}
	port, err2 := freePort(ctx)
	if err = errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	primary, disks := mirror.NewPrimary(p.here), []ft.DiskSpec{disk}
	l := protect.Link{Generation: 1, Address: "127.0.0.1", Ports: ft.Ports{NBD: port}, Disks: 1, HoldWrites: 20 * time.Second}
	begin := func() error {
		if p.away, err = start(ctx, t, images[1]); err != nil {
			return err
		}
		return mirror.NewSecondary(p.away).Offer(ctx, mirror.Offering{Address: l.Address, Port: port}, disks)
	}
	sent := func() error {
		for {
			if _, ready, err := primary.ResyncProgress(ctx, l); ready || err != nil {
				return err
			}
		}
	}
	writes := func() error { return p.some(200) }
	equal := func() error {
		there, err := connectTo(ctx, "tcp", net.JoinHostPort(l.Address, strconv.Itoa(port)), "parent0")
		if err != nil {
			return err
		}
		defer there.Close()
		return errors.Join(flush(p.conn), p.check(images[0]), w.checkAt(there))
	}
	killed := func() error { p.away.kill(); return begin() }
	ended := func() error {
		err := p.away.process.Process.Signal(syscall.SIGTERM)
		return errors.Join(err, p.away.process.Wait(), begin())
	}
	renewed := func() error {
		if err := primary.DetachReplica(ctx, l); err != nil {
			return err
		}
		l.Since = l.Generation
		l.Generation++
		if err := primary.Resync(ctx, &l, 0, sent); err != nil {
			return err
		}
		return primary.AttachReplica(ctx, l)
	}
	for i, step := range []func() error{
		begin,
		func() error { return primary.InsertQuorums(ctx, disks) },
		func() error { return p.here.serve(ctx, "colo-disk0") },
		func() error { p.conn, err = connect(ctx, p.here.socket(), "load"); return err },
		func() error { return primary.StartResync(ctx, l, 0) }, sent,
		func() error { return primary.AttachReplica(ctx, l) }, killed, renewed, equal,
		writes, ended, equal,
		writes, killed, renewed, equal,
		writes, killed, renewed, killed, renewed, equal,
	} {
		if err := step(); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
	}
}

// flush makes everything that was written permanent.
func flush(conn net.Conn) error {
	const flush = 3
	return ask(conn, flush, 0)
}

// checkAt is check for an image that a QEMU exports.
func (w *writer) checkAt(conn net.Conn) error {
	const read = 0
	err := ask(conn, read, len(w.got))
	if err == nil {
		_, err = io.ReadFull(conn, w.got[:])
	}
	return errors.Join(err, w.compare("the replica"))
}

// ask sends a request about a disk's first bytes, and reads the head of the answer.
func ask(conn net.Conn, what uint16, bytes int) error {
	const request = 0x25609513
	b := binary.BigEndian.AppendUint32(nil, request)
	b = binary.BigEndian.AppendUint32(b, uint32(what))
	b = binary.BigEndian.AppendUint32(append(b, make([]byte, 16)...), uint32(bytes))
	if _, err := conn.Write(b); err != nil {
		return err
	}
	reply := make([]byte, 16)
	_, err := io.ReadFull(conn, reply)
	if code := binary.BigEndian.Uint32(reply[4:]); err == nil && code != 0 {
		err = fmt.Errorf("request %d fails: error %d", what, code)
	}
	return err
}
