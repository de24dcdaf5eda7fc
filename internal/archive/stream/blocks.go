package stream

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"

	"ftagent/internal/base/extent"
	"ftagent/internal/base/pace"
)

// This file transfers disk blocks, for a backup or a restore. The receiving end calls Fetch, which sends the digest of each block as it
// has it. The sending end calls Supply, which answers with the blocks that differ. Many requests are in flight at once.

const (
	// BlockBytes is the unit of comparison and of transfer.
	BlockBytes = 64 << 10
	// requestBytes is the maximum amount of data that one blockRequest covers. A host reads that much from QEMU at once, and it
	// must fit into the socket's buffer, because QEMU cannot drain a disk while it has an unsent reply.
	requestBytes = 4 * BlockBytes
	// requestsInFlight is enough to fill a 1 Gbit/s link with a round-trip time of 250 ms, even with scattered blocks.
	requestsInFlight = 512
	// answersQueued keeps the link busy while the archive's disk flushes, for 2.7 s at 100 Mbit/s. A full queue slows the host
	// down.
	answersQueued = 128
)

// blockRequest is the header of a frame that requests the differing blocks in a part of a disk. The SHA-256 of each block, as the
// receiver has it, follows the header. answer.go describes the answer.
type blockRequest struct {
	Disk uint8
	Part extent.Extent
}

// Image is the copy of a disk that receives blocks. It must allow concurrent reads and writes. Fetch reads each
// wanted block once, before it writes that block.
type Image interface {
	io.ReaderAt
	io.WriterAt
}

// AppendBlocks rounds parts outwards to complete blocks, cuts them off at the offset end, and appends them to blocks. The
// existing blocks must come before the parts.
func AppendBlocks(blocks, parts extent.Set, end uint64) extent.Set {
	for _, part := range parts {
		blocks = blocks.Append(part.Offset/BlockBytes*BlockBytes, min(end, (part.End()+BlockBytes-1)/BlockBytes*BlockBytes))
	}
	return blocks
}

// Wanted names blocks of an offered disk, and the image that receives them.
type Wanted struct {
	Disk   int // the disk's index in the offer
	Image  Image
	Blocks extent.Set
}

// Fetch makes the wanted blocks of each image equal to those at the other end, and transfers only the ones that differ. It
// works in order, and calls stored with the length of each finished part. It returns the number of bytes received, even after
// an error.
func (c *Conn) Fetch(ctx context.Context, wanted []Wanted, limit *pace.Limit, stored func(bytes uint64) error) (received uint64, err error) {
	decoder, err := newAnswerDecoder()
	if err != nil {
		return 0, err
	}
	// Each channel is closed by the goroutine that sends on it.
	asked := make(chan pendingRequest, requestsInFlight)
	answered := make(chan pendingRequest, answersQueued)
	stages, ctx := errgroup.WithContext(ctx)
	stages.Go(func() error {
		defer close(asked)
		return c.requestAll(ctx, wanted, asked)
	})
	stages.Go(func() (err error) {
		defer close(answered)
		received, err = c.receiveAll(ctx, limit, asked, answered)
		return err
	})
	stages.Go(func() error {
		for a := range answered { // Queued answers are stored even after the connection has failed, so that they need not be transferred again.
			if err := decoder.store(a.image, a.Part, a.answer); err != nil {
				return err
			}
			if err := stored(a.Part.Length); err != nil {
				return err
			}
		}
		return nil
	})
	err = stages.Wait()
	return received, err
}

// pendingRequest is a blockRequest that was sent, and whose answer is not stored yet.
type pendingRequest struct {
	blockRequest
	image  Image
	answer []byte
}

// receiveAll reads the answer to each request in order, and passes it on to answered. It enforces the bandwidth limit.
func (c *Conn) receiveAll(ctx context.Context, limit *pace.Limit, asked <-chan pendingRequest, answered chan<- pendingRequest) (received uint64, err error) {
	for a := range asked {
		answer, err := c.read(kindBlocks)
		if err != nil {
			return received, err
		}
		if len(answer) > answerBytesMax {
			return received, fmt.Errorf("%w with an answer of %d bytes", ErrProtocol, len(answer))
		}
		received += uint64(len(answer))
		select {
		case answered <- pendingRequest{a.blockRequest, a.image, answer}:
		case <-ctx.Done():
			return received, ctx.Err()
		}
		if err := limit.Wait(ctx, len(answer)); err != nil {
			return received, err
		}
	}
	return received, nil
}

// requestAll sends a blockRequest for each part of the wanted blocks, followed by an empty frame that ends the transfer.
func (c *Conn) requestAll(ctx context.Context, wanted []Wanted, asked chan<- pendingRequest) error {
	if err := c.write(kindAlive, []byte(zstdWelcome)); err != nil {
		return err
	}
	buffer := make([]byte, requestBytes)
	for _, w := range wanted {
		for part := range w.Blocks.Blocks(requestBytes) {
			a := blockRequest{uint8(w.Disk), part}
			data := buffer[:part.Length]
			if _, err := w.Image.ReadAt(data, int64(part.Offset)); err != nil {
				return err
			}
			frame, _ := binary.Append(nil, binary.BigEndian, a) // cannot fail for a type of fixed size
			for block := range slices.Chunk(data, BlockBytes) {
				frame = append(frame, digest(block)...)
			}
			if err := c.write(kindBlockRequest, frame); err != nil {
				return err
			}
			select {
			case asked <- pendingRequest{blockRequest: a, image: w.Image}:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return c.write(kindBlockRequest, nil)
}

var (
	zeroes         [BlockBytes]byte
	digestOfZeroes = sha256.Sum256(zeroes[:])
)

// IsZero reports whether a block of at most BlockBytes contains only zeroes.
func IsZero(block []byte) bool { return bytes.Equal(block, zeroes[:min(len(block), BlockBytes)]) }

func digest(block []byte) []byte {
	if IsZero(block) {
		return digestOfZeroes[:]
	}
	sum := sha256.Sum256(block)
	return sum[:]
}

// hasDigest reports whether a block has the digest sum. It avoids hashing if sum is the digest of zeroes, which is the case
// throughout an initial backup.
func hasDigest(block, sum []byte) bool {
	if bytes.Equal(sum, digestOfZeroes[:]) {
		return IsZero(block)
	}
	return bytes.Equal(digest(block), sum)
}

// Supply is the counterpart of Fetch: it answers requests with the blocks that differ, until the other end has no more. It never
// has a read outstanding while it waits for the network, because that would block QEMU from draining the disk.
func (c *Conn) Supply(disks []Disk, read func(disk int, p []byte, offset uint64) error) error {
	buffer := make([]byte, requestBytes)
	encoder, err := newAnswerEncoder()
	if err != nil {
		return err
	}
	for {
		frame, err := c.read(kindBlockRequest)
		if err != nil || len(frame) == 0 {
			return err
		}
		a, digests, err := decodeBlockRequest(frame, disks)
		if err != nil {
			return err
		}
		data := buffer[:a.Part.Length]
		if err := read(int(a.Disk), data, a.Part.Offset); err != nil {
			return err
		}
		if err := c.write(kindBlocks, encoder.encode(data, digests)); err != nil {
			return err
		}
	}
}

func decodeBlockRequest(frame []byte, disks []Disk) (a blockRequest, digests []byte, err error) {
	used, err := binary.Decode(frame, binary.BigEndian, &a)
	if err != nil || int(a.Disk) >= len(disks) {
		return a, nil, fmt.Errorf("%w by asking for no disk", ErrProtocol)
	}
	if a.Part.Length > requestBytes || !disks[a.Disk].isBlockRange(a.Part) {
		return a, nil, fmt.Errorf("%w by asking for %d bytes at %d", ErrProtocol, a.Part.Length, a.Part.Offset)
	}
	if blocks := int(a.Part.Length+BlockBytes-1) / BlockBytes; len(frame)-used != blocks*sha256.Size {
		return a, nil, fmt.Errorf("%w with a wrong number of digests", ErrProtocol)
	}
	return a, frame[used:], nil
}
