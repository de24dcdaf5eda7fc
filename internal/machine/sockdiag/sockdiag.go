// Package sockdiag inspects and kills this host's TCP connections, with the kernel's sock_diag(7).
package sockdiag

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
)

// Message types and sizes of sock_diag(7).
const (
	netlinkSockDiag  = 4  // NETLINK_SOCK_DIAG
	sockDiagByFamily = 20 // SOCK_DIAG_BY_FAMILY
	sockDestroy      = 21 // SOCK_DESTROY
	tcpEstablished   = 1
	tcpListen        = 10
	notListening     = ^uint32(1 << tcpListen)
	diagRequest      = 56 // struct inet_diag_req_v2
	diagExtensions   = 2  // offset of idiag_ext there
	diagSocketID     = 48 // struct inet_diag_sockid: ports, addresses, interface, cookie
	diagLocal        = 4  // offset of the local address there
	diagCookie       = 40 // offset of the cookie there
	diagAnswer       = 4  // offset of struct inet_diag_sockid in struct inet_diag_msg
	diagState        = 1  // offset of idiag_state there
	diagAgain        = 3  // offset of idiag_retrans there

	sentAgain = 3 // how often data is sent again before a connection counts as cut: the intervals begin at 0.2 s, and double
)

// Kill makes this host's kernel end every TCP connection to the given ports of an address, as if the other end had
// closed it. It is for a QEMU that waits for a silent host, and so cannot be asked to yank the connection.
//
// It needs CAP_NET_ADMIN and a kernel with CONFIG_INET_DIAG_DESTROY. It uses sock_diag(7), like ss --kill, because the
// Go libraries do so for IPv4 only. Missing connections are not an error.
func Kill(address string, ports ...int) error {
	if address == "" {
		return errors.New("kill connections: no address")
	}
	return kill(address, func(fd int, each visitor) error { return sockets(fd, notListening, address, ports, each) })
}

// KillAccepted is Kill for the connections that a server of this host has accepted. The kernel gives the same port to outgoing
// connections of other programs: from other addresses at any time, and from this address while nothing listens. Those are left alone.
func KillAccepted(address string, port int) error {
	return kill(address, func(fd int, each visitor) error {
		listens := false
		if err := localSockets(fd, 1<<tcpListen, address, []int{port}, func(byte, []byte, uint8) { listens = true }); err != nil || !listens {
			return err
		}
		return localSockets(fd, notListening, address, []int{port}, each)
	})
}

// KillLocal is KillAccepted for servers that stop listening once they have their client, as for a migration.
func KillLocal(address string, ports ...int) error {
	return kill(address, func(fd int, each visitor) error { return localSockets(fd, notListening, address, ports, each) })
}

// ServerAddress returns the address of a server that is known to listen on some of these ports. That is the expected address, unless all
// listeners have one other address: a QEMU keeps the address that the host had when it began to listen.
func ServerAddress(expected string, ports ...int) string {
	fd, err := openDiag()
	if err != nil {
		return expected
	}
	defer syscall.Close(fd) //nolint:errcheck // nothing is written that could be lost
	var found []netip.Addr
	err = sockets(fd, 1<<tcpListen, "", ports, func(family byte, id []byte, _ uint8) {
		if family == syscall.AF_INET {
			found = append(found, netip.AddrFrom4([4]byte(id[diagLocal:])))
		} else {
			found = append(found, netip.AddrFrom16([16]byte(id[diagLocal:])))
		}
	})
	if err != nil || len(slices.Compact(found)) != 1 || found[0].IsUnspecified() {
		return expected
	}
	return found[0].String()
}

// localSockets visits the TCP sockets that have some ports of one of this host's addresses.
func localSockets(fd int, states uint32, address string, ports []int, each visitor) error {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return err
	}
	return sockets(fd, states, "", ports, func(family byte, id []byte, again uint8) {
		if family == familyOf(ip) && bytes.HasPrefix(id[diagLocal:], ip.AsSlice()) {
			each(family, id, again)
		}
	})
}

// visitor gets a socket, as its struct inet_diag_sockid. For again, see diag.
type visitor func(family byte, id []byte, again uint8)

// kill ends the connections that find visits.
func kill(address string, find func(fd int, each visitor) error) error {
	fd, err := openDiag()
	if err != nil {
		return fmt.Errorf("kill connections: %w", err)
	}
	defer syscall.Close(fd) //nolint:errcheck // nothing is written that could be lost
	ours := map[byte][][]byte{}
	errs := []error{find(fd, func(family byte, id []byte, _ uint8) {
		ours[family] = append(ours[family], slices.Clone(id))
	})}
	for family, ids := range ours {
		for _, id := range ids {
			if err := diag(fd, sockDestroy, syscall.NLM_F_ACK, family, notListening, id, nil); !errors.Is(err, syscall.ENOENT) {
				errs = append(errs, err)
			}
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("kill connections to %s: %w", address, err)
	}
	return nil
}

// Connections returns this host's established TCP connections to a port of an address. Without an address, it returns those
// of anybody to a port of this host. The kernel uses each of these numbers only once until its next boot.
func Connections(address string, port int) (all []uint64, err error) {
	err = established(address, port, func(id []byte, _ uint8) { all = append(all, binary.NativeEndian.Uint64(id[diagCookie:])) })
	return all, err
}

// Unanswered reports whether this host has sent something to a port of an address for which no answer comes, for about two seconds. If
// the network between two hosts is cut, their connection stays established until TCP gives up, after a quarter of an hour.
func Unanswered(address string, port int) (is bool, err error) {
	err = established(address, port, func(_ []byte, again uint8) { is = is || again >= sentAgain })
	return is, err
}

func established(address string, port int, each func(id []byte, again uint8)) error {
	fd, err := openDiag()
	if err != nil {
		return fmt.Errorf("look for connections: %w", err)
	}
	defer syscall.Close(fd) //nolint:errcheck // nothing is written that could be lost
	err = sockets(fd, 1<<tcpEstablished, address, []int{port}, func(_ byte, id []byte, again uint8) { each(id, again) })
	if err != nil {
		return fmt.Errorf("look for connections: %w", err)
	}
	return nil
}

// sockets visits this host's TCP sockets that are connected to ports of an address or, without one, have these ports themselves.
func sockets(fd int, states uint32, address string, ports []int, each visitor) (err error) {
	families := []byte{syscall.AF_INET, syscall.AF_INET6}
	var to netip.Addr
	if address != "" {
		if to, err = netip.ParseAddr(address); err != nil {
			return err
		}
		families = []byte{familyOf(to)}
	}
	for _, family := range families {
		err := diag(fd, sockDiagByFamily, syscall.NLM_F_DUMP, family, states, nil, func(id []byte, again uint8) {
			local, remote := int(binary.BigEndian.Uint16(id)), int(binary.BigEndian.Uint16(id[2:]))
			is := slices.Contains(ports, local)
			if address != "" {
				peer, _ := netip.AddrFromSlice(id[20 : 20+to.BitLen()/8])
				is = peer == to && slices.Contains(ports, remote)
			}
			if is {
				each(family, id, again)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func familyOf(a netip.Addr) byte {
	if a.Is6() {
		return syscall.AF_INET6
	}
	return syscall.AF_INET
}

func openDiag() (int, error) {
	fd, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_RAW|syscall.SOCK_CLOEXEC, netlinkSockDiag)
	if err != nil {
		return fd, err
	}
	timeout := syscall.Timeval{Sec: 1}
	if err := syscall.SetsockoptTimeval(fd, syscall.SOL_SOCKET, syscall.SO_RCVTIMEO, &timeout); err != nil {
		return fd, errors.Join(err, syscall.Close(fd))
	}
	return fd, nil
}

// CanKill tries Kill on a loopback connection of its own. The kernel checks permissions only after it has found the
// connection, so this needs a real one.
func CanKill(ctx context.Context) error {
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("try to kill a connection: %w", err)
	}
	defer ln.Close() //nolint:errcheck // nothing comes through it
	c, err := new(net.Dialer).DialContext(ctx, "tcp", ln.Addr().String())
	if err != nil {
		return fmt.Errorf("try to kill a connection: %w", err)
	}
	defer c.Close() //nolint:errcheck // as above
	return Kill("127.0.0.1", ln.Addr().(*net.TCPAddr).Port)
}

// diag queries the kernel about TCP sockets, or makes it end one, and reads the answer. again is how often in a row it has sent the
// same data, or asked whether it may send more.
func diag(fd int, kind, flags uint16, family byte, states uint32, id []byte, each func(id []byte, again uint8)) error {
	return exchange(fd, request(kind, flags, family, states, id), func(answer []byte) {
		if each != nil {
			each(answer[diagAnswer:diagAnswer+diagSocketID], answer[diagAgain])
		}
	})
}

// request returns a message with a struct inet_diag_req_v2.
func request(kind, flags uint16, family byte, states uint32, id []byte) []byte {
	m := make([]byte, syscall.NLMSG_HDRLEN+diagRequest)
	native := binary.NativeEndian
	native.PutUint32(m, uint32(len(m)))
	native.PutUint16(m[4:], kind)
	native.PutUint16(m[6:], flags|syscall.NLM_F_REQUEST)
	body := m[syscall.NLMSG_HDRLEN:]
	body[0], body[1] = family, syscall.IPPROTO_TCP
	native.PutUint32(body[4:], states)
	copy(body[8:], id)
	return m
}

// exchange sends a request, and passes on each struct inet_diag_msg of the answer.
func exchange(fd int, m []byte, each func(answer []byte)) error {
	if err := syscall.Sendto(fd, m, 0, &syscall.SockaddrNetlink{Family: syscall.AF_NETLINK}); err != nil {
		return err
	}
	buf := make([]byte, 8<<10) // NLMSG_GOODSIZE: the kernel sends no more at once to a reader that asks for no more
	for {
		n, _, err := syscall.Recvfrom(fd, buf, 0)
		if err != nil {
			return err
		}
		all, err := syscall.ParseNetlinkMessage(buf[:n])
		if err != nil {
			return err
		}
		for _, a := range all {
			switch a.Header.Type {
			case syscall.NLMSG_DONE:
				return nil
			case syscall.NLMSG_ERROR:
				if code := int32(binary.NativeEndian.Uint32(a.Data)); code != 0 {
					return syscall.Errno(-code)
				}
				return nil
			case sockDiagByFamily:
				if len(a.Data) >= diagAnswer+diagSocketID {
					each(a.Data)
				}
			}
		}
	}
}
