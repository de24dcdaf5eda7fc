package gossip_test

import (
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/gossip"
	"ftagent/internal/sim/memnet"
)

// tapped records the packets that a host sends.
type tapped struct {
	*memnet.Endpoint
	mu   sync.Mutex
	sent [][]byte
}

func (t *tapped) WriteTo(p []byte, to net.Addr) (int, error) {
	t.mu.Lock()
	t.sent = append(t.sent, append([]byte(nil), p...))
	t.mu.Unlock()
	return t.Endpoint.WriteTo(p, to)
}

// Somebody without the key sends packets and streams that are broken, too long, cut or silent. The hosts continue as if
// nobody had.
func TestStrangersAtThePort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		r := rand.New(rand.NewPCG(1, 2))
		tap := &tapped{}
		all := []*node{c.start(0, nil), c.start(1, func(o *gossip.Options) {
			tap.Endpoint = o.Transport.(*memnet.Endpoint)
			o.Transport = tap
		}), c.start(2, nil)}
		c.within(spread, "all see all", func() bool { return everyone(all, len(all), ft.StateAlive) })
		time.Sleep(5 * time.Second)
		tap.mu.Lock()
		seen := tap.sent
		tap.mu.Unlock()

		stranger, err := c.net.Listen("10.9.9.9:7946")
		if err != nil {
			t.Fatal(err)
		}
		defer stranger.Close()
		junk := func(n int) []byte {
			b := make([]byte, n)
			for i := range b {
				b[i] = byte(r.Uint32())
			}
			return b
		}
		target := memnet.Addr(addrOf(0))
		logged, before := len(all[0].log.String()), heap()
		var streams []net.Conn
		for range 50 {
			for range 20 {
				whole := seen[r.IntN(len(seen))]
				for _, p := range [][]byte{whole[:r.IntN(len(whole))], append(whole[:len(whole):len(whole)], junk(r.IntN(60000))...), junk(1 + r.IntN(65000))} {
					if _, err := stranger.WriteTo(p, target); err != nil {
						t.Fatal(err)
					}
				}
			}
			for range 20 {
				s, err := stranger.Dial(t.Context(), addrOf(0))
				if err != nil {
					t.Fatal(err)
				}
				const encrypted = 10 // memberlist's type of an encrypted stream, followed by the length
				claim := []uint32{0, 100, 20 << 20, 1<<32 - 1}[r.IntN(4)]
				_, _ = s.Write([][]byte{nil, junk(r.IntN(5000)), append(binary.BigEndian.AppendUint32([]byte{encrypted}, claim), junk(r.IntN(500))...)}[r.IntN(3)]) // it may be closed already
				streams = append(streams, s)
			}
			time.Sleep(100 * time.Millisecond)
			if !everyone(all, len(all), ft.StateAlive) {
				t.Fatal("a host is suspected")
			}
		}
		if more := heap() - before; more > 64<<20 {
			t.Errorf("%d streams and 3000 packets take %d MiB", len(streams), more>>20)
		}
		time.Sleep(5 * time.Second)
		for i, s := range streams {
			_ = s.SetReadDeadline(time.Now().Add(time.Millisecond))
			if _, err := io.Copy(io.Discard, s); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatalf("stream %d is still open", i)
			}
			_ = s.Close()
		}
		if more := strings.Count(all[0].log.String()[logged:], `"level":"warn"`); more == 0 || more > 20 {
			t.Errorf("%d warnings: want a few, so that the log stays readable", more)
		}
		if n := len(all[0].Members()); n != len(all) {
			t.Errorf("%d members", n)
		}
	})
}

// heap returns how much memory is in use.
func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// Thousands of silent streams from one address take a few places for a moment, and a host can join beside them.
func TestThousandsOfStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		all := []*node{c.start(0, nil), c.start(1, nil)}
		c.within(spread, "both see both", func() bool { return everyone(all, len(all), ft.StateAlive) })
		stranger, err := c.net.Listen("10.9.9.9:7946")
		if err != nil {
			t.Fatal(err)
		}
		defer stranger.Close()
		var open atomic.Int64
		var streams sync.WaitGroup
		for range 3000 {
			streams.Go(func() {
				s, err := stranger.Dial(t.Context(), addrOf(0))
				if err != nil {
					return // refused
				}
				open.Add(1)
				defer open.Add(-1)
				_, _ = io.Copy(io.Discard, s) // until it is closed
				_ = s.Close()
			})
		}
		time.Sleep(100 * time.Millisecond)
		if n := open.Load(); n != 32 {
			t.Errorf("%d streams are open, want 32", n)
		}
		all = append(all, c.start(2, nil))
		c.within(spread, "another host joins", func() bool { return everyone(all, len(all), ft.StateAlive) })
		time.Sleep(5 * time.Second)
		if n := open.Load(); n != 0 {
			t.Errorf("%d streams are still open", n)
		}
		streams.Wait()
	})
}
