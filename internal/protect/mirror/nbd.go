package mirror

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strconv"

	"ftagent/internal/nbd"
	"ftagent/internal/relay"
)

// Exports reads what this host's QEMUs export over NBD.
type Exports struct {
	Address string
	// TLS is this agent's side of a connection; nil: it is not encrypted. Name is the host in QEMU's certificate.
	TLS  *tls.Config
	Name string
}

// readBytes is how much is read at once.
const readBytes = 2 << 20

// config returns this agent's side of a connection to QEMU.
func (e Exports) config() *tls.Config {
	config := e.TLS.Clone()
	if config != nil {
		config.ServerName, config.NextProtos = e.Name, nil
	}
	return config
}

// open connects to an export, until ctx ends.
func (e Exports) open(ctx context.Context, port int, export string) (*nbd.Conn, error) {
	conn, err := nbd.Dial(ctx, net.JoinHostPort(e.Address, strconv.Itoa(port)), export, e.config())
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, conn.Close)
	return conn, nil
}

// Sums returns a digest of each block in a part of an export. The part begins with a block, and may go beyond the end. QEMU reads only
// what is allocated.
func (e Exports) Sums(ctx context.Context, port int, export string, offset, length int64) (sums []byte, err error) {
	r, err := nbd.DialReader(ctx, net.JoinHostPort(e.Address, strconv.Itoa(port)), export, e.config())
	if err != nil {
		return nil, err
	}
	defer r.Close()
	defer context.AfterFunc(ctx, r.Close)()
	data, zeroes := make([]byte, readBytes), make([]byte, relay.BlockBytes)
	ofZeroes := relay.Sum(zeroes)
	for end := min(int64(r.Size), offset+length); offset < end; {
		part := data[:min(int64(len(data)), end-offset)]
		if err := r.Read(part, uint64(offset)); err != nil {
			return nil, fmt.Errorf("export %s of this host: %w", export, err)
		}
		offset += int64(len(part))
		for block := range slices.Chunk(part, relay.BlockBytes) {
			sum := ofZeroes
			if !bytes.Equal(block, zeroes) {
				sum = relay.Sum(block)
			}
			sums = append(sums, sum[:]...)
		}
	}
	return sums, nil
}
