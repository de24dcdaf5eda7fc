// Package nbdtest is an NBD server in memory, with faults, for tests.
package nbdtest

import (
	"crypto/tls"
	"net"
	"slices"
	"sync"
	"testing"

	"ftagent/internal/relay/nbd"
)

// Server carries out each request in a goroutine of its own, so in any order, as QEMU does. A request that has arrived is carried out
// even if its connection is lost. It offers FUA and ignores it, as QEMU 10.0 can.
type Server struct {
	Address *net.TCPAddr

	mu    sync.Mutex
	disks map[string]*disk
	hook  Hook
	conns map[net.Conn]chan struct{} // closed when its requests are over
}

// Hook is called before a request is carried out. It may wait. If it returns an error, that is the reply.
type Hook func(export string, r nbd.Request) nbd.Errno

type disk struct {
	size            uint64
	cached, durable []byte // nil: it drops what is written
}

// keepBytes is the size up to which an export keeps its data.
const keepBytes = 64 << 20

// Serve runs a server on loopback until the test ends.
func Serve(t testing.TB) *Server { return ServeTLS(t, nil) }

// ServeTLS is Serve for clients that must use TLS.
func ServeTLS(t testing.TB, config *tls.Config) *Server {
	t.Helper()
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{Address: ln.Addr().(*net.TCPAddr), disks: map[string]*disk{}, conns: map[net.Conn]chan struct{}{}}
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for socket, err := ln.Accept(); err == nil; socket, err = ln.Accept() {
			over := make(chan struct{})
			s.mu.Lock()
			s.conns[socket] = over
			s.mu.Unlock()
			go func() { defer close(over); s.serve(socket, config) }()
		}
	})
	t.Cleanup(func() {
		_ = ln.Close() // nothing is lost
		accepting.Wait()
		s.Reopen()
	})
	return s
}

// Export offers a disk of zeroes. One of more than 64 MiB drops what is written.
func (s *Server) Export(name string, size uint64) {
	d := &disk{size: size}
	if size <= keepBytes {
		d.cached, d.durable = make([]byte, size), make([]byte, size)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disks[name] = d
}

// Hook replaces the hook; nil: none.
func (s *Server) Hook(h Hook) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hook = h
}

// Bytes returns the content of a disk.
func (s *Server) Bytes(name string) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.disks[name].cached)
}

// Durable returns what a loss of power would leave of a disk.
func (s *Server) Durable(name string) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.disks[name].durable)
}

// Cut closes all connections.
func (s *Server) Cut() { s.cut() }

// Reopen closes all connections, and waits until none of their requests can be carried out any more.
func (s *Server) Reopen() {
	for _, over := range s.cut() {
		<-over
	}
}

func (s *Server) cut() (over []chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for socket, c := range s.conns {
		_ = socket.Close() // it may be closed already
		over = append(over, c)
	}
	return over
}

func (s *Server) find(name string) (nbd.Export, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, ok := s.disks[name]
	if !ok {
		return nbd.Export{}, false
	}
	return nbd.Export{Size: d.size, MaxLength: 32 << 20, Writable: true}, true
}

func (s *Server) serve(socket net.Conn, config *tls.Config) {
	var requests sync.WaitGroup
	defer func() {
		_ = socket.Close() // it may be closed already
		requests.Wait()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.conns, socket)
	}()
	conn, name, err := nbd.Server{Find: s.find, TLS: config}.Accept(socket)
	var replying sync.Mutex
	for err == nil {
		var r nbd.Request
		var data []byte
		if r, err = conn.ReadRequest(); err == nil && r.Command == nbd.Write {
			data = make([]byte, r.Length)
			err = conn.ReadData(data)
		}
		if err != nil || r.Command == nbd.Disconnect {
			return
		}
		requests.Go(func() {
			read, errno := s.carryOut(name, r, data)
			replying.Lock()
			defer replying.Unlock()
			if conn.WriteReply(nbd.Reply{Handle: r.Handle, Error: errno}, read) != nil || conn.Send() != nil {
				conn.Close()
			}
		})
	}
}

func (s *Server) carryOut(name string, r nbd.Request, data []byte) ([]byte, nbd.Errno) {
	s.mu.Lock()
	hook, d := s.hook, s.disks[name]
	s.mu.Unlock()
	if hook != nil {
		if errno := hook(name, r); errno != 0 {
			return nil, errno
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !r.Within(d.size) || d.cached == nil && r.Command == nbd.Read {
		return nil, nbd.EINVAL
	}
	if d.cached == nil {
		return nil, 0
	}
	part := d.cached[r.Offset:][:r.Length]
	switch r.Command {
	case nbd.Read:
		return slices.Clone(part), 0
	case nbd.Write, nbd.WriteZeroes:
		clear(part[copy(part, data):])
	case nbd.Flush:
		copy(d.durable, d.cached)
	default:
		return nil, nbd.EINVAL
	}
	return nil, 0
}
