package nbd

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
)

// Map asks a server in which parts of an export a flag is set: the lowest one of a "metadata context".
type Map struct {
	c    *Conn
	step uint64 // how much is asked about at once
}

// Holes is the context whose flag says that a part takes no room.
const Holes = "base:allocation"

// Bitmap returns the context whose flag says that a part is set in one of QEMU's dirty bitmaps.
func Bitmap(name string) string { return "qemu:dirty-bitmap:" + name }

// Range is the bytes of an export from one offset up to, and without, another.
type Range struct{ From, To uint64 }

// blockStatus is the command that only a Map sends.
const blockStatus Command = 7

const (
	chunkStatus = 5
	readsZeroes = 1 << 1
	// statusBytes is how much is asked about at once, and maxStatusBytes the longest answer: QEMU's has up to 1 MiB.
	statusBytes    = 1 << 30
	maxStatusBytes = 4 << 20
	// bitmapBytes is statusBytes for a bitmap, which QEMU has in memory: about the most that a request can name.
	bitmapBytes = 4<<30 - 2<<20
)

// DialMap is Dial for the Map of a context.
func DialMap(ctx context.Context, address, name string, config *tls.Config, of string) (*Map, error) {
	c, err := dial(ctx, address, name, config, func(stream net.Conn, export string) error {
		if _, err := ask(stream, optStructured, nil); err != nil {
			return err
		}
		granted, err := ask(stream, optSetContext, appendSized(be.AppendUint32(appendSized(nil, []byte(export)), 1), []byte(of)))
		if err == nil && len(granted) != 1 {
			err = fmt.Errorf("it has no context %s", of)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if of == Holes {
		return &Map{c, statusBytes}, nil
	}
	return &Map{c, bitmapBytes}, nil
}

// Size returns the length of the export.
func (m *Map) Size() uint64 { return m.c.Size }

// Close is Conn.Close.
func (m *Map) Close() { m.c.Close() }

// Leave is Conn.Leave.
func (m *Map) Leave() { m.c.Leave() }

// Flush makes durable what anybody has written to the export. After an error, close the Map.
func (m *Map) Flush() error {
	_, err := m.do(Request{Command: Flush})
	return err
}

// Where returns the parts of a range in which the flag is set, or is not, in order. After an error, close the Map.
func (m *Map) Where(in Range, set bool) ([]Range, error) { return m.where(in, 1, set) }

// Data is Where for the parts that are not known to read as zeroes, which a hole need not. The context is Holes.
func (m *Map) Data(in Range) ([]Range, error) { return m.where(in, readsZeroes, false) }

func (m *Map) where(in Range, flag uint32, set bool) (all []Range, err error) {
	for at := in.From; at < in.To; {
		b, err := m.do(Request{Command: blockStatus, Offset: at, Length: uint32(min(in.To-at, m.step))})
		if err != nil {
			return nil, err
		}
		if len(b) < 12 || len(b)%8 != 4 || be.Uint32(b[4:]) == 0 {
			return nil, fmt.Errorf("%w: a status of %d bytes that describes nothing", ErrProtocol, len(b))
		}
		for b = b[4:]; len(b) > 0 && at < in.To; b = b[8:] { // after the number of the context: a length and flags
			end := min(at+uint64(be.Uint32(b)), in.To)
			switch last := len(all) - 1; {
			case be.Uint32(b[4:])&flag != 0 != set:
			case last >= 0 && all[last].To == at:
				all[last].To = end
			default:
				all = append(all, Range{at, end})
			}
			at = end
		}
	}
	return all, nil
}

// do makes one request, and returns the status in its reply, if there is one.
func (m *Map) do(r Request) (status []byte, err error) {
	if err := m.c.WriteRequest(r, nil); err != nil {
		return nil, err
	}
	if err := m.c.Send(); err != nil {
		return nil, err
	}
	m.c.Hurry() // under TLS, QEMU sends a reply in pieces
	if magic, err := m.c.r.Peek(4); err != nil || be.Uint32(magic) != chunkMagic {
		return nil, (&Reader{c: m.c}).simple(nil)
	}
	for last := false; !last; {
		header, err := readBytes(m.c.r, chunkBytes)
		if err != nil {
			return nil, err
		}
		kind, length := be.Uint16(header[6:]), be.Uint32(header[16:])
		if be.Uint32(header) != chunkMagic || length > maxStatusBytes {
			return nil, fmt.Errorf("%w: chunk with the header %x", ErrProtocol, header)
		}
		b, err := readBytes(m.c.r, int(length))
		switch last = be.Uint16(header[4:])&chunkLast != 0; {
		case err != nil:
			return nil, err
		case kind&chunkError != 0 && length >= 4:
			return nil, Errno(be.Uint32(b))
		case kind == chunkStatus:
			status = b
		}
	}
	return status, nil
}
