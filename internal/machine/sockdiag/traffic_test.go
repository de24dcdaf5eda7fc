package sockdiag

import (
	"net"
	"testing"
	"time"
)

// connected returns both ends of a connection, and the server's port.
func connected(t testing.TB) (client, server net.Conn, port int) {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	if client, err = new(net.Dialer).DialContext(t.Context(), "tcp", ln.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(); server.Close() })
	return client, server, ln.Addr().(*net.TCPAddr).Port
}

func TestTraffic(t *testing.T) {
	client, server, port := connected(t)
	all, err := TrafficAt(port)
	if err != nil || len(all) != 1 {
		t.Fatalf("got %+v, %v: want the server's end alone", all, err)
	}
	connection := all[0].Connection
	const quiet = 100 * time.Millisecond
	// pass waits until the connection has been quiet, and then sends a byte.
	pass := func(from, to net.Conn) Traffic {
		for is, ok := TrafficOf(connection); ok && min(is.SinceSent, is.SinceReceived) < quiet; is, ok = TrafficOf(connection) {
			<-time.After(quiet / 10)
		}
		if _, err := from.Write([]byte{1}); err != nil {
			t.Fatal(err)
		}
		if _, err := to.Read([]byte{0}); err != nil {
			t.Fatal(err)
		}
		is, _ := TrafficOf(connection)
		return is
	}
	if is := pass(client, server); is.SinceSent-is.SinceReceived < quiet/2 {
		t.Errorf("after a request: got %+v", is)
	}
	if is := pass(server, client); is.SinceReceived-is.SinceSent < quiet/2 {
		t.Errorf("after an answer: got %+v", is)
	}
	client.Close()
	if _, err := server.Read([]byte{0}); err == nil {
		t.Fatal("the connection has not ended")
	}
	if is, ok := TrafficOf(connection); ok {
		t.Errorf("after the client has closed it: got %+v", is)
	}
}

func BenchmarkTraffic(b *testing.B) {
	_, _, port := connected(b)
	var all []Traffic
	b.Run("search", func(b *testing.B) {
		for b.Loop() {
			all, _ = TrafficAt(port)
		}
	})
	b.Run("known", func(b *testing.B) {
		for b.Loop() {
			TrafficOf(all[0].Connection)
		}
	})
}
