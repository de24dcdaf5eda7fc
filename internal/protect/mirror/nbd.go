package mirror

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"net"
	"strconv"

	"ftagent/internal/nbd"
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

// open connects to an export, until ctx ends.
func (e Exports) open(ctx context.Context, port int, export string) (*nbd.Conn, error) {
	config := e.TLS.Clone()
	if config != nil {
		config.ServerName, config.NextProtos = e.Name, nil
	}
	conn, err := nbd.Dial(ctx, net.JoinHostPort(e.Address, strconv.Itoa(port)), export, config)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, conn.Close)
	return conn, nil
}

// Sums returns a digest of each block in a part of an export. The part begins with a block, and may go beyond the end.
func (e Exports) Sums(ctx context.Context, port int, export string, offset, length int64) (sums []byte, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := e.open(ctx, port, export)
	if err != nil {
		return nil, err
	}
	data := make([]byte, readBytes)
	for end := min(int64(conn.Size), offset+length); offset < end; {
		part := data[:min(int64(len(data)), end-offset)]
		if _, err := conn.ReadAt(part, offset); err != nil {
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
