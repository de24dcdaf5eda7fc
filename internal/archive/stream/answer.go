package stream

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/klauspost/compress/zstd"

	"ftagent/internal/base/extent"
)

// This file encodes and decodes the answer to a blockRequest. An answer is one byte with a bit for each block that differs, followed
// by those blocks, which are compressed together.

const (
	// zstdWelcome is the content of the keepalive with which Fetch begins (see wire/rollingupgrade.go).
	zstdWelcome = "zstd"
	// withZstd is set in the first byte of an answer that has blocks.
	withZstd = 1 << 7
	// answerBytesMax is an upper bound on the size of requestBytes of data after compression.
	answerBytesMax = requestBytes + requestBytes/8
)

// answerEncoder builds answers, and reuses its memory for the next one.
type answerEncoder struct {
	zstd   *zstd.Encoder
	answer []byte
}

func newAnswerEncoder() (*answerEncoder, error) {
	// TLS already protects an answer, so it needs no checksum.
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(requestBytes),
		zstd.WithEncoderCRC(false), zstd.WithEncoderConcurrency(1))
	return &answerEncoder{zstd: encoder}, err
}

// encode returns the answer with the blocks of data that do not match their digests. It overwrites data, and the previous answer.
func (e *answerEncoder) encode(data, digests []byte) []byte {
	differing, bit := byte(0), byte(1)
	blocks := data[:0]
	for block := range slices.Chunk(data, BlockBytes) {
		if !hasDigest(block, digests[:sha256.Size]) {
			differing |= bit
			blocks = append(blocks, block...)
		}
		digests = digests[sha256.Size:]
		bit <<= 1
	}
	e.answer = append(e.answer[:0], differing)
	if differing != 0 {
		e.answer[0] |= withZstd
		e.answer = e.zstd.EncodeAll(blocks, e.answer)
	}
	return e.answer
}

// answerDecoder stores answers, and reuses its memory for the next one.
type answerDecoder struct {
	zstd   *zstd.Decoder
	buffer []byte
}

func newAnswerDecoder() (*answerDecoder, error) {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(requestBytes), zstd.WithDecoderConcurrency(1))
	// The decoder is faster if it may write past the end of the blocks.
	return &answerDecoder{zstd: decoder, buffer: make([]byte, requestBytes+BlockBytes)}, err
}

// store writes the blocks of an answer to the image. The sender is not trusted, so store writes only inside the requested part,
// decompresses no more than the size of a request, and never passes compressed bytes on.
func (d *answerDecoder) store(image Image, part extent.Extent, answer []byte) error {
	if len(answer) == 0 {
		return fmt.Errorf("%w with an empty answer", ErrProtocol)
	}
	var differing extent.Set
	bit := byte(1)
	for block := range (extent.Set{part}).Blocks(BlockBytes) {
		if answer[0]&bit != 0 {
			differing = differing.Append(block.Offset, block.End())
		}
		bit <<= 1
	}
	if len(differing) == 0 {
		return nil
	}
	data, err := d.decompress(answer, int(differing.Bytes()))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	for block := range differing.Blocks(BlockBytes) {
		if _, err := image.WriteAt(data[:block.Length], int64(block.Offset)); err != nil {
			return err
		}
		data = data[block.Length:]
	}
	return nil
}

// decompress returns the blocks of an answer, which must have the given total length.
func (d *answerDecoder) decompress(answer []byte, length int) ([]byte, error) {
	if answer[0]&withZstd == 0 {
		return nil, errors.New("the blocks are not compressed with zstd")
	}
	data, err := d.zstd.DecodeAll(answer[1:], d.buffer[:0])
	if err == nil && len(data) != length {
		return nil, errors.New("the blocks have the wrong length")
	}
	return data, err
}
