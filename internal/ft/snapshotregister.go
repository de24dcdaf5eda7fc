package ft

import "hash/maphash"

// register records names and their owners. It does the job of a map with a limited number of entries,
// in a fraction of the time. A snapshot of 20,000 pairs has 60,000 names.
type register struct {
	seed  maphash.Seed
	slots []int32 // index into names plus one; 0: free. At most half are used
	names []named
}

// named is a name, the host on which it must be unique (libvirt keeps domain names unique per host),
// and the index of its owner in a list.
type named struct {
	name        string
	host, owner int32
}

// everywhere replaces the host for names that are unique in the cluster.
const everywhere = -1

func newRegister(most int) *register {
	size := 2
	for size < 2*most {
		size *= 2
	}
	return &register{seed: maphash.MakeSeed(), slots: make([]int32, size), names: make([]named, 0, most)}
}

// slot returns the slot that holds a name, or the free one where it belongs.
func (r *register) slot(name string, host int32) *int32 {
	mask := uint64(len(r.slots) - 1)
	for at := maphash.String(r.seed, name) + uint64(host)*0x9E3779B97F4A7C15; ; at++ {
		slot := &r.slots[at&mask]
		if *slot == 0 {
			return slot
		}
		if n := &r.names[*slot-1]; n.host == host && n.name == name {
			return slot
		}
	}
}

// add registers a name for an owner and returns its actual owner: the first one that asked.
func (r *register) add(name string, host, owner int32) int32 {
	slot := r.slot(name, host)
	if *slot == 0 {
		r.names = append(r.names, named{name, host, owner})
		*slot = int32(len(r.names))
	}
	return r.names[*slot-1].owner
}

func (r *register) has(name string, host int32) bool { return *r.slot(name, host) != 0 }
