// Package sockdiag inspects and forcibly closes this host's TCP connections, using the kernel's sock_diag(7) netlink interface.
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

// Message types, structure sizes and field offsets of sock_diag(7).
const (
	netlinkSockDiag  = 4  // NETLINK_SOCK_DIAG
	sockDiagByFamily = 20 // SOCK_DIAG_BY_FAMILY
	sockDestroy      = 21 // SOCK_DESTROY
	tcpEstablished   = 1
	tcpListen        = 10
	notListening     = ^uint32(1 << tcpListen)
	diagRequest      = 56 // size of struct inet_diag_req_v2
	diagExtensions   = 2  // offset of idiag_ext in inet_diag_req_v2
	diagSocketID     = 48 // size of struct inet_diag_sockid, which has the ports, addresses, interface and cookie
	diagLocal        = 4  // offset of the local address in inet_diag_sockid
	diagAnswer       = 4  // offset of struct inet_diag_sockid in struct inet_diag_msg
	diagState        = 1  // offset of idiag_state in inet_diag_msg
)

// Kill makes the kernel close every TCP connection from this host to the given ports of an address, as if the peer had closed
// it. This unblocks a QEMU process that is waiting for an unreachable host, and therefore cannot process a yank command. It is
// not an error if there are no such connections.
//
// Kill needs CAP_NET_ADMIN and a kernel with CONFIG_INET_DIAG_DESTROY. Like "ss --kill", it uses sock_diag(7). It does so
// directly because the available Go libraries support only IPv4.
func Kill(address string, ports ...int) error {
	if address == "" {
		return errors.New("kill connections: no address")
	}
	return kill(address, func(fd int, visit visitor) error { return sockets(fd, notListening, address, ports, visit) })
}

// KillAccepted closes the connections that a server on this host has accepted on the given local address and port.
//
// The kernel can assign the same port number to outgoing connections of other programs: on other addresses at any time, and on
// this address while nothing listens on the port. To spare those connections, KillAccepted matches the local address, and does
// nothing unless a server is listening.
func KillAccepted(address string, port int) error {
	return kill(address, func(fd int, visit visitor) error {
		listens := false
		if err := localSockets(fd, 1<<tcpListen, address, []int{port}, func(byte, []byte) { listens = true }); err != nil || !listens {
			return err
		}
		return localSockets(fd, notListening, address, []int{port}, visit)
	})
}

// KillLocal closes the connections that use one of the given ports on a local address. Unlike KillAccepted, it does not require
// a listener. Use it for servers that stop listening once their client has connected, such as the destination of a migration.
func KillLocal(address string, ports ...int) error {
	return kill(address, func(fd int, visit visitor) error { return localSockets(fd, notListening, address, ports, visit) })
}

// ServerAddress returns the address of a local server that is known to listen on some of the given ports. If all listeners on
// these ports are bound to one specific address, it returns that address. Otherwise it returns expected. The two can differ,
// because a QEMU process keeps the address that the host had when the process started listening.
func ServerAddress(expected string, ports ...int) string {
	fd, err := openDiag()
	if err != nil {
		return expected
	}
	defer syscall.Close(fd) //nolint:errcheck // nothing is written that could be lost
	var found []netip.Addr
	err = sockets(fd, 1<<tcpListen, "", ports, func(family byte, id []byte) {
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

// localSockets calls visit for every TCP socket that is in one of the given states and is bound to the local address and one of
// the ports.
func localSockets(fd int, states uint32, address string, ports []int, visit visitor) error {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return err
	}
	return sockets(fd, states, "", ports, func(family byte, id []byte) {
		if family == familyOf(ip) && bytes.HasPrefix(id[diagLocal:], ip.AsSlice()) {
			visit(family, id)
		}
	})
}

// visitor is called for one socket. id is the socket's struct inet_diag_sockid.
type visitor func(family byte, id []byte)

// kill closes every connection that find passes to its visitor. address is used only in the error message.
func kill(address string, find func(fd int, visit visitor) error) error {
	fd, err := openDiag()
	if err != nil {
		return fmt.Errorf("kill connections: %w", err)
	}
	defer syscall.Close(fd) //nolint:errcheck // nothing is written that could be lost
	idsByFamily := map[byte][][]byte{}
	errs := []error{find(fd, func(family byte, id []byte) {
		idsByFamily[family] = append(idsByFamily[family], slices.Clone(id))
	})}
	for family, ids := range idsByFamily {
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

// sockets calls visit for every TCP socket that is in one of the given states and is connected to one of the ports of address.
// If address is empty, it selects the sockets by their local port instead. states is a bit mask.
func sockets(fd int, states uint32, address string, ports []int, visit visitor) (err error) {
	families := []byte{syscall.AF_INET, syscall.AF_INET6}
	var to netip.Addr
	if address != "" {
		if to, err = netip.ParseAddr(address); err != nil {
			return err
		}
		families = []byte{familyOf(to)}
	}
	for _, family := range families {
		err := diag(fd, sockDiagByFamily, syscall.NLM_F_DUMP, family, states, nil, func(id []byte) {
			local, remote := int(binary.BigEndian.Uint16(id)), int(binary.BigEndian.Uint16(id[2:]))
			matches := slices.Contains(ports, local)
			if address != "" {
				// The remote address is at offset 20 in inet_diag_sockid.
				peer, _ := netip.AddrFromSlice(id[20 : 20+to.BitLen()/8])
				matches = peer == to && slices.Contains(ports, remote)
			}
			if matches {
				visit(family, id)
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

// CanKill tests whether Kill works on this host, by killing a loopback connection that it opens itself. A real connection is
// needed, because the kernel checks permissions only after it has found the connection.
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
	defer c.Close() //nolint:errcheck // nothing is sent through it
	return Kill("127.0.0.1", ln.Addr().(*net.TCPAddr).Port)
}

// diag sends one sock_diag request, which either lists TCP sockets or closes one, and reads the response. If visit is not nil,
// it is called for every socket in the response, with the socket's number of consecutive retransmissions or window probes.
func diag(fd int, kind, flags uint16, family byte, states uint32, id []byte, visit func(id []byte)) error {
	return exchange(fd, request(kind, flags, family, states, id), func(answer []byte) {
		if visit != nil {
			visit(answer[diagAnswer : diagAnswer+diagSocketID])
		}
	})
}

// request builds a netlink message that contains a struct inet_diag_req_v2.
func request(kind, flags uint16, family byte, states uint32, id []byte) []byte {
	m := make([]byte, syscall.NLMSG_HDRLEN+diagRequest)
	native := binary.NativeEndian
	native.PutUint32(m, uint32(len(m)))
	native.PutUint16(m[4:], kind)
	native.PutUint16(m[6:], flags|syscall.NLM_F_REQUEST)
	body := m[syscall.NLMSG_HDRLEN:]
	body[0] = family
	body[1] = syscall.IPPROTO_TCP
	native.PutUint32(body[4:], states)
	copy(body[8:], id)
	return m
}

// exchange sends the request m, and calls visit for every struct inet_diag_msg in the response.
func exchange(fd int, m []byte, visit func(answer []byte)) error {
	if err := syscall.Sendto(fd, m, 0, &syscall.SockaddrNetlink{Family: syscall.AF_NETLINK}); err != nil {
		return err
	}
	buf := make([]byte, 8<<10) // NLMSG_GOODSIZE: the kernel sends larger batches only to a reader that offers a larger buffer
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
					visit(a.Data)
				}
			}
		}
	}
}
