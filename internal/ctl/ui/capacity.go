package ui

import (
	"fmt"

	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation/forecast"
)

// This file prints the memory that hosts keep free for failovers, and what a shortage of it does.

// shortageNamesMax is the maximum number of guests that a forecast names for one batch of hosts.
const shortageNamesMax = 20

// headroom prints how much more the cluster can hold and still survive any one failure.
func (p *Page) headroom(s *overview.Status) {
	if text := summary.Headroom(s); text != "" {
		p.Parf(10, "%s  %s", p.paint(styleHead, "CAPACITY"), text)
	}
}

// Shortages prints which guests a drain or a maintenance will degrade, and which it cannot move for lack of memory. ifStuck
// says what the command does about a guest that it cannot move.
func (p *Page) Shortages(all []forecast.Shortage, ifStuck string) {
	hasDegraded, hasStuck := false, false
	for _, s := range all {
		if len(s.Degraded) > 0 {
			hasDegraded = true
			p.Parf(4, "%s without %s: %s", p.paint(styleWarn, "DEGRADED"), phrase.SomeHosts(s.Hosts), phrase.List(s.Degraded, shortageNamesMax))
		}
	}
	if hasDegraded {
		p.Parf(4, "    A degraded guest keeps its replica, but no host would have the capacity to start it after another failure.")
	}
	for _, s := range all {
		if len(s.Stuck) > 0 {
			hasStuck = true
			p.Parf(4, "%s to move off %s: %s", p.paint(styleWarn, "NOT ENOUGH MEMORY"), phrase.SomeHosts(s.Hosts), phrase.List(s.Stuck, shortageNamesMax))
		}
	}
	if hasStuck {
		p.Parf(4, "    %s To make it fit, stop some guests or reopen a host.", ifStuck)
	}
}

// usedMemory returns the USED cell of a host.
func usedMemory(_ *Page, h *overview.HostStatus) string {
	if h.Usage == nil {
		return "-"
	}
	return formatMemoryAmount(h.UsedMiB(), h.Capacity.MemoryMiB)
}

// reservedMemory returns the RESERVED cell of a host.
func reservedMemory(_ *Page, h *overview.HostStatus) string {
	if h.Usage == nil {
		return "-"
	}
	return formatMemoryAmount(h.Usage.Reserved.MemoryMiB, h.Capacity.MemoryMiB)
}

// formatMemoryAmount formats an amount of memory in the unit that formatMemory uses for the capacity.
func formatMemoryAmount(mib, capacity int64) string {
	if capacity < 1024 {
		return fmt.Sprintf("%d MiB", mib)
	}
	return scaled(mib, 1024) + " GiB"
}

// usageOf returns the usage of a host for sorting. It is the zero value if the status has none.
func usageOf(h *overview.HostStatus) overview.HostUsage {
	if h.Usage == nil {
		return overview.HostUsage{}
	}
	return *h.Usage
}
