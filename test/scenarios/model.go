package scenarios

import (
	"slices"
	"strconv"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// guest is the model of one guest. It holds what the operator knows: the desired state that was last requested, and the writes
// that the guest has flushed.
type guest struct {
	key        string // the guest's name in the scenario's steps, such as g1
	uuid, name string
	first      ft.HostID // the host on which the guest was created
	deleted    bool
	// formerNames are the names that the guest has lost in a failover. Its stale copies may still have them.
	formerNames []string
	// mayReturn is true if the guest was deleted during a failover, or if the status has not shown the deletion. If a failover
	// starts the guest, it counts as existing again.
	mayReturn bool
	// renamedAt is when the guest was last renamed, or the zero time if it never was.
	renamedAt time.Time
	// autostart is true if autostart may have been enabled for the guest at any time.
	autostart bool

	// isWanted is true if the guest is protected, and the operator has done nothing to stop it since it surely ran.
	isWanted bool

	runs     desiredState[bool]
	replicas desiredState[int]
	exempt   desiredState[bool] // whether the guest is exempt from standing rules
	hosts    hostsModel
	// cancelledProtects has the IDs of the cancelled protect operations that replicas already accounts for.
	cancelledProtects []string

	// flushed maps the file name of each of the guest's images to the last version that the guest has flushed.
	flushed map[string]uint64
	// data is the file name of the image of the guest's second disk. It is empty if there is no second disk.
	data string
	// hasLiveOnlyDisk is true if the second disk was attached without changing the persistent definition.
	hasLiveOnlyDisk bool
	// primaryHost is the host on which the guest last ran. ranAt is when the guest was last seen to access its disks.
	primaryHost ft.HostID
	ranAt       time.Time
	// lossAccepted is true if the operator has agreed to lose the guest's last writes, so the guest may start once from older
	// disks.
	lossAccepted bool
	// restoring is true if a rollback may still stop and start the guest, even though the ftctl command has exited.
	restoring bool
	// restoresLeft is the number of requested restores that have not been made. isRolledBack is true from a rollback until the
	// guest runs again, which is when the restore counts as made.
	restoresLeft int
	isRolledBack bool
	// lastComplete maps each host whose replica is complete, or was before its current resync, to the last version of the first
	// image that it was seen to have.
	lastComplete map[ft.HostID]uint64
	// surviving is the guest's data that has survived a disaster. It is cleared when the guest runs again.
	surviving survivingData
	// retired maps each host whose copy was retired by a restore to that copy's state. An entry is removed when the copy is
	// discarded.
	retired map[ft.HostID]retiredCopy
	// unmarkedOn lists the hosts whose copy had no metadata when a restore or a failover retired it. ftctl discard keeps the images of such a copy.
	unmarkedOn []ft.HostID
}

// desiredState is the set of acceptable values of one property. It has several values after a command that may or may not have
// taken effect.
type desiredState[T comparable] []T

// request records that the given values were requested. If sure is true, the request has certainly taken effect, and replaces
// all earlier values. Otherwise the earlier values remain acceptable.
func (d *desiredState[T]) request(sure bool, values ...T) {
	if sure {
		*d = nil
	}
	for _, v := range values {
		if !d.allows(v) {
			*d = append(*d, v)
		}
	}
}

func (d *desiredState[T]) allows(v T) bool { return slices.Contains(*d, v) }

// access records a boot or a write, and checks that the disk had all writes that the guest had flushed before. This check also
// fails if the guest writes on two hosts.
func (g *guest) access(a Access) error {
	last, attached := g.flushed[a.Image]
	if !attached {
		return nil
	}
	if a.Found < last {
		if !g.lossAccepted {
			return found(Stale, "%s runs on %s with version %d of %s, after it has flushed version %d on %s", g.name, a.Host, a.Found, a.Image, last, g.primaryHost)
		}
		if err := g.checkNewest(a); err != nil {
			return err
		}
		g.lossAccepted = false
		for image := range g.flushed {
			g.flushed[image] = 0
		}
	}
	if !g.runs.allows(true) && !g.restoring {
		return found(DesiredState, "%s runs on %s, although the operator has stopped or deleted it", g.name, a.Host)
	}
	if g.mayReturn && a.Host != g.primaryHost {
		g.deleted, g.mayReturn = false, false
	}
	if g.isRolledBack {
		g.isRolledBack = false
		g.restoresLeft = max(g.restoresLeft-1, 0)
	}
	g.flushed[a.Image] = max(g.flushed[a.Image], a.Flushed)
	g.primaryHost = a.Host
	g.ranAt = time.Now()
	g.surviving = survivingData{}
	return nil
}

// isIntactIn reports whether copy c has all writes that the guest has flushed. It returns true if the world cannot inspect
// images.
func (g *guest) isIntactIn(c Copy) bool {
	for image, version := range g.flushed {
		if c.Versions != nil && c.Versions[image] < version {
			return false
		}
	}
	return true
}

// begins updates the model with the effects that a command for this guest may have as soon as it starts.
func (g *guest) begins(args Step) {
	g.hosts.begins(args)
	switch args[0] {
	case "start", "failover":
		g.runs.request(false, true)
		insists := args.has("--force") || args.has("--outdated")
		g.mayReturn = g.mayReturn || g.deleted && args[0] == "failover" && insists
		g.lossAccepted = g.lossAccepted || args.has("--outdated")
		if insists { // the replica may not have a recently attached disk
			delete(g.flushed, g.data)
		}
	case "unprotect", "pair": // a concurrent protect may exit earlier, yet take effect later
		g.replicas.request(false, 0)
		g.lastComplete = nil
	case "restore":
		g.lastComplete = nil
		g.restoring, g.isWanted = true, false
		g.restoresLeft++
		g.runs.request(false, true, false)
	case "discard":
		g.lastComplete = nil
		if !args.has("--all") { // a retired copy is deleted only by name
			delete(g.retired, ft.HostID(args[2]))
		}
	case "stop":
		g.isWanted = false
	case "autostart":
		g.autostart = true
	}
}

// ended updates the guest's desired state after a command for this guest has exited.
func (g *guest) ended(c *command) {
	if c.Code == exit.Usage {
		return
	}
	g.hosts.ended(c)
	sure := c.Code == exit.Done && !c.overlapped && !c.args.has("--all")
	switch c.args[0] {
	case "protect":
		g.replicas.request(sure, g.replicasAfter(c.args)...)
	case "unprotect":
		g.replicas.request(sure, 0)
	case "start":
		g.runs.request(sure, true)
	case "restore":
		if sure && !c.args.has("--cancel") {
			g.restoring, g.runs = false, desiredState[bool]{!c.args.has("--no-start")}
		}
	case "stop":
		g.runs.request(sure, false)
		g.isWanted = false
	}
}

// acceptPartialProtection follows the cancellation of a protect operation, which keeps the replicas that it has already made.
// The operation's command may not have exited yet, so g.replicas may lack the requested number. Only the first call for an ID counts.
func (g *guest) acceptPartialProtection(id string, requested int) {
	if slices.Contains(g.cancelledProtects, id) {
		return
	}
	g.cancelledProtects = append(g.cancelledProtects, id)
	for n := slices.Min(g.replicas) + 1; n < max(requested, slices.Max(g.replicas)); n++ {
		g.replicas.request(false, n)
	}
}

// replicasAfter returns the numbers of replicas that are acceptable after the given ftctl protect command.
func (g *guest) replicasAfter(args Step) (all []int) {
	if n, err := strconv.Atoi(args.value("--replicas")); err == nil {
		return []int{n}
	}
	for _, n := range g.replicas {
		all = append(all, max(n, 1))
	}
	return all
}
