package protect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/sockdiag"
)

type storedLinks map[string]string

func (l storedLinks) Recall(uuid string) string { return l[uuid] }

func (l storedLinks) Keep(uuid, links string) error {
	l[uuid] = links
	return nil
}

// agent runs a host's watch for ten seconds.
func (h *host) agent(t *testing.T, links Links) {
	t.Helper()
	watch, err := NewWatch(WatchOptions{
		Hypervisor: h, Settings: Settings{CheckpointDelay: 5 * time.Second, HangAfter: 3 * time.Second, FenceAfter: 10 * time.Second},
		Vouches: func(context.Context, ft.HostID, string) bool { return true }, Connections: h.Connections, Links: links,
		Free: func(context.Context, string, ft.PairMark) error { return nil }, Log: zerolog.Nop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
	defer stop()
	_ = watch.Run(ctx) // it ends with ctx
}

// While no agent runs, writes to a copy may fail, and the connection comes back later. The next agent makes the guest leave
// that copy, although it seems to be well. If the connection was never closed, the guest keeps its copy.
func TestWritesThatFailWithoutAnAgent(t *testing.T) {
	for closed, want := range map[bool]ft.Protection{false: ft.ProtectionProtected, true: ft.ProtectionUnprotected} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, mirrorShapes["by vhost, several disks"])
			if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
				t.Fatal(err)
			}
			p, links := w.hosts["p"], storedLinks{}
			p.agent(t, links)
			if got := p.mark().Replication.State; got != ft.ProtectionProtected {
				t.Fatalf("with its first agent it is %v", got)
			}
			if closed {
				p.qemu().Reconnect(w.hosts["x"].Host, p.mark().Replication.Generation)
			}
			p.agent(t, links)
			if got := p.mark().Replication.State; got != want {
				t.Errorf("the connection was closed: %v; the guest is %v, want %v", closed, got, want)
			}
		})
	}
}

// An agent has seen a write fail, and is stopped before the leader lets the guest leave its copy. The next one knows.
func TestAFailedWriteOutlastsItsAgent(t *testing.T) {
	for name, connection := range map[string]uint64{"with the same connection": 1, "after it has seen the next connection": 2} {
		t.Run(name, func(t *testing.T) {
			w := &Watch{o: WatchOptions{Links: storedLinks{}}}
			first, next := &Health{Generation: 1}, &Health{Generation: 1}
			w.compare(guestUUID, first, []uint64{1})
			w.compare(guestUUID, first, []uint64{connection})
			if connection == 1 { // else it has not received the event yet
				first.bad = "a write has failed"
				w.compare(guestUUID, first, []uint64{connection})
			}
			if w.compare(guestUUID, next, []uint64{connection}); next.bad != unheardOf {
				t.Errorf("the next agent trusts the copy: %q", next.bad)
			}
		})
	}
}

// A guest moves to its copy and comes back, and its agent restarts meanwhile. The connections that it had before its journey say
// nothing about its copy now.
func TestConnectionsAreForgottenWithTheGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["one disk"])
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		links := storedLinks{}
		w.hosts["p"].agent(t, links)
		for _, way := range [][2]ft.HostID{{"p", "x"}, {"x", "p"}} {
			if err := w.swap(t.Context(), t, way[0], way[1]); err != nil {
				t.Fatal(err)
			}
			w.hosts["p"].agent(t, links)
		}
		if got := w.hosts["p"].mark().Replication.State; got != ft.ProtectionProtected {
			t.Errorf("back on its host, it is %v", got)
		}
	})
}

// speechless is a libvirt that does not answer questions about a guest while it restarts.
type speechless struct {
	Hypervisor
	now atomic.Bool
}

func (r *speechless) Guest(ctx context.Context, uuid string) (ft.Guest, error) {
	if r.now.Load() {
		return ft.Guest{}, errors.New("cannot connect to libvirt")
	}
	return r.Hypervisor.Guest(ctx, uuid)
}

// A write to a copy fails while libvirt restarts. Afterwards the agent still knows that the copy lacks it.
func TestAFailedWriteIsRememberedWhileLibvirtRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["by vhost, several disks"])
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		p := w.hosts["p"]
		libvirt := &speechless{Hypervisor: p}
		watch, err := NewWatch(WatchOptions{
			Hypervisor: libvirt, Settings: Settings{CheckpointDelay: 5 * time.Second, HangAfter: 3 * time.Second, FenceAfter: 10 * time.Second},
			Vouches: func(context.Context, ft.HostID, string) bool { return true },
			Free:    func(context.Context, string, ft.PairMark) error { return nil }, Log: zerolog.Nop(),
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- watch.Run(ctx) }()
		time.Sleep(3 * time.Second)
		libvirt.now.Store(true)
		w.Lock()
		p.qemu().Emit("QUORUM_REPORT_BAD", fmt.Sprintf(`{"node-name":"nbd%d","error":"Input/output error"}`, p.mark().Replication.Generation))
		w.Unlock()
		time.Sleep(5 * time.Second)
		libvirt.now.Store(false)
		time.Sleep(10 * time.Second)
		if got := p.mark().Replication.State; got != ft.ProtectionUnprotected {
			t.Errorf("the guest is %v", got)
		}
		cancel()
		<-done
	})
}

// The kernel gives each connection a number of its own.
func TestConnectionsHaveNumbers(t *testing.T) {
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	port := ln.Addr().(*net.TCPAddr).Port
	look := func(want int) []uint64 {
		t.Helper()
		all, err := sockdiag.Connections("127.0.0.1", port)
		if err != nil || len(all) != want {
			t.Fatalf("%v, %v; want %d", all, err, want)
		}
		return all
	}
	look(0)
	dial := func() net.Conn {
		t.Helper()
		c, err := new(net.Dialer).DialContext(t.Context(), "tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	c := dial()
	first := look(1)
	if again := look(1); again[0] != first[0] {
		t.Errorf("the same connection is %d, then %d", first[0], again[0])
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	defer dial().Close()
	if next := look(1); next[0] == first[0] {
		t.Errorf("another connection has the same number, %d", next[0])
	}
}

// Only the network between a guest and its copy is cut, and everybody else hears both hosts. The guest leaves the copy, because its
// writes would wait for a quarter of an hour. It keeps one that is back soon.
func TestWhatAGuestWritesDoesNotArrive(t *testing.T) {
	for lasts, want := range map[time.Duration]ft.Protection{apartFor - watchEvery: ft.ProtectionProtected, time.Hour: ft.ProtectionUnprotected} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, mirrorShapes["one disk"])
			if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
				t.Fatal(err)
			}
			p, begin := w.hosts["p"], time.Now()
			watch, err := NewWatch(WatchOptions{
				Hypervisor: p, Settings: Settings{CheckpointDelay: 5 * time.Second, HangAfter: 3 * time.Second, FenceAfter: 15 * time.Second},
				Vouches: func(context.Context, ft.HostID, string) bool { return true }, Free: func(context.Context, string, ft.PairMark) error { return nil },
				Unanswered: func(address string, port int) (bool, error) {
					if m := p.mark().Replication; address != m.Peer.Address || port != m.Ports.NBD {
						t.Errorf("asked about %s:%d", address, port)
					}
					return time.Since(begin) < lasts, nil
				},
				Log: zerolog.Nop(),
			})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			if err := watch.Run(ctx); err != nil || p.mark().Replication.State != want {
				t.Errorf("cut for %v: %v, its metadata say %v, want %v", lasts, err, p.mark().Replication.State, want)
			}
		})
	}
}
