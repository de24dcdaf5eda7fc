package qmp

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
)

// ServerStart is a command that starts the NBD server on one IP address. It is for a Monitor that can give QEMU the socket.
type ServerStart struct {
	At      netip.AddrPort
	Command string
	Args    map[string]any
}

// AsServerStart reports whether a command is a ServerStart. QEMU has its own rules for names, zones and wildcards, so those are none.
func AsServerStart(command string, args any) (ServerStart, bool) {
	if command != nbdServerStart {
		return ServerStart{}, false
	}
	all, _ := args.(object)
	address, _ := all["addr"].(object)
	data, _ := address["data"].(object)
	at, err := netip.ParseAddrPort(net.JoinHostPort(fmt.Sprint(data["host"]), fmt.Sprint(data["port"])))
	return ServerStart{at, command, all}, err == nil && at.Addr().Zone() == "" && !at.Addr().IsUnspecified()
}

// OnFile returns the arguments for the same server on a socket that QEMU has got by GetFD.
func (s ServerStart) OnFile(name string) any {
	args := maps.Clone(s.Args)
	args["addr"] = Address{"fd", object{"str": name}}.legacy()
	return args
}

// GetFD returns the command that names the file which comes with it. QEMU closes an earlier file of that name.
func GetFD(name string) (command string, args any) { return "getfd", object{"fdname": name} }

// CloseFD closes a file of GetFD that nothing has taken.
func (c Client) CloseFD(ctx context.Context, name string) error {
	return c.run(ctx, "closefd", object{"fdname": name})
}
