package server

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"ftagent/internal/relay"
	"ftagent/internal/relay/nbd"
)

// Any local user can connect to the port for QEMU. These constants limit the duration and the number of connections that have
// not presented a secret yet, each of which costs a goroutine.
const (
	handshakeTimeout = 5 * time.Second
	maxHandshakes    = 256
)

// acceptRetryDelay is the delay before accepting again after an error, such as running out of file descriptors.
const acceptRetryDelay = 100 * time.Millisecond

// listen returns the listeners for QEMU and for control calls, and opens those that Options does not provide.
func (s *Server) listen() (qemu, control net.Listener, err error) {
	qemu = s.o.QEMU
	if qemu == nil {
		if qemu, err = net.Listen("tcp", s.o.Listen); err != nil {
			return nil, nil, err
		}
	}
	control = s.o.Control
	if at, ok := qemu.Addr().(*net.TCPAddr); !ok || !at.IP.IsLoopback() {
		err = fmt.Errorf("listen at %s: QEMU's connections are not encrypted, so it must be a TCP address on loopback", qemu.Addr())
	} else if control == nil {
		control, err = listenUnix(relay.Socket(s.o.Dir))
	}
	if err != nil {
		return nil, nil, errors.Join(err, qemu.Close())
	}
	return qemu, control, nil
}

// listenUnix listens at path, and replaces any socket that an earlier relay left there. The caller must hold the directory's
// lock.
func listenUnix(path string) (net.Listener, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return net.Listen("unix", path)
}

// userOf returns the user ID of the process at the other end of a unix socket.
func userOf(conn net.Conn) (uid int, err error) {
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		return 0, errors.New("not a unix socket")
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, err
	}
	var peer *unix.Ucred
	controlErr := raw.Control(func(fd uintptr) { peer, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err = errors.Join(controlErr, err); err != nil {
		return 0, err
	}
	return int(peer.Uid), nil
}

// accept serves each connection in its own goroutine, and gives each a serial number that is higher than all earlier ones. When
// ctx is done, it closes the listener and waits for those goroutines.
func (s *Server) accept(ctx context.Context, ln net.Listener, serve func(conn net.Conn, serial uint64)) {
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() {
		<-ctx.Done()
		// If systemd holds a copy of the socket, new connections wait for the next relay.
		_ = ln.Close()
	})
	for serial := uint64(1); ctx.Err() == nil; serial++ {
		conn, err := ln.Accept()
		if err == nil {
			serving.Go(func() { serve(conn, serial) })
		} else if ctx.Err() == nil {
			s.o.Log.Warn().Err(err).Msg("connection not accepted")
			<-time.After(acceptRetryDelay)
		}
	}
}

// serveQEMU serves the exports until ctx is done. When it returns, no more requests are read from QEMU.
func (s *Server) serveQEMU(ctx context.Context, ln net.Listener) {
	// The sessions end only after the listener is closed. QEMU reconnects immediately, and if this relay accepted and then
	// aborted that handshake, QEMU would wait a second before its next attempt.
	sessions, endSessions := context.WithCancel(context.WithoutCancel(ctx))
	defer endSessions()
	var pendingHandshakes handshakes
	s.accept(ctx, notifyingListener{ln, endSessions}, func(socket net.Conn, serial uint64) {
		hangUp := func() { _ = socket.Close() } // QEMU resends the requests that were not answered
		defer hangUp()
		defer context.AfterFunc(sessions, hangUp)()
		pendingHandshakes.add(socket)
		conn, e, suffix, err := s.handshake(socket)
		pendingHandshakes.remove(socket)
		if err != nil {
			s.o.Log.Debug().Err(err).Msg("no handshake")
			return
		}
		if suffix == relay.LogSuffix {
			e.serveFilter(sessions, conn)
			return
		}
		e.serve(sessions, conn, serial, suffix == relay.WriteThrough)
	})
}

// notifyingListener is a listener that calls a function after it is closed.
type notifyingListener struct {
	net.Listener
	afterClose func()
}

func (c notifyingListener) Close() error {
	defer c.afterClose()
	return c.Listener.Close()
}

// handshake performs the NBD handshake with QEMU. It returns the connection, the export that QEMU has chosen, and the suffix of
// the export's name (see cutSuffix).
func (s *Server) handshake(socket net.Conn) (conn *nbd.Conn, e *export, suffix string, err error) {
	if err := socket.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, nil, "", err
	}
	conn, _, err = nbd.Server{Find: func(name string) (nbd.Export, bool) {
		var size uint64
		name, suffix = cutSuffix(name)
		e, size = s.find(name)
		return nbd.Export{Size: size, MaxLength: maxLength, Writable: true, HidesFUA: suffix == relay.LogSuffix}, e != nil
	}}.Accept(socket)
	if err != nil {
		return nil, nil, "", err
	}
	return conn, e, suffix, socket.SetDeadline(time.Time{})
}

// cutSuffix splits an export name into the base name and the suffix that selects write-through mode or the activity log. The
// suffix is empty if the name has neither.
func cutSuffix(name string) (export, suffix string) {
	for _, suffix := range []string{relay.WriteThrough, relay.LogSuffix} {
		if export, has := strings.CutSuffix(name, suffix); has {
			return export, suffix
		}
	}
	return name, ""
}

// find returns the export with the given full name and its size, or nil if there is none. The name starts with the guest's
// secret, which authenticates QEMU.
func (s *Server) find(name string) (*export, uint64) {
	secret, rest, _ := strings.Cut(name, "/")
	for _, g := range s.allGuests() {
		g.mu.Lock()
		matches := subtle.ConstantTimeCompare([]byte(secret), []byte(g.Secret)) == 1
		e, size := g.export(rest)
		g.mu.Unlock()
		if matches {
			return e, size
		}
	}
	return nil, 0
}

// handshakes tracks the connections that have not chosen an export yet. At maxHandshakes, the oldest one is closed. Refusing
// the newest instead would let idle connections lock QEMU out.
type handshakes struct {
	mu   sync.Mutex
	open []net.Conn
}

func (h *handshakes) add(conn net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.open) == maxHandshakes {
		_ = h.open[0].Close() // its handshake fails
		h.open = slices.Delete(h.open, 0, 1)
	}
	h.open = append(h.open, conn)
}

func (h *handshakes) remove(conn net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.open = slices.DeleteFunc(h.open, func(c net.Conn) bool { return c == conn })
}
