package protect

import (
	"context"
	"strconv"
	"strings"

	"ftagent/internal/machine/qmp"
)

// Names determines the names under which a secondary exports its disks over NBD.
type Names struct {
	UUID string // the guest's UUID, which is part of each name (see OwnName)
	// Known is true if the primary's QEMU uses the names that contain the UUID. Otherwise the secondary also exports each disk
	// under a name without the UUID, to which a QEMU that has been running since before an upgrade may reconnect.
	Known bool
}

// ExportIDs is the prefix of the QEMU IDs of a secondary's exports.
const ExportIDs = "ftagent-"

// Export makes a block node writable for the primary over NBD, under the given export name. It succeeds if the export already
// exists.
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

// ExportOf returns the name under which a secondary exports the image of a disk, without the guest's UUID.
func ExportOf(disk int) string { return "parent" + strconv.Itoa(disk) }

// NumberOf returns the disk number in an export name that was built with ExportOf and OwnName. ok is false for any other name.
func NumberOf(export string) (disk int, ok bool) {
	_, number, _ := strings.Cut(export, ".parent")
	disk, err := strconv.Atoi(number)
	return disk, err == nil
}

// OwnName prefixes an export name with the guest's UUID. This keeps a reconnecting primary from writing to another guest's
// secondary that has since been given the same port.
func OwnName(uuid, export string) string { return uuid + "." + export }

// VariablesExport is the export name for a guest's UEFI variables. It is also the prefix of the IDs of the jobs that replicate
// them.
const VariablesExport = "vars"
