package reserve

import (
	"slices"

	"ftagent/internal/ft"
)

// OverheadMiB is the memory that the QEMU process of a waiting replica counts as.
const OverheadMiB = 64

// Waiting returns what a secondary of a pair occupies until it takes over. That is the overhead of its process for a replica,
// or all of the guest's memory if that is locked or preallocated. Any other secondary runs, and occupies its whole demand.
func Waiting(p *ft.Pair) ft.Compute {
	all := p.Demand.Compute()
	switch {
	case !p.Mechanism.Has(ft.DiskReplica):
		return all
	case p.Resident:
		return ft.Compute{MemoryMiB: all.MemoryMiB}
	}
	return ft.Compute{MemoryMiB: min(all.MemoryMiB, OverheadMiB)}
}

// Booted returns what a pair's guest occupies after a failover, which boots it with its persistent definition.
func Booted(p *ft.Pair) ft.Compute { return p.Demand.Compute().Add(p.BootExtra) }

// ToStart returns what a secondary of a pair needs in addition to Waiting when it takes over in a failover.
func ToStart(p *ft.Pair) ft.Compute { return Booted(p).Sub(Waiting(p)) }

// Host is the reserve of one host. In its methods, from is the host on which the pair's guest runs. If from is nil, no failure
// sends the guest to this host.
type Host struct {
	cluster      *Cluster
	index        int
	facts        *ft.Host
	used         ft.Compute // by running guests and running secondaries
	waiting      ft.Compute // the sum of Waiting over replicas
	toStartAll   ft.Compute // the sum of ToStart over replicas
	toStartWorst ft.Compute // for each resource, the most that one of the promised loads needs
	replicas     []replica
	loads        []load
}

// replica is a waiting replica on a host.
type replica struct {
	pair *ft.Pair
	from *Host
}

// load is what one failure sends to a host.
type load struct {
	failure
	need     ft.Compute // the sum of ToStart over the guests
	guests   int
	promised int // how many of the guests must survive this failure; the host reserves for it only if any must
}

// Usage divides the memory and the vCPUs of a host. Capacity = Used + Reserved + Free.
type Usage struct {
	Capacity ft.Compute
	Used     ft.Compute // by running guests and running secondaries
	Reserved ft.Compute // for replicas, including what they occupy while they wait
	Free     ft.Compute // negative if running guests have taken some of the reserve
}

// Name returns the host's name.
func (h *Host) Name() ft.HostID { return h.facts.Name }

// Clone returns a copy of the host, whose changes affect neither the host nor its cluster's results.
func (h *Host) Clone() *Host {
	clone := *h
	clone.replicas = slices.Clone(h.replicas)
	clone.loads = slices.Clone(h.loads)
	return &clone
}

// Usage returns the host's used, reserved and free capacity under the snapshot's policy.
func (h *Host) Usage() Usage {
	u := Usage{Capacity: h.facts.Capacity.Compute(), Used: h.used, Reserved: h.waiting.Add(h.reservedToStart())}
	u.Free = u.Capacity.Sub(u.Used).Sub(u.Reserved)
	return u
}

// reservedToStart returns the capacity that the policy keeps free for starting guests.
func (h *Host) reservedToStart() ft.Compute {
	if h.cluster.policy.Reserve == ft.ReserveEachReplica {
		return h.toStartAll
	}
	return h.toStartWorst
}

// WorstDomain names the fault domain whose loss would start the most memory on the host, such as "rack r1". It returns an empty
// string if no failure would start a guest there.
func (h *Host) WorstDomain() string {
	name, most := "", int64(-1)
	for _, x := range h.promisedLoads() {
		if x.need.MemoryMiB > most {
			name, most = h.cluster.nameOf(x.failure), x.need.MemoryMiB
		}
	}
	return name
}

// Spare returns the capacity that guests can use to start on the host now. It may be negative.
func (h *Host) Spare() ft.Compute { return h.facts.Capacity.Compute().Sub(h.used).Sub(h.waiting) }

// FreeIfAllStart returns what the host would have free if all of its replicas took over. It may be negative.
func (h *Host) FreeIfAllStart() ft.Compute { return h.Spare().Sub(h.toStartAll) }

// Run counts a guest that starts to run on the host, and Stop a guest that no longer does.
func (h *Host) Run(demand ft.Compute) { h.used = h.used.Add(demand) }

// Stop is the inverse of Run.
func (h *Host) Stop(demand ft.Compute) { h.used = h.used.Sub(demand) }

// Add counts a secondary of any kind of pair on the host.
func (h *Host) Add(p *ft.Pair, from *Host) {
	if !p.Mechanism.Has(ft.DiskReplica) {
		h.Run(Waiting(p))
		return
	}
	h.cluster.addLabelsOf(p)
	r := replica{p, from}
	h.replicas = append(h.replicas, r)
	h.count(r, 1)
}

// Remove is the inverse of Add. It returns false if the pair is a mirrored guest that has no replica counted on the host.
func (h *Host) Remove(p *ft.Pair) bool {
	if !p.Mechanism.Has(ft.DiskReplica) {
		h.Stop(Waiting(p))
		return true
	}
	i := h.replicaOf(p)
	if i < 0 {
		return false
	}
	h.count(h.replicas[i], -1)
	h.findWorst()
	h.replicas = slices.Delete(h.replicas, i, i+1)
	return true
}

// replicaOf returns the index of a pair's replica in h.replicas, or -1.
func (h *Host) replicaOf(p *ft.Pair) int {
	return slices.IndexFunc(h.replicas, func(r replica) bool { return r.pair == p || r.pair.Name == p.Name })
}

// count adds a replica to the host's sums if sign is 1, and subtracts it if sign is -1.
func (h *Host) count(r replica, sign int) {
	signed := func(c ft.Compute) ft.Compute {
		return ft.Compute{CPU: int64(sign) * c.CPU, MemoryMiB: int64(sign) * c.MemoryMiB}
	}
	need := signed(ToStart(r.pair))
	h.waiting = h.waiting.Add(signed(Waiting(r.pair)))
	h.toStartAll = h.toStartAll.Add(need)
	for l := range h.cluster.labels {
		f, sends := h.failureOf(l, r.from)
		if !sends {
			continue
		}
		i := h.loadOf(f)
		if i < 0 {
			i = len(h.loads)
			h.loads = append(h.loads, load{failure: f})
		}
		x := &h.loads[i]
		x.need = x.need.Add(need)
		x.guests += sign
		if h.cluster.labels[l].isPromisedTo(r.pair, &h.cluster.policy) {
			x.promised += sign
		}
		if x.promised > 0 {
			h.toStartWorst = h.toStartWorst.Max(x.need)
		}
		if x.guests == 0 {
			h.loads = slices.Delete(h.loads, i, i+1)
		}
	}
}

// findWorst calculates toStartWorst again, after a load has become smaller.
func (h *Host) findWorst() {
	h.toStartWorst = ft.Compute{}
	for i := range h.loads {
		if h.loads[i].promised > 0 {
			h.toStartWorst = h.toStartWorst.Max(h.loads[i].need)
		}
	}
}

// loadOf returns the index of a failure in h.loads, or -1 if the failure sends no guest to the host.
func (h *Host) loadOf(f failure) int {
	for i := range h.loads {
		if h.loads[i].failure == f {
			return i
		}
	}
	return -1
}

// recount calculates the host's sums again, after the cluster has got another label.
func (h *Host) recount() {
	h.waiting = ft.Compute{}
	h.toStartAll = ft.Compute{}
	h.toStartWorst = ft.Compute{}
	h.loads = nil
	for _, r := range h.replicas {
		h.count(r, 1)
	}
}
