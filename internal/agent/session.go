package agent

import (
	"context"
	"sync/atomic"

	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/sockdiag"
	"ftagent/internal/machine/virt"
	"ftagent/internal/machine/virt/qemu"
)

// session is a QMP connection to a QEMU that makes it safe to stop that QEMU's NBD server.
//
// nbd-server-stop waits for all connections in a loop that does not serve connections that are still in their handshake. QEMU
// therefore hangs forever if there is such a connection, for example from a port scanner or from a relay whose host has just
// died. To prevent this, the session has the kernel close the server's connections first.
type session struct {
	*qemu.Monitor
	libvirt *virt.Client
	uuid    string
	address string       // the address on which this host's NBD servers listen
	port    atomic.Int64 // the port on which this session started the server, or 0
}

func (s *session) QMP(ctx context.Context, command string, args, reply any) error {
	port, stops := qmp.NBDServerChange(command, args)
	if stops {
		if err := s.disconnect(ctx); err != nil {
			return err
		}
	}
	err := s.Monitor.QMP(ctx, command, args, reply)
	if port > 0 && err == nil {
		s.port.Store(int64(port))
	}
	return err
}

// disconnect closes the connections of QEMU's NBD server, and returns after QEMU has noticed that they are closed.
func (s *session) disconnect(ctx context.Context) error {
	port := int(s.port.Swap(0))
	if port == 0 {
		g, err := s.libvirt.Guest(ctx, s.uuid)
		if err != nil || !isRequiredReplica(g) { // without a relay, the guest's QEMU would reconnect immediately
			return err
		}
		port = g.Pair.Replication.Ports.NBD
	}
	_ = sockdiag.KillAccepted(s.serverAddress(ctx, port), port) // this fails without CAP_NET_ADMIN, and the server is then stopped anyway
	_, err := qmp.On(s.Monitor).QueryStatus(ctx)
	return err
}

// serverAddress returns the address on which QEMU's NBD server listens. It can differ from the configured address if the server
// was started before replication.address was changed.
func (s *session) serverAddress(ctx context.Context, port int) string {
	address := sockdiag.ServerAddress(s.address, port)
	if address == s.address {
		return address
	}
	exports, err := qmp.On(s.Monitor).QueryBlockExports(ctx)
	if err != nil || len(exports) == 0 { // QEMU may have no server, in which case the listener belongs to another program
		return s.address
	}
	return address
}
