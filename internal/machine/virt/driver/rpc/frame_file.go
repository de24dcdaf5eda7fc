package rpc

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

// CommandWithFile sends a QMP command together with a file descriptor. go-libvirt knows the procedure but cannot send
// descriptors, so framedConn.Write attaches the file to the call's packet.
func (l *rpcLink) CommandWithFile(dom libvirt.Domain, command string, file *os.File) (string, error) {
	l.framed.fileToSend.Store(file)
	defer l.framed.fileToSend.Store(nil)
	return l.QEMUDomainMonitorCommandWithFiles(dom, command, 0)
}

// Write sends a packet, together with fileToSend if that is set. In libvirt's protocol, a call with files has their count after
// its header, and is followed by one byte per file that carries the descriptor.
func (f *framedConn) Write(packet []byte) (int, error) {
	file := f.fileToSend.Swap(nil)
	if file == nil {
		return f.Conn.Write(packet)
	}
	be := binary.BigEndian
	conn, isUnixSocket := f.Conn.(*net.UnixConn)
	complete := len(packet) >= frameMin && int(be.Uint32(packet)) == len(packet)
	if !isUnixSocket || !complete {
		return 0, errors.New("the call cannot pass a file descriptor")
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
	controlErr := raw.Control(func(fd uintptr) { _, _, err = conn.WriteMsgUnix([]byte{0}, syscall.UnixRights(int(fd)), nil) })
	return len(packet), errors.Join(controlErr, err)
}
