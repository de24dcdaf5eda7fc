package cluster

// limit is a documented limit that excuses a failed check. There are no other excuses. limits_test.go checks each limit's
// quotation and reason, and ceilings_test.go bounds how many runs may need it.
type limit struct {
	quote  string // from docs/limits.md, or from the known races to which that page links
	ground ground
	reason string
}

// ground is the kind of reason that a limit has.
type ground string

const (
	// physical means that no design could do better with what the hosts can know and do.
	physical ground = "physical"
	// override means that a user has explicitly set a safeguard aside.
	override ground = "override"
	// shortcoming means neither: ftagent could do better. No new limit may have this ground.
	shortcoming ground = "shortcoming"
)

// limits has all limits, in the order of their definitions.
var limits []*limit

func newLimit(quote string, g ground, reason string) *limit {
	l := &limit{quote: quote, ground: g, reason: reason}
	limits = append(limits, l)
	return l
}

// These limits excuse two instances that serve at once.
var (
	limitDeadAgent = newLimit("A mirrored guest whose host is cut off, and whose agent or libvirtd is dead or hangs",
		physical, "Without a watchdog or a fence device, nothing is left that could pause the guest.")
	limitDeafQEMU = newLimit("A guest whose QEMU takes no command when its lease ends",
		physical, "Only QEMU can pause its guest.")
	limitCOLOMove = newLimit("A COLO guest in a move",
		physical, "No secondary holds its packets back, and no agent is left that could pause it.")
	limitByHand = newLimit("An old copy is resumed with `virsh`, or is started [without consent]",
		override, "A user runs a copy that ftagent has stopped or would refuse to start.")
	limitWrongClocks = newLimit("A guest on a host whose clock runs much slower than the others",
		physical, "A host that is cut off has only its own clock to measure a lease.")
)

// These limits excuse a lost write.
var (
	limitNoConsent = newLimit("The guest runs without its replica after `ftctl standalone` or a start [without consent]",
		override, "A user has let the guest run without its replica.")
	limitForced = newLimit("`--force` gives up what the guest wrote if someone had resumed it",
		override, "The operator has accepted the loss with --force.")
	limitChanged = newLimit("An image that is changed while its guest is off",
		physical, "The change is on one host only, which is lost before it can tell a leader.")
	limitChangedReplica = newLimit("the check of a replica misses an image overwritten in place",
		physical, "Only reading the whole image shows a change that bypasses QEMU.")
	limitUnflushed = newLimit("the replica is missing the writes that the guest had not flushed",
		physical, "A disk keeps only flushed writes when its power fails or its process is killed.")
	limitForgotten = newLimit("`ftctl forget`, which gives up what the guest wrote there",
		override, "The operator has given the host up.")
	limitResumedInTrim = newLimit("A `virsh resume` during a pause for TRIM",
		shortcoming, "The replay relies on a pause that a user can end without knowing of the risk.")
	limitEarly = newLimit("a start without consent on the target of a failover",
		override, "A user has bypassed the hook that would refuse the start. It also excuses two instances that serve at once.")
	limitRedefined = newLimit("a redefinition of the guest, or a revert of its images, on its new host during the failover",
		shortcoming, "ftagent relies on libvirt's hook, which is not called in time for these commands.")
)

// These limits excuse a guest that is down, paused or unprotected, or that runs although its owner stopped it.
var (
	limitDiskless = newLimit("waits if it loses that replica, too",
		physical, "No current copy of the guest's data is left.")
	limitSilentTarget = newLimit("until the leader stops waiting for an unreachable new host",
		physical, "Nobody can tell whether an unreachable host has started the guest.")
	limitSuspendUndone = newLimit("A `virsh suspend` may be undone",
		shortcoming, "The agent cannot always tell a user's pause from its own.")
	limitStopUnheard = newLimit("A guest that you have stopped is failed over if no leader has learned of the stop",
		physical, "The only host that knew of the stop is lost.")
	limitDeleted = newLimit("if you delete it on its host and start it on another",
		shortcoming, "The leader does not protect the guest again, although the user has not asked to end its protection.")
	limitUnrecorded = newLimit("a guest that loses ftagent's metadata on all its hosts before a leader has recorded it",
		shortcoming, "After the loss of the ledger, the guest's settings exist only in that metadata.")
)

// These limits excuse a move to an unsuitable host.
var (
	limitLabels = newLimit("A move under way does not follow a change of labels, or of its primary's host",
		shortcoming, "A move is checked when it begins, and not again before it switches over.")
	limitNoCapacity = newLimit("After a failed COLO move, the secondary returns to the old host even if other guests have used up the capacity there",
		shortcoming, "The old host's capacity is not reserved during the move.")
)

// excuse records that the run has hit a documented limit. Each limit is counted once per run.
func (s *Sim) excuse(l *limit) {
	if s.fig.excused[l] == nil {
		s.trace.add("limit: %s", l.quote)
		s.fig.addExcused(l, s.o.Seed)
	}
}
