package ft

import "fmt"

// Resources is an amount of the four resources that the planner considers: vCPUs, MiB of memory, GiB of storage and Mbit/s of
// network.
type Resources struct {
	CPU       int64 `json:"cpu"`        // vCPUs
	MemoryMiB int64 `json:"memory_mib"` // memory in MiB, including huge pages
	DiskGiB   int64 `json:"disk_gib"`   // storage in GiB; 2^39 or more means unknown and unlimited
	NICMbps   int64 `json:"nic_mbps"`   // network in Mbit/s
	// The part of the memory that is, or must be, in huge pages, in MiB. Guests that use huge pages cannot
	// use the rest, and other guests cannot use huge pages.
	HugeMiB int64 `json:"huge_mib,omitempty"`
}

// DiskUnlimited is the storage, in GiB, of a host whose storage pools are unknown and therefore do not limit its guests. It is
// a large number instead of a flag, so that comparisons need no special case.
const DiskUnlimited = 1 << 40

// DiskKnown reports whether the storage is a measured or configured amount, as opposed to DiskUnlimited or what remains of it
// after subtractions.
func (r Resources) DiskKnown() bool { return r.DiskGiB < DiskUnlimited/2 }

// Ordinary returns the memory outside of huge pages, in MiB.
func (r Resources) Ordinary() int64 { return r.MemoryMiB - r.HugeMiB }

// ResourceNames are the JSON names of the fields of Resources, in the order of At.
var ResourceNames = [4]string{"cpu", "memory_mib", "disk_gib", "nic_mbps"}

// At returns the n-th resource, in the order of ResourceNames.
func (r Resources) At(n int) int64 { return [4]int64{r.CPU, r.MemoryMiB, r.DiskGiB, r.NICMbps}[n] }

// Add returns r + o.
func (r Resources) Add(o Resources) Resources {
	return Resources{r.CPU + o.CPU, r.MemoryMiB + o.MemoryMiB, r.DiskGiB + o.DiskGiB, r.NICMbps + o.NICMbps, r.HugeMiB + o.HugeMiB}
}

// OfSecondary returns what the secondary of a COLO pair uses if its guest has a demand of r. In
// addition to the guest's memory, QEMU keeps a copy of the last checkpoint. It has the same size, and
// is never in huge pages.
func (r Resources) OfSecondary() Resources {
	r.MemoryMiB *= 2
	return r
}

// Sub returns r - o. The result may be negative.
func (r Resources) Sub(o Resources) Resources {
	return Resources{r.CPU - o.CPU, r.MemoryMiB - o.MemoryMiB, r.DiskGiB - o.DiskGiB, r.NICMbps - o.NICMbps, r.HugeMiB - o.HugeMiB}
}

// Fits reports whether a demand of r fits into free.
func (r Resources) Fits(free Resources) bool {
	memoryFits := r.Ordinary() <= free.Ordinary() && r.HugeMiB <= free.HugeMiB
	othersFit := r.CPU <= free.CPU && r.DiskGiB <= free.DiskGiB && r.NICMbps <= free.NICMbps
	return memoryFits && othersFit
}

// Clamp returns r with negative amounts set to zero and all others limited by limit.
func (r Resources) Clamp(limit Resources) Resources {
	clamp := func(v, top int64) int64 { return max(0, min(v, top)) }
	huge := clamp(r.HugeMiB, limit.HugeMiB)
	return Resources{clamp(r.CPU, limit.CPU), clamp(r.Ordinary(), limit.Ordinary()) + huge, clamp(r.DiskGiB, limit.DiskGiB), clamp(r.NICMbps, limit.NICMbps), huge}
}

// Short names the first resource of which free has less than the demand r, for messages: "memory 2 GiB short". It returns an
// empty string if r fits.
func (r Resources) Short(free Resources) string {
	switch {
	case r.CPU > free.CPU:
		return fmt.Sprintf("cpu %d short", r.CPU-free.CPU)
	case r.Ordinary() > free.Ordinary():
		return fmt.Sprintf("memory %v short", MiB(r.Ordinary()-free.Ordinary()))
	case r.HugeMiB > free.HugeMiB:
		return fmt.Sprintf("memory in huge pages %v short", MiB(r.HugeMiB-free.HugeMiB))
	case r.DiskGiB > free.DiskGiB:
		return fmt.Sprintf("disk %d GiB short", r.DiskGiB-free.DiskGiB)
	case r.NICMbps > free.NICMbps:
		return fmt.Sprintf("network %d Mbit/s short", r.NICMbps-free.NICMbps)
	}
	return ""
}

// Weights are the factors by which each resource counts in RA, the single number by which the planner compares hosts
// (paragraphs [0099] and [0101] of the patent application that the README names).
type Weights struct {
	CPU    float64 `json:"cpu"`    // weight of 1 vCPU
	Memory float64 `json:"memory"` // weight of 2 GiB of memory
	Disk   float64 `json:"disk"`   // weight of 10 GiB of storage
	NIC    float64 `json:"nic"`    // weight of 100 Mbit/s of network
}

// DefaultWeights are the defaults of policy.weights.
var DefaultWeights = Weights{CPU: 0.4, Memory: 0.3, Disk: 0.2, NIC: 0.1}

// RA returns the resource availability, a weighted sum of the resources. Its units are 1 vCPU, 2 GiB of memory, 10 GiB of
// storage and 100 Mbit/s of network. Storage that is not known counts as none.
func (w Weights) RA(r Resources) float64 {
	if !r.DiskKnown() {
		r.DiskGiB = 0
	}
	// The explicit conversions keep the compiler from fusing multiplication and addition, so that the
	// result has the same bits on every machine.
	return float64(w.CPU*float64(r.CPU)) + float64(w.Memory*float64(r.MemoryMiB)/2048) +
		float64(w.Disk*float64(r.DiskGiB)/10) + float64(w.NIC*float64(r.NICMbps)/100)
}
