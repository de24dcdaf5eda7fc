package ft

import (
	"fmt"
	"slices"

	"ftagent/internal/base/enum"
)

// This file has the types with which a snapshot describes the capacity that hosts keep free for failovers. The package reserve
// does the calculation.

// ReserveMode says how much memory and how many vCPUs a host keeps free for the guests whose replicas it holds.
type ReserveMode uint8

// The modes. The zero value is ReserveEachReplica.
const (
	ReserveEachReplica ReserveMode = iota // enough to start all of these guests at once
	ReserveOneFailure                     // enough to start the guests of any one fault domain
)

var reserveModeNames = enum.Names{"each-replica", "one-failure"}

func (m ReserveMode) String() string { return reserveModeNames.Text(int(m)) }

// MarshalText returns the same text as String.
func (m ReserveMode) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// UnmarshalText accepts each-replica and one-failure.
func (m *ReserveMode) UnmarshalText(b []byte) error {
	return enum.Parse(reserveModeNames, "reserve", b, m)
}

// UnmarshalJSON reads an unknown value, from a newer version, as ReserveEachReplica, which reserves the most.
func (m *ReserveMode) UnmarshalJSON(b []byte) error {
	return enum.Decode(reserveModeNames, b, m, ReserveEachReplica)
}

// Compute is an amount of the two resources that a guest needs only while it runs, so that its replica can wait without them.
type Compute struct {
	CPU       int64 `json:"cpu"`        // vCPUs
	MemoryMiB int64 `json:"memory_mib"` // memory outside of huge pages, in MiB
}

// Compute returns the vCPUs of r, and its memory outside of huge pages.
func (r Resources) Compute() Compute { return Compute{r.CPU, r.Ordinary()} }

// Add returns c + o.
func (c Compute) Add(o Compute) Compute { return Compute{c.CPU + o.CPU, c.MemoryMiB + o.MemoryMiB} }

// Sub returns c - o. The result may be negative.
func (c Compute) Sub(o Compute) Compute { return Compute{c.CPU - o.CPU, c.MemoryMiB - o.MemoryMiB} }

// Max returns the larger amount of each resource.
func (c Compute) Max(o Compute) Compute {
	return Compute{max(c.CPU, o.CPU), max(c.MemoryMiB, o.MemoryMiB)}
}

// Min returns the smaller amount of each resource.
func (c Compute) Min(o Compute) Compute {
	return Compute{min(c.CPU, o.CPU), min(c.MemoryMiB, o.MemoryMiB)}
}

// IsZero reports whether both amounts are zero.
func (c Compute) IsZero() bool { return c == Compute{} }

// String describes the positive amounts, for messages: "2 GiB of memory and 1 vCPU".
func (c Compute) String() string {
	cpus := fmt.Sprintf("%d vCPUs", c.CPU)
	if c.CPU == 1 {
		cpus = "1 vCPU"
	}
	memory := fmt.Sprintf("%v of memory", MiB(max(0, c.MemoryMiB)))
	switch {
	case c.CPU <= 0:
		return memory
	case c.MemoryMiB <= 0:
		return cpus
	}
	return memory + " and " + cpus
}

// WithoutReserveFacts returns the snapshot without the fields that plans use only with ReserveOneFailure.
func (s Snapshot) WithoutReserveFacts() Snapshot {
	s.Hosts = slices.Clone(s.Hosts)
	for i := range s.Hosts {
		s.Hosts[i].Used = Compute{}
	}
	shared := true // whether s.Pairs is still the caller's slice
	for i := range s.Pairs {
		if !s.Pairs[i].Resident && !s.Pairs[i].FirstCopy && s.Pairs[i].BootExtra.IsZero() {
			continue
		}
		if shared {
			s.Pairs = slices.Clone(s.Pairs)
			shared = false
		}
		s.Pairs[i].Resident = false
		s.Pairs[i].FirstCopy = false
		s.Pairs[i].BootExtra = Compute{}
	}
	return s
}
