package mirror

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
)

// Exports reads what this host's QEMUs export over NBD.
type Exports struct {
	Address string
	// TLS is this agent's side of a connection; nil: it is not encrypted. Name is the host in QEMU's certificate.
	TLS  *tls.Config
	Name string
}

const (
	// compareBlock is the unit in which disks are compared, and in which QEMU records changes.
	compareBlock = 64 << 10
	// sumBytes is the length of the digest of a block.
	sumBytes = 16
	// readBytes is how much is read at once.
	readBytes = 2 << 20
)

// Numbers of the NBD protocol (doc/proto.md of its reference implementation).
const (
	nbdOption      = "IHAVEOPT"
	nbdExportName  = 1
	nbdStartTLS    = 5
	nbdAck         = 1
	nbdRequest     = 0x25609513
	nbdReply       = 0x67446698
	nbdRead        = 0
	nbdWrite       = 1
	nbdGreeting    = 18 // length
	nbdOptionReply = 20
	nbdExportReply = 10
	nbdHeader      = 16
	// We know the fixed newstyle negotiation, and need no zeroes at its end.
	nbdFlags = 1 | 2
)

// open connects to an export, until ctx ends. It returns the export's size.
func (e Exports) open(ctx context.Context, port int, export string) (net.Conn, int64, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(e.Address, strconv.Itoa(port)))
	if err != nil {
		return nil, 0, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // nothing is left to be said
	size := int64(0)
	c, err := e.greet(ctx, conn)
	if err == nil {
		size, err = choose(c, export)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("export %s of this host: %w", export, err)
	}
	return c, size, nil
}

func (e Exports) greet(ctx context.Context, conn net.Conn) (net.Conn, error) {
	greeting := make([]byte, nbdGreeting)
	if _, err := io.ReadFull(conn, greeting); err != nil {
		return nil, err
	}
	if string(greeting[8:16]) != nbdOption {
		return nil, fmt.Errorf("%q is not NBD", greeting)
	}
	if _, err := conn.Write(binary.BigEndian.AppendUint32(nil, nbdFlags)); err != nil || e.TLS == nil {
		return conn, err
	}
	answer := make([]byte, nbdOptionReply)
	_, err := conn.Write(option(nbdStartTLS, ""))
	if err == nil {
		_, err = io.ReadFull(conn, answer)
	}
	if err != nil {
		return nil, err
	}
	if binary.BigEndian.Uint32(answer[12:]) != nbdAck {
		return nil, errors.New("no TLS")
	}
	config := e.TLS.Clone()
	config.ServerName, config.NextProtos = e.Name, nil
	secured := tls.Client(conn, config)
	return secured, secured.HandshakeContext(ctx)
}

func option(number uint32, text string) []byte {
	b := binary.BigEndian.AppendUint32([]byte(nbdOption), number)
	return append(binary.BigEndian.AppendUint32(b, uint32(len(text))), text...)
}

func choose(conn net.Conn, export string) (int64, error) {
	answer := make([]byte, nbdExportReply)
	_, err := conn.Write(option(nbdExportName, export))
	if err == nil {
		_, err = io.ReadFull(conn, answer)
	}
	return int64(binary.BigEndian.Uint64(answer)), err
}

func asking(command uint16, offset int64, length int) []byte {
	b := binary.BigEndian.AppendUint32(nil, nbdRequest)
	b = binary.BigEndian.AppendUint32(b, uint32(command))
	b = binary.BigEndian.AppendUint64(b, 0) // one at a time
	b = binary.BigEndian.AppendUint64(b, uint64(offset))
	return binary.BigEndian.AppendUint32(b, uint32(length))
}

// transfer makes one request, and reads into p.
func transfer(conn net.Conn, ask, p []byte) error {
	answer := make([]byte, nbdHeader)
	_, err := conn.Write(ask)
	if err == nil {
		_, err = io.ReadFull(conn, answer)
	}
	switch {
	case err != nil:
		return err
	case binary.BigEndian.Uint32(answer) != nbdReply:
		return errors.New("the answer is not NBD")
	case binary.BigEndian.Uint32(answer[4:]) != 0:
		return fmt.Errorf("QEMU answers with error %d", binary.BigEndian.Uint32(answer[4:]))
	}
	_, err = io.ReadFull(conn, p)
	return err
}

// Sums returns a digest of each block in a part of an export. The part begins with a block, and may go beyond the end.
func (e Exports) Sums(ctx context.Context, port int, export string, offset, length int64) (sums []byte, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, size, err := e.open(ctx, port, export)
	if err != nil {
		return nil, err
	}
	data := make([]byte, readBytes)
	for end := min(size, offset+length); offset < end; {
		part := data[:min(int64(len(data)), end-offset)]
		if err := transfer(conn, asking(nbdRead, offset, len(part)), part); err != nil {
			return nil, fmt.Errorf("export %s of this host: %w", export, err)
		}
		offset += int64(len(part))
		for len(part) > 0 {
			n := min(len(part), compareBlock)
			sum := sha256.Sum256(part[:n])
			sums, part = append(sums, sum[:sumBytes]...), part[n:]
		}
	}
	return sums, nil
}
