package qmp

import (
	"context"
	"fmt"
	"strconv"
)

// Address is the address of a socket. TCP and Abstract make one.
type Address struct {
	family string
	data   object
}

// TCP returns the address of a TCP port.
func TCP(host string, port int) Address {
	return Address{"inet", object{"host": host, "port": strconv.Itoa(port)}}
}

// Abstract returns the address of an abstract UNIX socket, which needs no directory and no permissions.
func Abstract(name string) Address {
	return Address{"unix", object{"path": name, "abstract": true, "tight": true}}
}

// legacy returns the address as QEMU's SocketAddressLegacy.
func (a Address) legacy() object { return object{"type": a.family, "data": a.data} }

// Chardev is what ChardevAdd creates: a Socket, a File or a Ring.
type Chardev interface{ backend() object }

// Socket is a character device that connects to an address, or listens on it without waiting for a client. TCP sockets
// have TCP_NODELAY.
type Socket struct {
	Address Address
	Server  bool
}

func (s Socket) backend() object {
	data := object{"addr": s.Address.legacy(), "server": s.Server}
	if s.Server {
		data["wait"] = false
	}
	optional(data, "nodelay", s.Address.family == "inet")
	return object{"type": "socket", "data": data}
}

// File is a character device that writes to a file, which QEMU creates.
type File struct{ Path string }

func (f File) backend() object { return object{"type": "file", "data": object{"out": f.Path}} }

// Ring is a character device that keeps the end of its output in memory. Its size is a power of two.
type Ring struct{ Bytes int }

func (r Ring) backend() object { return object{"type": "ringbuf", "data": object{"size": r.Bytes}} }

// ChardevAdd creates a character device.
func (c Client) ChardevAdd(ctx context.Context, id string, d Chardev) error {
	return c.run(ctx, "chardev-add", object{"id": id, "backend": d.backend()})
}

// ChardevRemove removes a character device that nothing uses.
func (c Client) ChardevRemove(ctx context.Context, id string) error {
	return c.run(ctx, "chardev-remove", object{"id": id})
}

// QueryChardev returns the IDs of the character devices.
func (c Client) QueryChardev(ctx context.Context) ([]string, error) {
	return c.names(ctx, "query-chardev", nil, "label")
}

// NBDServer describes QEMU's only NBD server.
type NBDServer struct {
	Address            Address
	TLSCreds, TLSAuthz string // optional: the IDs of a TLSCreds and an Authz
}

const nbdServerStart = "nbd-server-start"

// NBDServerStart starts the NBD server.
func (c Client) NBDServerStart(ctx context.Context, s NBDServer) error {
	args := object{"addr": s.Address.legacy()}
	optional(args, "tls-creds", s.TLSCreds)
	optional(args, "tls-authz", s.TLSAuthz)
	return c.run(ctx, nbdServerStart, args)
}

// NBDServerChange is for a Monitor that follows the NBD server. It returns the TCP port on which a command starts that, or 0, and whether
// the command stops it.
func NBDServerChange(command string, args any) (port int, stops bool) {
	if command == nbdServerStart {
		for _, key := range []string{"addr", "data", "port"} {
			o, _ := args.(object)
			args = o[key]
		}
		port, _ = strconv.Atoi(fmt.Sprint(args))
	}
	return port, command == "nbd-server-stop"
}

// NBDServerStop stops the NBD server and ends its exports. QEMU hangs for ever if a connection is in its handshake.
func (c Client) NBDServerStop(ctx context.Context) error { return c.run(ctx, "nbd-server-stop", nil) }

// Export is a block node that the NBD server offers. QueryBlockExports reports only ID and Node.
type Export struct {
	ID       string `json:"id"`
	Node     string `json:"node-name"`
	Name     string `json:"-"` // for which clients ask
	Writable bool   `json:"-"`
	Bitmap   Bitmap `json:"-"` // optional: clients may ask for it, also while it records. It cannot be removed meanwhile
}

// BlockExportAdd adds an export to the NBD server.
func (c Client) BlockExportAdd(ctx context.Context, e Export) error {
	args := object{"type": "nbd", "id": e.ID, "node-name": e.Node, "name": e.Name}
	optional(args, "writable", e.Writable)
	if e.Bitmap.Name != "" {
		args["bitmaps"] = []object{e.Bitmap.args()}
	}
	return c.run(ctx, exportAdd, args)
}

// QueryBlockExports returns the exports.
func (c Client) QueryBlockExports(ctx context.Context) ([]Export, error) {
	return query[[]Export](ctx, c, "query-block-exports", nil)
}

const exportAdd = "block-export-add"

// Activates reports whether a command may activate an image. For one in qcow2 with LUKS, QEMU then derives the key again, which takes
// seconds of CPU time.
func Activates(command string) bool { return command == exportAdd }
