package instant_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/archive/instant"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/clock"
	"ftagent/internal/ft/wire"
	"ftagent/internal/relay"
	"ftagent/internal/relay/nbd"
	"ftagent/internal/relay/nbd/nbdtest"
	"ftagent/internal/relay/relaytest"
)

const (
	uuid      = "f7a6e017-0000-4000-8000-000000000001"
	diskBytes = 4096
)

// host is the side of a replica's host in a pass.
type host func(context.Context, *stream.Conn) stream.Attendance

// attempt runs one instant with the given hosts, and returns why it has failed, or an empty string.
func attempt(t *testing.T, hosts ...host) string {
	attempt := instant.New([]string{"app", "db", "dc"}[:len(hosts)])
	var all sync.WaitGroup
	for i, serve := range hosts {
		near, far := net.Pipe()
		all.Go(func() {
			defer far.Close()
			conn := stream.ToArchive(far)
			attendance := serve(t.Context(), conn)
			_ = errors.Join(conn.Send(stream.Offer{Mark: "mark"}), conn.Send(attendance))
		})
		all.Go(func() {
			defer near.Close()
			member, conn := instant.Member{Instant: attempt, Index: i}, stream.ToHost(near)
			var attendance stream.Attendance
			offer, err := member.ReceiveOffer(t.Context(), conn)
			if err == nil && offer.Mark != "mark" {
				t.Errorf("got the offer %+v", offer)
			}
			if err = errors.Join(err, conn.Receive(&attendance)); !attendance.Together {
				member.Leave(fmt.Sprint(attendance.Left, err))
			}
		})
	}
	all.Wait()
	return attempt.Separate()
}

// running is a host that captures a running guest.
func running(ask instant.AskHost, capture func()) host {
	return func(ctx context.Context, conn *stream.Conn) stream.Attendance {
		attendee := instant.Attend(ctx, conn, ask)
		attendee.Prepare(ctx, func() func() { return func() {} })
		attendee.Hold(ctx)
		capture()
		attendee.Release(ctx, nil)
		return attendee.Result()
	}
}

// guest has a real relay, and a replica in memory.
type guest struct {
	disk    *nbd.Conn
	replica *nbdtest.Server
	holder  relay.Holder
}

func newGuest(t *testing.T) guest {
	control, replica := relaytest.Start(t).Control, nbdtest.Serve(t)
	replica.Export("vda", diskBytes)
	replica.Export("heartbeats", relay.HeartbeatsBytes)
	target := relay.Target{Generation: 1, Host: "host-b", Address: "127.0.0.1", Port: replica.Address.Port, Exports: map[string]string{"vda": "vda"}, Heartbeats: "heartbeats"}
	attached, err := control.Attach(t.Context(), relay.Attachment{UUID: uuid, Pair: "db", Process: os.Getpid(), Disks: map[string]uint64{"vda": diskBytes}})
	if err := errors.Join(err, control.Join(t.Context(), uuid, target), control.Require(t.Context(), uuid, 1)); err != nil {
		t.Fatal(err)
	}
	disk, err := nbd.Dial(t.Context(), fmt.Sprint(attached.Address, ":", attached.Port), attached.Export("vda"), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(disk.Close)
	return guest{disk, replica, control.(relay.Holder)}
}

func (g guest) ask(ctx context.Context, r wire.CaptureRequest) (answer wire.CaptureAnswer, err error) {
	switch r.Do {
	case wire.CaptureHold:
		err = g.holder.Hold(ctx, uuid, 1, r.Hold)
	case wire.CaptureRelease:
		answer.Held, err = g.holder.EndHold(ctx, uuid, r.Hold)
	default:
	}
	return answer, err
}

func agreeing(context.Context, wire.CaptureRequest) (wire.CaptureAnswer, error) {
	return wire.CaptureAnswer{}, nil
}

// A writer increases one counter on three guests, always in the same order. The captures start one after the other, in the order
// that is worst for them, and the writer gets time in between.
func TestNoCaptureHasAWriteWithoutTheOneBeforeIt(t *testing.T) {
	guests := []guest{newGuest(t), newGuest(t), newGuest(t)}
	var rounds atomic.Uint64
	defer clock.Go(t.Context(), func(ctx context.Context) {
		for ; ctx.Err() == nil; rounds.Add(1) {
			sector := make([]byte, 512)
			binary.BigEndian.PutUint64(sector, rounds.Load()+1)
			for _, g := range guests {
				if _, err := g.disk.WriteAt(sector, 0); err != nil {
					t.Error(err)
					return
				}
			}
		}
	})()
	captureAll := func(holds bool) (counters [3]uint64, separate string) {
		var hosts []host
		turns := []chan bool{make(chan bool, 1), make(chan bool, 1), make(chan bool, 1), make(chan bool, 1)}
		turns[0] <- true
		for i, g := range guests {
			ask := map[bool]instant.AskHost{true: g.ask, false: agreeing}[holds]
			hosts = append(hosts, running(ask, func() {
				<-turns[i]
				counters[i] = binary.BigEndian.Uint64(g.replica.Bytes("vda"))
				time.AfterFunc(5*time.Millisecond, func() { turns[i+1] <- true })
			}))
		}
		separate = attempt(t, hosts...)
		return counters, separate
	}
	isConsistent := func(c [3]uint64) bool { return c[0] >= c[1] && c[1] >= c[2] && c[2]+1 >= c[0] }
	// On a machine that stalls, a hold can reach its limit. The attempt must then say so, and does not count.
	for together := 0; together < 10 && !t.Failed(); {
		for before := rounds.Load(); rounds.Load() == before && !t.Failed(); {
			_ = clock.Sleep(t.Context(), time.Millisecond)
		}
		counters, separate := captureAll(true)
		if separate != "" {
			t.Log(separate)
			continue
		}
		together++
		if !isConsistent(counters) {
			t.Errorf("one instant has the counters %v", counters)
		}
	}
	for range 1000 {
		if counters, _ := captureAll(false); !isConsistent(counters) {
			return
		}
	}
	t.Error("the counters are consistent without the hold too, so this test proves nothing")
}

func TestWhoCanTakePart(t *testing.T) {
	failing := func(at wire.CaptureAction) host {
		return running(func(_ context.Context, r wire.CaptureRequest) (wire.CaptureAnswer, error) {
			if r.Do == at {
				return wire.CaptureAnswer{}, errors.New("no " + string(at))
			}
			return wire.CaptureAnswer{}, nil
		}, func() {})
	}
	off := func(answers ...bool) host {
		return func(ctx context.Context, conn *stream.Conn) stream.Attendance {
			attendee := instant.Attend(ctx, conn, func(context.Context, wire.CaptureRequest) (answer wire.CaptureAnswer, err error) {
				answer.IsOff, answers = answers[0], answers[1:]
				return answer, nil
			})
			attendee.StayOff(ctx)
			return attendee.Result()
		}
	}
	for _, tt := range []struct {
		name string
		db   host
		want string // empty for a common instant
	}{
		{name: "a running guest", db: running(agreeing, func() {})},
		{name: "a guest that stays shut off", db: off(true, true)},
		{name: "a guest that is started", db: off(true, false), want: "db could not take part (it was started"},
		{name: "a host that does not know instants", db: func(context.Context, *stream.Conn) stream.Attendance { return stream.Attendance{} }, want: "needs an upgrade"},
		{name: "a guest's host that does not answer", db: failing(wire.CaptureIsOff), want: "db could not take part (no is-off)"},
		{name: "a relay that cannot hold", db: failing(wire.CaptureHold), want: "db could not take part (no hold)"},
		{name: "a hold that has ended early", db: failing(wire.CaptureRelease), want: "db could not take part (no release"},
		{name: "a capture that hangs", db: running(agreeing, func() { time.Sleep(time.Minute) }), want: "db did not get ready in time"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				isHeld := false
				app := running(func(_ context.Context, r wire.CaptureRequest) (wire.CaptureAnswer, error) {
					isHeld = r.Do == wire.CaptureHold
					return wire.CaptureAnswer{}, nil
				}, func() {})
				if got := attempt(t, app, tt.db); (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) || isHeld {
					t.Errorf("got %q, and the other guest is still held: %v; want %q", got, isHeld, tt.want)
				}
			})
		})
	}
}

func TestASlowFreezeDoesNotOutlastTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		freezing := func(takes time.Duration) host {
			return func(ctx context.Context, conn *stream.Conn) stream.Attendance {
				var frozenAt time.Time
				attendee := instant.Attend(ctx, conn, agreeing)
				attendee.Prepare(ctx, func() func() {
					time.Sleep(takes)
					frozenAt = time.Now()
					return func() {}
				})
				if attendee.Hold(ctx); time.Since(frozenAt) > time.Second {
					t.Errorf("a freeze that takes %v is %v old at the capture", takes, time.Since(frozenAt))
				}
				attendee.Release(ctx, nil)
				return attendee.Result()
			}
		}
		if separate := attempt(t, freezing(100*time.Millisecond), freezing(15*time.Second)); separate != "" {
			t.Error(separate)
		}
	})
}

func TestAnArchiveCannotKeepAHostWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		archive := stream.ToHost(near)
		go archive.WithKeepalives(func() error { archive.Linger(); return nil })
		if got := running(agreeing, func() {})(t.Context(), stream.ToArchive(far)); got.Together {
			t.Errorf("got %+v without an answer", got)
		}
		if _, err := far.Write([]byte{0}); err == nil {
			t.Error("the connection is still open")
		}
	})
}
