package protect

import (
	"iter"
	"net"
	"strconv"
	"strings"
	"time"

	"ftagent/internal/ft"
)

// Link is one generation of a pair as the primary's QEMU knows it. The IDs of its objects end in the generation, so
// that the objects of two generations can exist side by side.
type Link struct {
	UUID       string // of the guest; part of the names of its local sockets
	Generation int
	Address    string // on which the secondary's QEMU listens
	Ports      ft.Ports
	// Disks is the number of the guest's disks, and NICs are its network interfaces. To remove a link, their number is
	// enough.
	Disks int
	NICs  []ft.NICSpec
	// HoldWrites is how long writes wait for a connection that was closed; 0: they do not wait.
	HoldWrites time.Duration
	TLS        bool // whether the copy of the disks is encrypted
	First      int  // number of the first disk that it is about; the earlier ones have their copy
	Since      int  // generation of the earlier copy that is brought up to date; 0: a new copy
	Old        bool // the copy begins with images that are not known to be like the disks anywhere
}

// linkOf returns the link in a guest's metadata. It is enough to remove the link.
func linkOf(uuid string, m ft.Replication) Link {
	return Link{UUID: uuid, Generation: m.Generation, Disks: max(m.Copied(), len(m.Order)), NICs: make([]ft.NICSpec, max(1, m.NICs))}
}

// quorumOf names the quorum of a disk, counted from 0.
func quorumOf(disk int) string { return quorums + strconv.Itoa(disk) }

const quorums = "colo-disk"

// diskOf is the inverse of quorumOf.
func diskOf(quorum string) (disk int, is bool) {
	text, is := strings.CutPrefix(quorum, quorums)
	disk, err := strconv.Atoi(text)
	return disk, is && err == nil
}

// exportOf names what a secondary exports of a disk: its image. ownName adds the guest to the name of an export. If another
// guest's secondary listens on the port later, a primary that reconnects asks for a name that is not there.
//
// Older agents know only the names without the guest.
func exportOf(disk int) string { return "parent" + strconv.Itoa(disk) }

func ownName(uuid, export string) string { return uuid + "." + export }

// nth returns the ID of an object for the nth disk or interface. The first one has no suffix.
func nth(id string, n int) string {
	if n == 0 {
		return id
	}
	return id + "." + strconv.Itoa(n)
}

// each yields the numbers of the disks that the link is about.
func (l Link) each() iter.Seq[int] {
	return func(yield func(int) bool) {
		for n := l.First; n < l.Disks && yield(n); n++ {
		}
	}
}

func (l Link) id(name string) string { return name + strconv.Itoa(l.Generation) }

// node and job name the copy of a disk and the job that makes it.
func (l Link) node(disk int) string { return nth(l.id("nbd"), disk) }

func (l Link) job(disk int) string { return nth(l.id("resync"), disk) }

// isCopy reports whether a node is the copy of a disk, not one of this host's own nodes.
func isCopy(node string) bool { return strings.HasPrefix(node, "nbd") }

// filters lists the filters in the order in which they are switched on: incoming packets must be compared before
// outgoing ones are let through.
func (l Link) filters() (all []string) {
	for _, name := range []string{"ri", "m", "ro"} {
		for n := range l.NICs {
			all = append(all, nth(l.id(name), n))
		}
	}
	return all
}

// remote returns the address and ports that a generation's connections go to.
func (l Link) remote() (address string, ports []int) {
	if net.ParseIP(l.Address) == nil {
		return "", nil
	}
	return l.Address, l.Ports.All()
}
