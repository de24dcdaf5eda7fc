package virttest

import (
	"context"
	"encoding/binary"
	"net"
	"os"

	"github.com/digitalocean/go-libvirt/socket"
	"golang.org/x/sys/unix"
)

// EventPacket returns a packet as libvirtd sends it, without its length.
func EventPacket(data string) []byte {
	var b []byte
	const monitorEvent, message = 6, 2
	for _, v := range []uint32{programOfQEMU, 1, monitorEvent, message, 0, 0, 7} {
		b = U32(b, v)
	}
	b = Str(b, "web-1")
	b = append(b, make([]byte, 16)...)
	b = U32(b, 3)
	b = Str(b, "STOP")
	b = binary.BigEndian.AppendUint64(b, 1_700_000_000)
	b = U32(b, 250_000)
	if data == "" {
		return U32(b, 0)
	}
	return Str(U32(b, 1), data)
}

// fileTaker is the daemon's end of a unix socket. It reads the byte that carries the file of a call.
type fileTaker struct {
	net.Conn
	due bool // the last read was the header of such a call
}

func (f *fileTaker) Read(p []byte) (int, error) {
	n, err := f.Conn.Read(p)
	if f.due {
		f.due = false
		rights := make([]byte, unix.CmsgSpace(4))
		_, got, _, _, err := f.Conn.(*net.UnixConn).ReadMsgUnix(make([]byte, 1), rights)
		if err != nil || got == 0 {
			return 0, net.ErrClosed
		}
		return n, unix.Close(int(binary.NativeEndian.Uint32(rights[unix.CmsgLen(0):])))
	}
	const headerBytes = 28
	f.due = n == headerBytes && binary.BigEndian.Uint32(p[16:]) == socket.CallWithFDs
	return n, err
}

// DialUnix is Dial with a connection that can carry files.
func (d *FakeDaemon) DialUnix(context.Context) (net.Conn, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	var ends [2]net.Conn
	for i := 0; i < len(ends) && err == nil; i++ {
		file := os.NewFile(uintptr(fds[i]), "end")
		ends[i], err = net.FileConn(file)
		_ = file.Close() // The connection has its own descriptor.
	}
	if err == nil {
		go d.serve(&fileTaker{Conn: ends[1]})
	}
	return ends[0], err
}
