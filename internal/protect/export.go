package protect

import (
	"context"
	"strconv"
)

// Names are those of a secondary's exports.
type Names struct {
	UUID string // of the guest, which is part of them
	// Known says that the primary's QEMU asks for them. Otherwise there are also those that older agents expect, which are
	// the same for all guests.
	Known bool
}

// ExportIDs begins the IDs of those exports.
const ExportIDs = "ftagent-"

// Export exports an image to the primary as writable.
func Export(ctx context.Context, q QEMU, names Names, export, node string) error {
	all := []string{OwnName(names.UUID, export)}
	if !names.Known {
		all = append(all, export)
	}
	for _, name := range all {
		a := Args{"type": "nbd", "id": ExportIDs + name, "node-name": node, "name": name, "writable": true}
		if err := q.Once(ctx, "block-export-add", a); err != nil {
			return err
		}
	}
	return nil
}

// Inet returns a QAPI SocketAddress.
func Inet(host string, port int) Args {
	return Args{"type": "inet", "data": Args{"host": host, "port": strconv.Itoa(port)}}
}
