package summary

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reserve"
)

// AddCapacity adds to a status what each host uses and reserves, which replicas could not start their guests, and how much more
// the cluster can hold. The status must have been built from the snapshot. Call it before the guests are assessed, because a
// shortage degrades them.
func AddCapacity(s *overview.Status, snapshot ft.Snapshot) {
	reserves := reserve.Of(snapshot)
	for i := range s.Hosts {
		h := reserves.Host(s.Hosts[i].Name)
		if usage := h.Usage(); !usage.Capacity.IsZero() {
			s.Hosts[i].Usage = &overview.HostUsage{Used: usage.Used, Reserved: usage.Reserved, Free: usage.Free, WorstDomain: h.WorstDomain()}
		}
	}
	pairs := s.PairsByName()
	for _, shortage := range reserves.Shortages() {
		p := pairs[shortage.Pair]
		p.Shortages = append(p.Shortages, ft.ReplicaShortage{Host: shortage.Host, Missing: shortage.Missing, Reason: shortage.Reason()})
	}
	s.Headroom = new(reserves.Headroom())
}

// Headroom says how much more the cluster can hold and still survive any one failure. It returns an empty string
// if the status does not say.
func Headroom(s *overview.Status) string {
	if s.Headroom == nil {
		return ""
	}
	if s.Headroom.MemoryMiB <= 0 || s.Headroom.CPU <= 0 {
		return fmt.Sprintf("nothing left for new guests that survive the loss of any one %v", s.Level)
	}
	shown := *s.Headroom
	if shown.MemoryMiB > 10<<10 {
		shown.MemoryMiB -= shown.MemoryMiB % 1024
	}
	text := fmt.Sprintf("up to %v for new guests that survive the loss of any one %v", shown, s.Level)
	if len(Where(s, func(g *overview.GuestStatus) bool { return DisplayStateOf(g) == Unprotected })) > 0 {
		text += "; nothing is reserved for unprotected guests"
	}
	return text
}

// LacksCapacity reports whether a guest is degraded, and a host of its replicas could not start it. p is the guest's pair, and
// may be nil.
func LacksCapacity(g *overview.GuestStatus, p *overview.PairStatus) bool {
	return DisplayStateOf(g) == Degraded && p != nil && len(p.Shortages) > 0
}
