package memnet

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"
)

// Queue lengths of an endpoint. As in a kernel, a full queue loses packets and refuses streams.
const (
	packetsMax = 1024
	acceptsMax = 128
)

// Addr is "ip:port" on a Network.
type Addr string

// Network returns "mem".
func (Addr) Network() string  { return "mem" }
func (a Addr) String() string { return string(a) }

type packet struct {
	data []byte
	from Addr
}

// Endpoint is a listening address for packets and streams.
type Endpoint struct {
	n       *Network
	addr    Addr
	packets chan packet
	streams chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

// Listen opens an address, "ip:port". Port 0 means any free port.
func (n *Network) Listen(addr string) (*Endpoint, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || net.ParseIP(host) == nil {
		return nil, fmt.Errorf("memnet: %q is not ip:port", addr)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if port == "0" {
		n.nextPort++
		addr = net.JoinHostPort(host, fmt.Sprint(n.nextPort))
	}
	if n.endpoints[addr] != nil {
		return nil, fmt.Errorf("memnet: listen %s: %w", addr, syscall.EADDRINUSE)
	}
	e := &Endpoint{
		n: n, addr: Addr(addr),
		packets: make(chan packet, packetsMax),
		streams: make(chan net.Conn, acceptsMax),
		closed:  make(chan struct{}),
	}
	n.endpoints[addr] = e
	return e, nil
}

// Addr returns the endpoint's own address.
func (e *Endpoint) Addr() net.Addr { return e.addr }

// Close frees the address. Streams that were accepted or dialled stay open.
func (e *Endpoint) Close() error {
	e.once.Do(func() {
		e.n.mu.Lock()
		delete(e.n.endpoints, string(e.addr))
		e.n.mu.Unlock()
		close(e.closed)
		for {
			select {
			case c := <-e.streams:
				_ = c.Close() // nobody will accept it
			default:
				return
			}
		}
	})
	return nil
}

// ReadFrom waits for the next packet. After Close it returns net.ErrClosed.
func (e *Endpoint) ReadFrom(p []byte) (int, net.Addr, error) {
	select {
	case <-e.closed:
		return 0, nil, net.ErrClosed
	case got := <-e.packets:
		return copy(p, got.data), got.from, nil
	}
}

// WriteTo sends a packet. As with UDP, the caller does not learn whether it arrives.
func (e *Endpoint) WriteTo(p []byte, to net.Addr) (int, error) {
	select {
	case <-e.closed:
		return 0, net.ErrClosed
	default:
	}
	host, _, err := net.SplitHostPort(to.String())
	if err != nil {
		return 0, fmt.Errorf("memnet: send to %q: %w", to, err)
	}
	e.n.sent.Add(int64(len(p)))
	r := route{ip(string(e.addr)), host}
	cut, lost, delay := e.n.outcome(r)
	if cut || lost {
		return len(p), nil
	}
	got := packet{data: append([]byte(nil), p...), from: e.addr}
	deliver := func() {
		link := e.n.link(r)
		dest := e.n.endpoint(to.String())
		if !link.carries(1, len(got.data)) || dest == nil {
			return
		}
		select {
		case dest.packets <- got:
		default: // the queue is full: the packet is lost
		}
	}
	if delay == 0 {
		deliver()
	} else {
		time.AfterFunc(delay, deliver)
	}
	return len(p), nil
}

// Accept waits for the next stream. After Close it returns net.ErrClosed.
func (e *Endpoint) Accept() (net.Conn, error) {
	select {
	case <-e.closed:
		return nil, net.ErrClosed
	case c := <-e.streams:
		return c, nil
	}
}

// Dial opens a stream to an address. If the link is cut, it waits until the link is healed or ctx ends. If nobody
// listens, it is refused.
func (e *Endpoint) Dial(ctx context.Context, addr string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, fmt.Errorf("memnet: dial %q: %w", addr, err)
	}
	there, back := route{ip(string(e.addr)), host}, route{host, ip(string(e.addr))}
	flow := e.n.newFlow()
	for {
		out, in := e.n.link(there), e.n.link(back)
		if out.carries(flow, 0) && in.carries(flow, 0) {
			break
		}
		select {
		case <-out.changed:
		case <-ctx.Done():
			return nil, dialError(addr, ctx.Err())
		}
	}
	_, lost, d1 := e.n.outcome(there)
	_, lostBack, d2 := e.n.outcome(back)
	wait := d1 + d2
	if lost || lostBack {
		wait += Retransmit
	}
	if wait > 0 {
		t := time.NewTimer(wait)
		defer t.Stop()
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil, dialError(addr, ctx.Err())
		}
	}
	dest := e.n.endpoint(addr)
	if dest == nil {
		return nil, dialError(addr, syscall.ECONNREFUSED)
	}
	near, far := connect(e.n, e.addr, dest.addr, flow)
	select {
	case <-dest.closed:
		return nil, dialError(addr, syscall.ECONNREFUSED)
	case dest.streams <- far:
		return near, nil
	default:
		return nil, dialError(addr, errors.New("accept queue is full"))
	}
}

func dialError(addr string, err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		err = errTimeout{}
	}
	return &net.OpError{Op: "dial", Net: "tcp", Addr: Addr(addr), Err: err}
}

type errTimeout struct{}

func (errTimeout) Error() string   { return "i/o timeout" }
func (errTimeout) Timeout() bool   { return true }
func (errTimeout) Temporary() bool { return true }
