package nbd

import (
	"bytes"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

// encrypted returns both ends of a connection with TLS.
func encrypted(t *testing.T) (*Outbox, *Conn) {
	web := httptest.NewTLSServer(nil) // for its certificate
	defer web.Close()
	config := web.Client().Transport.(*http.Transport).TLSClientConfig
	config.ServerName = "127.0.0.1"
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	s := Server{TLS: &tls.Config{Certificates: web.TLS.Certificates}, Find: func(string) (Export, bool) { return Export{MaxLength: 1 << 20}, true }}
	accepted := make(chan *Conn, 1)
	go func() {
		if socket, err := ln.Accept(); err == nil {
			socket.SetDeadline(time.Now().Add(time.Minute))
			c, _, _ := s.Accept(socket) // Dial reports it
			accepted <- c
		}
	}()
	near, err := Dial(t.Context(), ln.Addr().String(), "", config)
	if err != nil {
		t.Fatal(err)
	}
	o, far := NewOutbox(near), <-accepted
	t.Cleanup(func() { o.Close(); far.Close() })
	return o, far
}

func TestPushSendsByItselfAndNeverWaits(t *testing.T) {
	o, far := encrypted(t)
	var sent [][]byte
	var done atomic.Int64
	push := func(length int) {
		data := bytes.Repeat([]byte{byte(len(sent))}, length)
		o.PostRequest(Request{Command: Write, Handle: uint64(len(sent)), Length: uint32(length)}, data, func() { done.Add(1) })
		o.Push()
		sent = append(sent, data)
	}
	arrives := func(n int) {
		t.Helper()
		r, err := far.ReadRequest()
		got := make([]byte, r.Length)
		if err != nil || far.ReadData(got) != nil || r.Handle != uint64(n) || !bytes.Equal(got, sent[n]) {
			t.Fatalf("got %+v, %v, want request %d with its data", r, err, n)
		}
	}
	push(4096)
	arrives(0)                            // without Run
	for done.Load() == int64(len(sent)) { // until the socket is full
		push(50_000)
	}
	push(1 << 20)
	push(1)
	ended := make(chan error)
	go func() { ended <- o.Run() }()
	for n := 1; n < len(sent); n++ {
		arrives(n)
	}
	for range 16 {
		push(1 << 20)
	}
	o.Close()
	push(1)
	if <-ended; done.Load() != int64(len(sent)) {
		t.Errorf("%d of %d messages have let go of their data", done.Load(), len(sent))
	}
}
