package virt

import (
	"encoding/binary"
	"errors"
	"net"
	"os"
	"slices"
	"syscall"

	"github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket"
)

// commandWithFile adds the file to the packet: go-libvirt has the procedure, and cannot send files.
func (l *rpcLink) commandWithFile(dom libvirt.Domain, command string, file *os.File) (string, error) {
	l.framed.enclosed.Store(file)
	defer l.framed.enclosed.Store(nil)
	return l.QEMUDomainMonitorCommandWithFiles(dom, command, 0)
}

// Write sends a packet. A call with files has their number after its header, and is followed by a byte that carries each one.
func (f *framed) Write(packet []byte) (int, error) {
	file, be := f.enclosed.Swap(nil), binary.BigEndian
	if file == nil {
		return f.Conn.Write(packet)
	}
	conn, local := f.Conn.(*net.UnixConn)
	if whole := len(packet) >= frameMin && int(be.Uint32(packet)) == len(packet); !local || !whole {
		return 0, errors.New("the call cannot carry a file")
	}
	raw, err := file.SyscallConn()
	if err != nil {
		return 0, err
	}
	call := slices.Concat(packet[:frameMin], be.AppendUint32(nil, 1), packet[frameMin:])
	be.PutUint32(call, uint32(len(call)))
	be.PutUint32(call[16:], socket.CallWithFDs)
	if _, err := conn.Write(call); err != nil {
		return 0, err
	}
	closed := raw.Control(func(fd uintptr) { _, _, err = conn.WriteMsgUnix([]byte{0}, syscall.UnixRights(int(fd)), nil) })
	return len(packet), errors.Join(closed, err)
}
