package api

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// brokenConn was refused by the other side, and then closed by net/http.
type brokenConn struct{ net.Conn }

func (brokenConn) Read([]byte) (int, error) {
	return 0, &net.OpError{Op: "remote error", Err: errors.New("tls: certificate required")}
}
func (brokenConn) Write([]byte) (int, error) { return 0, net.ErrClosed }

func TestWriteTellsOfTheAlert(t *testing.T) {
	c := &alertConn{Conn: brokenConn{}}
	if _, err := c.Write(nil); !errors.Is(err, net.ErrClosed) {
		t.Errorf("before the alert: got %v, want %v", err, net.ErrClosed)
	}
	_, _ = c.Read(nil)
	if _, err := c.Write(nil); remoteAlert(err) == nil {
		t.Errorf("after the alert: got %v, want the alert", err)
	}
}

// A connection is authenticated only when it begins, so none is used for long.
func TestOldConnectionsAreNotKept(t *testing.T) {
	s := &Server{mux: http.NewServeMux()}
	for _, tt := range []struct {
		age  time.Duration
		want string
	}{{connMaxAge / 2, ""}, {2 * connMaxAge, "close"}} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		w := httptest.NewRecorder()
		s.handler(false).ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), acceptedAtKey{}, time.Now().Add(-tt.age))))
		if got := w.Header().Get("Connection"); got != tt.want {
			t.Errorf("after %v: Connection: %q, want %q", tt.age, got, tt.want)
		}
	}
}

func TestEventsAreReadAsWritten(t *testing.T) {
	const in = ": comment\n\ndata: {\"a\":1}\n\nevent: end\n\ndata:x\ndata: y\r\n\r\nevent: fault\ndata: z\n\ndata: cut"
	type event struct{ Name, Data string }
	var got []event
	lines := 0
	err := readEvents(bytes.NewReader([]byte(in)), func() { lines++ }, func(name string, data []byte) bool {
		got = append(got, event{name, string(data)})
		return true
	})
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a stream without an end: got %v, want unexpected EOF", err)
	}
	if d := cmp.Diff(got, []event{{"", `{"a":1}`}, {"", "x\ny"}, {"fault", "z"}}); d != "" {
		t.Errorf("events (-got +want):\n%s", d)
	}
	if lines != 13 {
		t.Errorf("lines: got %d, want 13", lines)
	}
}

// Whatever an agent streams, reading it ends, and yields no event without data.
func FuzzReadEvents(f *testing.F) {
	for _, s := range []string{"", "data: {}\n\n", "event: end\ndata: {}\n\n", ":\n\n", "data\n\n", "event\ndata:\ndata:\n\n", "\x00\n\n"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		n := 0
		err := readEvents(bytes.NewReader(in), func() {}, func(_ string, data []byte) bool {
			if data == nil {
				t.Error("an event without data")
			}
			n++
			return n < 3
		})
		if err == nil && n != 3 {
			t.Errorf("ended well after %d events of 3", n)
		}
	})
}

func TestAnAuthorNamesTheAuthenticatedHostOnce(t *testing.T) {
	for _, test := range []struct{ operator, claimed, want string }{
		{"root@host-a", "the shutdown of host-a", "the shutdown of host-a"},
		{"root@host-a", "the shutdown of host-b", "the shutdown of host-b@host-a"},
		{"root@host-a", "ann@host-b host-a", "ann@host-a"},
		{"ann@host-a", "the shutdown of host-a", "ann@host-a"},
	} {
		if got := (caller{operatorName: test.operator}).authorName(test.claimed); got != test.want {
			t.Errorf("%s claims %q: got %q, want %q", test.operator, test.claimed, got, test.want)
		}
	}
}
