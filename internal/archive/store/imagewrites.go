package store

import (
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
	"ftagent/internal/relay/nbd"
)

// This file writes to an open image. Blocks are collected and written together, for two reasons. QEMU compresses the blocks of one request
// on several cores. And it flushes the file whenever it changes from freeing blocks to allocating them, which it would otherwise do
// for each compressed block that is replaced.
//
// Invariant: a qemu-nbd never erases a compressed block that it has written itself. QEMU would continue to append compressed blocks
// to the freed cluster, and silently overwrite whatever it has stored there since. Each block is therefore written only once, and
// nothing is retried after an error.

const (
	// pendingBytesMax is how many bytes are collected before they are written.
	pendingBytesMax = 4 << 20
	// flushAfterBytes limits how many bytes must be transferred again after a crash. qemu-nbd keeps an image's tables only in
	// memory until a flush.
	flushAfterBytes = 16 << 20
)

// WriteAt writes complete blocks, and uses no disk space for a single one that is all zeroes. It returns ErrFull if the archive has
// no free space. The blocks are neither readable nor durable until flush or close has succeeded. No block may be written twice.
func (m *image) WriteAt(blocks []byte, offset int64) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	part := extent.Extent{Offset: uint64(offset), Length: uint64(len(blocks))}
	if len(m.pendingData) >= pendingBytesMax || part.Offset < m.pendingParts.End() {
		if err := m.writePending(); err != nil {
			return 0, err
		}
	}
	if len(m.pendingData) == 0 {
		if err := m.store.CheckSpace(); err != nil {
			return 0, err
		}
	}
	if stream.IsZero(blocks) {
		return len(blocks), m.eraseLocked(part)
	}
	m.pendingParts = m.pendingParts.Append(part.Offset, part.End())
	m.pendingData = append(m.pendingData, blocks...)
	return len(blocks), nil
}

// writePending writes the collected blocks. The caller must hold m.mu.
func (m *image) writePending() error {
	if m.mode == forCompressing { // QEMU writes a compressed block only where the file has no data.
		for _, part := range m.pendingParts {
			if err := m.eraseLocked(part); err != nil {
				return err
			}
		}
	}
	data := m.pendingData
	for _, part := range m.pendingParts {
		if err := m.change(nbd.Request{Command: nbd.Write, Offset: part.Offset}, data[:part.Length]); err != nil {
			return err
		}
		data = data[part.Length:]
	}
	m.unflushed += len(m.pendingData)
	m.pendingParts, m.pendingData = nil, m.pendingData[:0]
	if m.unflushed < flushAfterBytes {
		return nil
	}
	return m.flushLocked()
}

// erase makes a part of the image read as zeroes, and frees its disk space.
func (m *image) erase(part extent.Extent) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.eraseLocked(part)
}

func (m *image) eraseLocked(part extent.Extent) error {
	return m.change(nbd.Request{Command: nbd.WriteZeroes, Offset: part.Offset, Length: uint32(part.Length)}, nil)
}

// flush makes all writes durable.
func (m *image) flush() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.writePending(); err != nil {
		return err
	}
	return m.flushLocked()
}

func (m *image) flushLocked() error {
	m.unflushed = 0
	return m.change(nbd.Request{Command: nbd.Flush}, nil)
}

// change sends a request that changes the image, unless an earlier one has failed. All later flushes then fail too, so the blocks
// stay in the backlog for another qemu-nbd. The caller must hold m.mu.
func (m *image) change(request nbd.Request, data []byte) error {
	if m.writeErr == nil {
		m.writeErr = m.conn.Do(request, data)
	}
	return m.writeErr
}
