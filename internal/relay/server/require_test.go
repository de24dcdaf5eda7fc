package server_test

import (
	"errors"
	"net"
	"os"
	"strings"
	"testing"

	"ftagent/internal/relay"
	"ftagent/internal/relay/nbd"
)

func TestWithoutReplicasWritesAreAcknowledgedAndReadsFail(t *testing.T) {
	r := newRig(t)
	c := r.open("vda")
	r.acknowledged(write(c, 1))
	r.must(c.Flush())
	if _, err := c.ReadAt(make([]byte, page), 0); !errors.Is(err, nbd.EIO) {
		t.Errorf("read: got %v, want EIO", err)
	}
	if got := r.state().Counters; got.Writes != 2 || got.Bytes != page || got.Latency == 0 {
		t.Errorf("counters: got %+v, want 2 writes of a page in all", got)
	}
}

func TestEachKindOfRequestReachesTheReplica(t *testing.T) {
	r := newRig(t)
	p, c := r.require(1), r.open("vda")
	r.acknowledged(write(c, 1))
	r.begins(p.Bytes("a"), 1)
	r.begins(p.Durable("a"), 0)
	r.must(c.Flush())
	r.begins(p.Durable("a"), 1)
	r.must(c.Do(nbd.Request{Command: nbd.Write, Flags: nbd.FUA}, filled(2, page)))
	r.begins(p.Durable("a"), 2)
	got := make([]byte, page)
	r.must(c.Do(nbd.Request{Command: nbd.Read}, got))
	r.begins(got, 2)
	r.must(c.Do(nbd.Request{Command: nbd.WriteZeroes, Length: page}, nil))
	r.begins(p.Bytes("a"), 0)
	if err := c.Do(nbd.Request{Command: 4, Length: page}, nil); !errors.Is(err, nbd.EINVAL) {
		t.Errorf("trim, which is not offered: got %v, want EINVAL", err)
	}
}

func TestAWriteIsHeldUntilALostReplicaIsDropped(t *testing.T) {
	for name, tt := range map[string]struct {
		lose func(*rig, replica)
		is   func(relay.Replica) bool
	}{
		"full disk": {func(_ *rig, p replica) { p.Hook(failing("a", nbd.ENOSPC)) }, func(p relay.Replica) bool { return strings.Contains(p.FailureReason, "no space") }},
		"failing beats": {func(r *rig, p replica) {
			p.Hook(failing("beats", nbd.EIO))
			r.until("failed", func() bool { return r.replica(1).FailureReason != "" })
		}, func(p relay.Replica) bool { return !p.Disconnected }},
		"shutting down":  {func(_ *rig, p replica) { p.Hook(failing("a", nbd.ESHUTDOWN)) }, func(p relay.Replica) bool { return p.Disconnected && p.FailureReason == "" }},
		"cut connection": {func(_ *rig, p replica) { p.Cut() }, func(p relay.Replica) bool { return p.Disconnected && p.FailureReason == "" }},
		"hanging disk":   {func(r *rig, p replica) { r.stall(p, "a") }, func(p relay.Replica) bool { return p.GetsHeartbeats() && p.HeartbeatAge < p.StalledFor }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			p, c := r.require(1), r.open("vda")
			tt.lose(r, p)
			w := write(c, 1)
			r.until("lost", func() bool { is := r.replica(1); return is.StalledFor > 0 && tt.is(is) })
			r.held(w)
			r.acknowledged(write(r.open("vdb"), 1)) // the replica does not have it
			r.must(r.relay.Drop(t.Context(), uuid, 1))
			r.acknowledged(w)
			if got := r.state(); got.Dropped != 1 || len(got.Replicas) != 0 {
				t.Errorf("got %+v, want generation 1 released", got)
			}
		})
	}
}

func TestZeroesAndFlushesInFlightAreHeldLikeWrites(t *testing.T) {
	for name, q := range map[string]nbd.Request{
		"zeroes": {Command: nbd.WriteZeroes, Length: page},
		"flush":  {Command: nbd.Flush},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			p, c := r.require(1), r.open("vda")
			r.acknowledged(write(c, 1)) // A flush without an earlier write is not sent.
			p.Hook(failing("a", nbd.ESHUTDOWN))
			w := begin(func() error { return c.Do(q, nil) })
			r.until("disconnected", func() bool { return r.replica(1).Disconnected })
			r.held(w)
			r.must(r.relay.Drop(t.Context(), uuid, 1))
			r.acknowledged(w)
		})
	}
}

func TestAWriteWaitsForAllReplicas(t *testing.T) {
	r := newRig(t)
	old, next := r.require(1), r.require(2)
	old.Cut()
	arrived, resume := r.stall(next, "a")
	w := write(r.open("vda"), 1)
	receive(r, arrived)
	r.must(r.relay.Drop(t.Context(), uuid, 1))
	r.held(w)
	resume()
	r.acknowledged(w)
	r.begins(next.Bytes("a"), 1)
}

func TestOnlyReconnectSendsTheHeldWrites(t *testing.T) {
	r := newRig(t)
	p := r.require(1)
	p.Reopen()
	w := write(r.open("vda"), 1)
	r.until("held for a while", func() bool { return r.state().Counters.Held > 0 })
	r.held(w)
	r.must(r.relay.Reconnect(t.Context(), uuid, 1))
	r.acknowledged(w)
	r.begins(p.Bytes("a"), 1)
	r.must(r.relay.Reconnect(t.Context(), uuid, 1))
}

func TestAFailedReplicaStaysFailed(t *testing.T) {
	r := newRig(t)
	p := r.require(1)
	r.acknowledged(write(r.open("vda"), 1))
	p.Hook(failing("a", nbd.EIO))
	begin(r.open("vda").Flush)
	r.until("failed", func() bool { return r.replica(1).FailureReason != "" })
	arrived, _ := r.stall(p, "beats")
	for _, restart := range []func(){func() {}, func() { r.relay.Kill(); r.relay.Start() }, func() { r.relay.Stop(); r.relay.Start() }} {
		restart()
		if r.relay.Reconnect(t.Context(), uuid, 1) == nil || r.relay.Require(t.Context(), uuid, 1) == nil {
			t.Error("a failed replica was reconnected, or latched again")
		}
		r.held(write(r.open("vda"), 1))
	}
	if len(arrived) > 1 { // one may have been on its way
		t.Errorf("a failed replica got %d beats", len(arrived))
	}
}

func TestReadsComeOnlyFromARequiredDiskOfAHealthyReplica(t *testing.T) {
	r := newRig(t)
	p, c := r.join(1), r.open("vda")
	read := func() error { return c.Do(nbd.Request{Command: nbd.Read}, make([]byte, page)) }
	refused := func(when string, err error) {
		t.Helper()
		if !errors.Is(err, nbd.EIO) {
			t.Errorf("read %s: got %v, want EIO", when, err)
		}
	}
	refused("while syncing", read())
	r.must(r.relay.Require(t.Context(), uuid, 1))
	r.must(read())
	arrived, _ := r.stall(p, "a")
	reading := begin(read)
	receive(r, arrived)
	p.Cut()
	refused("when the connection is lost", receive(r, reading))
	refused("while disconnected", read())
}

// QEMU sends again what was not answered, and then newer data.
func TestAWriteOfAnOldConnectionOvertakesNoNewerOne(t *testing.T) {
	r := newRig(t)
	p := r.require(1)
	arrived, resume := r.stall(p, "a")
	first := write(r.open("vda"), 1)
	receive(r, arrived)
	second := write(r.open("vda"), 2)
	if err := receive(r, first); err == nil {
		t.Error("the old connection was not closed")
	}
	nothing(r, "overlapping write at the replica", arrived)
	resume()
	r.acknowledged(second)
	r.begins(p.Bytes("a"), 2)
}

// On a busy host, the relay can get to a connection that QEMU has abandoned only after it has served the next one.
func TestADelayedOldConnectionDoesNotReplaceANewerOne(t *testing.T) {
	r := newRig(t)
	p := r.require(1)
	socket, err := net.Dial("tcp", r.address())
	r.must(err)
	defer socket.Close()
	newer := r.open("vda")
	r.acknowledged(write(newer, 2))

	old, err := nbd.Open(socket, r.guest.Export("vda"), nil)
	r.must(err)
	if receive(r, write(old, 1)) == nil {
		t.Error("a write on the old connection was accepted")
	}
	r.begins(p.Bytes("a"), 2)
	r.acknowledged(write(newer, 3))
}

func TestAWriteBeyondTheDiskEndsTheConnectionWithoutAnAnswer(t *testing.T) {
	r := newRig(t)
	r.require(1)
	_, err := r.open("vda").WriteAt(filled(1, page), diskBytes-1)
	if _, answered := errors.AsType[nbd.Errno](err); err == nil || answered || !r.replica(1).GetsHeartbeats() {
		t.Errorf("got %v and %+v, want a closed connection and a well replica", err, r.replica(1))
	}
}

func TestWhatCannotBeStoredIsNotDropped(t *testing.T) {
	r := newRig(t)
	r.require(1).Cut()
	w := write(r.open("vda"), 1)
	r.until("disconnected", func() bool { return r.replica(1).Disconnected })
	file := r.relay.Dir + "/" + uuid + ".json"
	r.must(os.Remove(file))
	r.must(os.Mkdir(file, 0o700))
	if r.relay.Drop(t.Context(), uuid, 1) == nil {
		t.Error("released without storing it")
	}
	r.held(w)
	r.must(os.Remove(file))
	r.must(r.relay.Drop(t.Context(), uuid, 1))
	r.acknowledged(w)
}

// A replica that reads nothing fills the socket's buffers, and then the relay's.
func TestDropWorksWhileTheRelayIsFull(t *testing.T) {
	r := newRig(t)
	const length, count = 2 << 20, 40
	a := attachment()
	a.Disks["vda"] = length * count
	r.attach(a)
	p := deafReplica(r, length*count)
	r.must(r.relay.Join(t.Context(), uuid, p))
	r.must(r.relay.Require(t.Context(), uuid, 1))
	c := r.open("vda")
	sent := begin(func() (err error) {
		data := make([]byte, length)
		for i := uint64(0); i < count && err == nil; i++ {
			err = c.WriteRequest(nbd.Request{Command: nbd.Write, Offset: i * length, Length: length, Handle: i}, data)
		}
		return errors.Join(err, c.Send())
	})
	r.until("waiting for a while", func() bool { return r.replica(1).StalledFor > 2*relay.HeartbeatInterval })
	nothing(r, "end of 80 MiB of writes", sent)
	r.must(r.relay.Drop(t.Context(), uuid, 1))
	r.acknowledged(sent)
	for range count {
		if reply, err := c.ReadReply(); err != nil || reply.Error != 0 {
			t.Fatalf("got %+v, %v, want an acknowledgement", reply, err)
		}
	}
}

// The guest has no other data, so its reads wait for the replica like its writes, and nothing is acknowledged into nothing.
func TestASoleReplica(t *testing.T) {
	r := newRig(t)
	p := r.join(1)
	if err := r.relay.PinReplica(t.Context(), uuid, 1); err == nil {
		t.Fatal("the guest relies on a replica that is syncing")
	}
	r.must(r.relay.Require(t.Context(), uuid, 1))
	c := r.open("vda")
	r.must(r.relay.PinReplica(t.Context(), uuid, 1))
	r.acknowledged(write(c, 1))
	if err := r.relay.Drop(t.Context(), uuid, 1); !errors.Is(err, relay.ErrSole) {
		t.Errorf("Drop: got %v, want %v", err, relay.ErrSole)
	}
	p.Cut()
	r.until("disconnected", func() bool { return r.replica(1).Disconnected })
	got := make([]byte, page)
	read := begin(func() error { return c.Do(nbd.Request{Command: nbd.Read}, got) })
	r.until("the read waits", func() bool { return r.replica(1).StalledFor > 0 || len(read) > 0 })
	r.attach(attachment()) // makes the links follow the record
	r.held(read)
	r.must(r.relay.Reconnect(t.Context(), uuid, 1))
	r.acknowledged(read)
	r.begins(got, 1)
}
