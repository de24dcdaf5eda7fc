package protect

import (
	"context"
	"strconv"
	"strings"

	"ftagent/internal/machine/qmp"
)

// Names are those of a secondary's exports.
type Names struct {
	UUID string // of the guest, which is part of them
	// Known says that the primary's QEMU asks for them. Otherwise there are also those that older agents expect, which are
	// the same for all guests.
	Known bool
}

// ExportIDs begins the IDs of a secondary's exports.
const ExportIDs = "ftagent-"

// Export exports an image to the primary as writable.
func Export(ctx context.Context, q QEMU, names Names, export, node string) error {
	all := []string{OwnName(names.UUID, export)}
	if !names.Known {
		all = append(all, export)
	}
	for _, name := range all {
		e := qmp.Export{ID: ExportIDs + name, Node: node, Name: name, Writable: true}
		if err := qmp.IgnoreRepeat(q.BlockExportAdd(ctx, e)); err != nil {
			return err
		}
	}
	return nil
}

// ExportOf names what a secondary exports of a disk: its image.
func ExportOf(disk int) string { return "parent" + strconv.Itoa(disk) }

// NumberOf is the inverse of OwnName and ExportOf.
func NumberOf(export string) (disk int, is bool) {
	_, number, _ := strings.Cut(export, ".parent")
	disk, err := strconv.Atoi(number)
	return disk, err == nil
}

// OwnName adds the guest to the name of an export. If another guest's secondary listens on the port later, a primary that
// reconnects asks for a name that is not there. Older agents know only the names without the guest.
func OwnName(uuid, export string) string { return uuid + "." + export }

// VariablesExport names the export of a guest's UEFI variables, and begins the IDs of the jobs that replicate them.
const VariablesExport = "vars"
