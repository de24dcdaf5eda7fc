package api_test

import (
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func TestAnyAgentPassesOnToTheLeader(t *testing.T) {
	ca := newCA(t)
	a, b := start(t, ca, "host-a"), start(t, ca, "host-b")
	b.follows(a)
	c := b.operator(t)
	for _, tt := range calls(func(says string) string { return onSocket(t, says, "host-b") }) {
		if tt.hosts {
			continue
		}
		at, not := a, b // all but these are answered by the leader
		own := slices.Contains([]string{"version", "checkup", "checkups", "keys", "key round", "certificate", "trust", "recovery"}, tt.name)
		if own || tt.name == "guest" || tt.name == "hung" || tt.name == "hardware" {
			at, not = b, a
		}
		before, other := len(at.seen()), len(not.seen())
		gives, err := tt.do(t.Context(), c)
		if err != nil {
			t.Errorf("%s: %v", tt.name, err)
			continue
		}
		if tt.gives != nil && !own { // these name the host that answers
			if d := cmp.Diff(gives, tt.gives); d != "" {
				t.Errorf("%s gives (-got +want):\n%s", tt.name, d)
			}
		}
		if d := cmp.Diff(at.seen()[before:], []call{tt.want}); d != "" {
			t.Errorf("%s: %s was asked (-got +want):\n%s", tt.name, at.host, d)
		}
		if n := len(not.seen()); n != other {
			t.Errorf("%s: %s was asked too", tt.name, not.host)
		}
	}
	a.fails(&ft.Refusal{Code: ft.RefusedBusy, Detail: "paused"})
	asFault(t, c.Apply(t.Context(), "p-1", wire.ApplyRequest{}), ft.FaultRefused, "paused")
}

func TestStreamThroughAnotherAgent(t *testing.T) {
	ca := newCA(t)
	a, b := start(t, ca, "host-a"), start(t, ca, "host-b")
	b.follows(a)
	views, _ := a.streams(view("0"))
	var got []string
	for v, err := range b.operator(t).Follow(t.Context(), "p-1") {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, v.Run.By)
		// The next one is sent only now: a proxy that buffers would hang here.
		switch len(got) {
		case 3:
			close(views)
		default:
			views <- view(got[len(got)-1] + "+")
		}
	}
	if d := cmp.Diff(got, []string{"0", "0+", "0++"}); d != "" {
		t.Errorf("views (-got +want):\n%s", d)
	}
}

func TestStreamsThatEndEarly(t *testing.T) {
	ca := newCA(t)
	a, b := start(t, ca, "host-a"), start(t, ca, "host-b")
	b.follows(a)
	for _, tt := range []struct{ by, want string }{
		{"fault", "no longer the leader"},
		{"panic", "ftagent: the connection was lost while following plan p-1; the plan may still be running"},
	} {
		for _, through := range []*agent{a, b} {
			a.streams(view("0"), view(tt.by))
			got, err := followed(t.Context(), through.operator(t))
			asFault(t, err, ft.FaultUnavailable, tt.want)
			if d := cmp.Diff(got, []string{"0"}); d != "" {
				t.Errorf("%s through %s: views (-got +want):\n%s", tt.by, through.host, d)
			}
		}
	}
}

func TestLeavingAStreamEndsItAtTheLeader(t *testing.T) {
	ca := newCA(t)
	a, b := start(t, ca, "host-a"), start(t, ca, "host-b")
	b.follows(a)
	_, left := a.streams(view("0"))
	for _, err := range b.operator(t).Follow(t.Context(), "p-1") {
		if err != nil {
			t.Fatal(err)
		}
		break
	}
	<-left // limited only by the timeout of go test
}

func TestStoppingAnAgentEndsItsStreams(t *testing.T) {
	ca := newCA(t)
	a, b := start(t, ca, "host-a"), start(t, ca, "host-b")
	b.follows(a)
	for _, through := range []*agent{b, a} {
		_, left := a.streams(view("0"))
		var last error
		for _, err := range through.operator(t).Follow(t.Context(), "p-1") {
			if last = err; err == nil {
				through.stop()
			}
		}
		asFault(t, last, ft.FaultUnavailable, "ftagent: the connection was lost while following plan p-1; the plan may still be running")
		<-left
	}
}

func TestLongRequestThroughAnotherAgent(t *testing.T) {
	ca := newCA(t)
	a, b := start(t, ca, "host-a"), start(t, ca, "host-b")
	b.follows(a)
	// The leader answers before it has read the whole request. The answer must not be lost on the way.
	code, body := raw(t, b, "POST", "/v1/plans", `{"approach":"`+strings.Repeat("x", 4<<20)+`"}`)
	if want := `{"code":"input","error":"request is larger than 1 MiB"}`; code != 400 || strings.TrimSpace(body) != want {
		t.Errorf("got %d %s, want 400 %s", code, body, want)
	}
	if len(a.seen())+len(b.seen()) != 0 {
		t.Errorf("a backend was asked: %v %v", a.seen(), b.seen())
	}
}

// A leader may answer before the proxy has sent the end of the request.
func TestAnswerThatIsQuickerThanItsRequest(t *testing.T) {
	a := start(t, nil, "host-a")
	b := start(t, nil, "host-b", over(func(c net.Conn) net.Conn { return late{c} }))
	b.follows(a)
	if _, err := b.operator(t).Propose(t.Context(), wire.PlanRequest{}); err != nil {
		t.Error(err)
	}
}

// late is a connection whose writes return only when the answer has begun to arrive, and the answer arrives slowly.
// Whatever the timing, a complete answer must arrive completely.
type late struct{ net.Conn }

func (c late) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	time.Sleep(20 * time.Millisecond)
	return n, err
}

func (c late) Read(b []byte) (int, error) {
	time.Sleep(2 * time.Millisecond)
	return c.Conn.Read(b[:min(len(b), 16)])
}

func TestConnectionsToTheLeaderAreClosed(t *testing.T) {
	closed := make(chan bool, 1)
	a := start(t, nil, "host-a")
	b := start(t, nil, "host-b", over(func(c net.Conn) net.Conn { return &closing{c, closed} }))
	b.follows(a)
	if _, err := b.operator(t).Status(t.Context()); err != nil {
		t.Fatal(err)
	}
	select {
	case <-closed:
	case <-time.After(10 * time.Second): // sooner than it would be closed as idle
		t.Error("the connection for an operator's request is still open after the answer")
	}
}

// closing signals when a connection is closed.
type closing struct {
	net.Conn
	closed chan<- bool
}

func (c *closing) Close() error {
	select {
	case c.closed <- true:
	default: // it was closed before
	}
	return c.Conn.Close()
}

func TestNoLeader(t *testing.T) {
	ca := newCA(t)
	a, b := start(t, ca, "host-a"), start(t, ca, "host-b")
	c := a.operator(t)
	const none = "no leader is known; retry"

	a.leads(func() (string, ft.HostID, bool, error) { return "", "", false, nil })
	_, err := c.Status(t.Context())
	asFault(t, err, ft.FaultUnavailable, none)
	_, err = followed(t.Context(), c)
	asFault(t, err, ft.FaultUnavailable, none)

	a.leads(func() (string, ft.HostID, bool, error) { return "", "", false, errors.New("1 of 3 voters answers") })
	_, err = c.Status(t.Context())
	asFault(t, err, ft.FaultUnavailable, "1 of 3 voters answers")

	// Each of them believes that the other one leads: the request is forwarded only once.
	a.follows(b)
	b.follows(a)
	_, err = c.Status(t.Context())
	asFault(t, err, ft.FaultUnavailable, none)

	// The leader's name is not the one in its certificate: it gets no request.
	a.leads(func() (string, ft.HostID, bool, error) { return b.addr, "host-c", false, nil })
	_, err = c.Status(t.Context())
	asFault(t, err, ft.FaultForbidden, "the server on "+b.addr+" is not host-c: its certificate is for host-b, not host-c")

	if got := append(a.seen(), b.seen()...); len(got) != 0 {
		t.Errorf("a backend was asked: %v", got)
	}
	if _, err := c.Version(t.Context()); err != nil {
		t.Errorf("version without a leader: %v", err)
	}
}

func TestHostsAreNotPassedOn(t *testing.T) {
	ca := newCA(t)
	a, b := start(t, ca, "host-a"), start(t, ca, "host-b")
	b.follows(a)
	if _, err := peers(t, "host-b", b.id.client, b).To("host-b").Report(t.Context(), report); err != nil {
		t.Fatal(err)
	}
	if len(a.seen()) != 0 || len(b.seen()) != 1 {
		t.Errorf("report to host-b: host-a saw %v, host-b %v", a.seen(), b.seen())
	}
}
