package nbd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
)

// defaultMaxLength is what a server takes that names no limit.
const defaultMaxLength = 32 << 20

// Dial connects to an export at a TCP address, with TLS unless config is nil. ctx limits only the handshake.
//
// When the connection is closed, or this process dies, the kernel drops what it has not sent yet. Otherwise a write that was given up
// could arrive minutes later.
func Dial(ctx context.Context, address, name string, config *tls.Config) (*Conn, error) {
	return dial(ctx, address, name, config, nil)
}

// negotiation asks for further options of a connection, before its export is opened.
type negotiation func(stream net.Conn, export string) error

func dial(ctx context.Context, address, name string, config *tls.Config, more negotiation) (*Conn, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	hangUp := func() { _ = socket.Close() } // the error is another
	stop := context.AfterFunc(ctx, hangUp)
	var c *Conn
	if err = socket.(*net.TCPConn).SetLinger(0); err == nil {
		c, err = open(socket, name, config, more)
	}
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		hangUp()
		return nil, fmt.Errorf("export %s at %s: %w", name, address, err)
	}
	return c, nil
}

// Open makes a client's handshake. The caller limits the time, and closes the socket after an error.
func Open(socket net.Conn, name string, config *tls.Config) (*Conn, error) {
	return open(socket, name, config, nil)
}

func open(conn net.Conn, name string, config *tls.Config, more negotiation) (*Conn, error) {
	socket := newSocket(conn)
	socket.beforeRead = socket.hurry // QEMU sends each answer in several pieces
	defer func() { socket.beforeRead = nil }()
	b, err := readBytes(socket, 18)
	if err != nil {
		return nil, err
	}
	if string(b[:16]) != serverMagic+optionMagic || be.Uint16(b[16:])&fixedNewstyle == 0 {
		return nil, fmt.Errorf("%w: greeting %q", ErrProtocol, b)
	}
	if err := send(socket, be.AppendUint32(nil, fixedNewstyle)); err != nil {
		return nil, err
	}
	var stream net.Conn = socket
	if config != nil {
		if _, err := ask(socket, optStartTLS, nil); err != nil {
			return nil, fmt.Errorf("start TLS: %w", err)
		}
		stream = tls.Client(socket, config)
	}
	if more != nil {
		if err := more(stream, name); err != nil {
			return nil, err
		}
	}
	// It does not ask for the block sizes: that would promise to keep to the smallest.
	infos, err := ask(stream, optGo, be.AppendUint16(appendSized(nil, []byte(name)), 0))
	if err != nil {
		return nil, err
	}
	e, err := exportIn(infos)
	if err != nil {
		return nil, err
	}
	return newConn(socket, stream, e), nil
}

var errRefused = errors.New("refused")

// ask sends an option, and returns the information that comes before the server agrees.
func ask(stream net.Conn, option uint32, data []byte) (infos [][]byte, err error) {
	if err := send(stream, appendOption(nil, option, data)); err != nil {
		return nil, err
	}
	for range maxOptions {
		kind, data, err := readOptionReply(stream, option)
		switch {
		case err != nil:
			return nil, err
		case kind == repAck:
			return infos, nil
		case kind != repInfo && kind != repContext:
			return nil, fmt.Errorf("%w with error %d: %q", errRefused, kind&^repError, data)
		}
		infos = append(infos, data)
	}
	return nil, fmt.Errorf("%w: more than %d replies to an option", ErrProtocol, maxOptions)
}

func exportIn(infos [][]byte) (Export, error) {
	e, described := Export{MaxLength: defaultMaxLength}, false
	for _, b := range infos {
		switch {
		case len(b) == 12 && be.Uint16(b) == infoExport:
			e.Size, e.Writable, described = be.Uint64(b[2:]), be.Uint16(b[10:])&(readOnly|writable) == writable, true
		case len(b) == 14 && be.Uint16(b) == infoBlockSize:
			e.MaxLength = be.Uint32(b[10:])
		}
	}
	if !described {
		return e, fmt.Errorf("%w: the export has no size", ErrProtocol)
	}
	return e, nil
}

// Do makes one request and waits for its reply; no other may be in flight. data is what a Write sends or a Read fills, and then gives the
// length. An error in the reply is an Errno; after any other, close the connection.
func (c *Conn) Do(r Request, data []byte) error {
	var out, in []byte
	switch r.Command {
	case Write:
		out, r.Length = data, uint32(len(data))
	case Read:
		in, r.Length = data, uint32(len(data))
	case Disconnect, Flush, WriteZeroes, blockStatus:
	}
	if err := c.WriteRequest(r, out); err != nil {
		return err
	}
	if err := c.Send(); err != nil || r.Command == Disconnect {
		return err
	}
	reply, err := c.ReadReply()
	switch {
	case err != nil:
		return err
	case reply.Handle != r.Handle:
		return fmt.Errorf("%w: reply to request %d, not %d", ErrProtocol, reply.Handle, r.Handle)
	case reply.Error != 0:
		return reply.Error
	}
	return c.ReadData(in)
}

// ReadAt fills p, by Do.
func (c *Conn) ReadAt(p []byte, offset int64) (int, error) { return c.transfer(Read, p, offset) }

// WriteAt writes p, by Do.
func (c *Conn) WriteAt(p []byte, offset int64) (int, error) { return c.transfer(Write, p, offset) }

// Flush makes durable what was written, by Do.
func (c *Conn) Flush() error { return c.Do(Request{Command: Flush}, nil) }

func (c *Conn) transfer(command Command, p []byte, offset int64) (int, error) {
	if err := c.Do(Request{Command: command, Offset: uint64(offset)}, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Leave tells the server that no request follows, and waits until it hangs up. Otherwise QEMU logs an error. Call Close afterwards.
func (c *Conn) Leave() {
	if c.Do(Request{Command: Disconnect}, nil) == nil {
		_, _ = c.r.ReadByte() // it sends none
	}
}
