package ui

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// HostColumn is a column of the table of hosts.
type HostColumn struct {
	head     string
	onlyWide bool // The column is shown only with -o wide.
	cell     func(*Page, *overview.HostStatus) string

	SortKey string // SortKey is the value of --sort that selects this column. It is empty if the table cannot be sorted by the column.
	Compare func(a, b *overview.HostStatus) int
}

// HostColumns are the columns of the host table from left to right. The NOTES column follows them. PROT counts the protected
// guests on a host, and REPL its replicas. USED is the memory of its running guests, and RESERVED what it keeps for failovers.
// RA combines the host's free resources into one figure; higher is better.
var HostColumns = []HostColumn{
	{
		head: "HOST", SortKey: "name",
		cell:    func(_ *Page, h *overview.HostStatus) string { return string(h.Name) },
		Compare: func(a, b *overview.HostStatus) int { return text.CompareNatural(a.Name, b.Name) },
	},
	{
		head: "FAULT DOMAIN", SortKey: "domain",
		cell:    func(_ *Page, h *overview.HostStatus) string { return Dash(string(h.FaultDomain)) },
		Compare: func(a, b *overview.HostStatus) int { return text.CompareNatural(a.FaultDomain, b.FaultDomain) },
	},
	{
		head: "STATE", SortKey: "state",
		cell:    func(p *Page, h *overview.HostStatus) string { return p.paint(stateStyle(h.State), h.State.String()) },
		Compare: func(a, b *overview.HostStatus) int { return cmp.Compare(b.State, a.State) }, // the worst first
	},
	{
		head: "PROT", SortKey: "primaries",
		cell:    func(_ *Page, h *overview.HostStatus) string { return strconv.Itoa(h.Primaries) },
		Compare: func(a, b *overview.HostStatus) int { return cmp.Compare(a.Primaries, b.Primaries) },
	},
	{
		head: "REPL", SortKey: "secondaries",
		cell:    func(_ *Page, h *overview.HostStatus) string { return strconv.Itoa(h.Secondaries) },
		Compare: func(a, b *overview.HostStatus) int { return cmp.Compare(a.Secondaries, b.Secondaries) },
	},
	{
		head: "FREE CPU", SortKey: "cpu",
		cell: func(_ *Page, h *overview.HostStatus) string {
			return formatAmount(h.Unreserved().CPU, h.Capacity.CPU, 1, "")
		},
		Compare: func(a, b *overview.HostStatus) int { return cmp.Compare(a.Unreserved().CPU, b.Unreserved().CPU) },
	},
	{
		head: "USED", SortKey: "used", cell: usedMemory,
		Compare: func(a, b *overview.HostStatus) int {
			return cmp.Compare(usageOf(a).Used.MemoryMiB, usageOf(b).Used.MemoryMiB)
		},
	},
	{
		head: "RESERVED", SortKey: "reserved", cell: reservedMemory,
		Compare: func(a, b *overview.HostStatus) int {
			return cmp.Compare(usageOf(a).Reserved.MemoryMiB, usageOf(b).Reserved.MemoryMiB)
		},
	},
	{
		head: "FREE MEMORY", SortKey: "memory",
		cell: func(_ *Page, h *overview.HostStatus) string {
			return formatMemory(h.Unreserved().MemoryMiB, h.Capacity.MemoryMiB)
		},
		Compare: func(a, b *overview.HostStatus) int {
			return cmp.Compare(a.Unreserved().MemoryMiB, b.Unreserved().MemoryMiB)
		},
	},
	{
		head: "FREE DISK", SortKey: "disk",
		cell:    func(_ *Page, h *overview.HostStatus) string { return formatStorage(h.Free, h.Capacity) },
		Compare: func(a, b *overview.HostStatus) int { return cmp.Compare(a.Free.DiskGiB, b.Free.DiskGiB) },
	},
	{
		head: "FREE NIC", SortKey: "nic",
		cell:    func(_ *Page, h *overview.HostStatus) string { return formatNetwork(h.Free.NICMbps, h.Capacity.NICMbps) },
		Compare: func(a, b *overview.HostStatus) int { return cmp.Compare(a.Free.NICMbps, b.Free.NICMbps) },
	},
	{
		head: "RA", SortKey: "ra",
		cell:    func(_ *Page, h *overview.HostStatus) string { return fmt.Sprintf("%.1f", h.RA) },
		Compare: func(a, b *overview.HostStatus) int { return cmp.Compare(a.RA, b.RA) },
	},
	{
		head: "DRIVER", onlyWide: true,
		cell: func(_ *Page, h *overview.HostStatus) string { return Dash(h.Driver) },
	},
	{
		head: "LABELS", onlyWide: true,
		cell: func(_ *Page, h *overview.HostStatus) string { return Labels(h.Labels) },
	},
}

// Hosts prints the table of hosts. controls holds what operators have set, such as drains and cordons, and may be nil.
func (p *Page) Hosts(all []overview.HostStatus, controls *ft.Controls) {
	if controls != nil {
		p.Paused(controls.Pause)
		for _, f := range byTarget(controls.Forgotten) {
			p.Linef("%s  %s is permanently removed%s", p.paint(styleWarn, "FORGOTTEN"), f.Target, phrase.AuditInfo(f.AuditInfo))
		}
	}
	if len(all) == 0 {
		p.Linef("no hosts")
		return
	}
	columns := slices.DeleteFunc(slices.Clone(HostColumns), func(c HostColumn) bool { return c.onlyWide && !p.wide })
	var head []string
	for _, c := range columns {
		head = append(head, c.head)
	}
	g := p.grid(append(head, "NOTES")...)
	g.alignRight("PROT", "REPL", "RA")
	g.setOptional("FREE NIC", "RA")
	if p.wraps {
		g.setLastResort("FREE CPU", "FREE DISK")
	}
	if !slices.ContainsFunc(all, func(h overview.HostStatus) bool { return h.Usage != nil }) { // No host's capacity is known.
		g.onlyWide("USED")
		g.onlyWide("RESERVED")
	}
	for _, h := range all {
		var row []string
		for _, c := range columns {
			row = append(row, c.cell(p, &h))
		}
		g.row(append(row, p.notes(h, controls))...)
	}
	g.print()
}

// notes returns the NOTES cell of a host, which says why the host accepts no guests and what is wrong with it.
func (p *Page) notes(h overview.HostStatus, controls *ft.Controls) string {
	var notes []string
	cordon, drain := cordonAndDrainNotes(controls, h)
	if controls != nil && controls.Fence(h.Name) != nil {
		notes = append(notes, "powered off"+phrase.AuditInfo(controls.Fence(h.Name).AuditInfo))
	}
	if h.IsWitness() {
		notes = append(notes, "witness")
	} else if h.Cordoned {
		notes = append(notes, cordon)
	}
	if h.Draining {
		notes = append(notes, withSeparator(p.drained.describeHosts([]overview.HostStatus{h}, string(h.Name)))+drain)
	}
	if h.FaultDomain == "" {
		notes = append(notes, "no label: never a destination")
	}
	if short := (ft.Compute{}).Sub(usageOf(&h).Free).Max(ft.Compute{}); !short.IsZero() && h.State != ft.StateDead {
		notes = append(notes, short.String()+" short")
	}
	if h.Detail != "" {
		notes = append(notes, h.Detail)
	}
	return p.paint(styleWarn, strings.Join(notes, "; "))
}

func stateStyle(s ft.HostState) style {
	switch s {
	case ft.StateAlive:
		return ""
	case ft.StateSuspect:
		return styleWarn
	case ft.StateDead:
	}
	return styleBad
}

func formatStorage(free, capacity ft.Resources) string {
	if !capacity.DiskKnown() {
		return "not known"
	}
	return formatAmount(free.DiskGiB, capacity.DiskGiB, 1, " GiB")
}

// formatAmount formats "FREE of CAPACITY" with a unit, after dividing both numbers by scale.
func formatAmount(free, capacity, scale int64, unit string) string {
	return fmt.Sprintf("%s of %s%s", scaled(free, scale), scaled(capacity, scale), unit)
}

// scaled formats n/scale with up to two decimals below 10, one decimal below 100, and none from 100.
func scaled(n, scale int64) string {
	v, precision := float64(n)/float64(scale), 100.0
	for limit := 10.0; limit <= 100 && v >= limit; limit *= 10 {
		precision /= 10
	}
	return strconv.FormatFloat(math.Round(v*precision)/precision, 'f', -1, 64)
}

func formatMemory(free, capacity int64) string {
	if capacity < 1024 {
		return formatAmount(free, capacity, 1, " MiB")
	}
	return formatAmount(free, capacity, 1024, " GiB")
}

func formatNetwork(free, capacity int64) string {
	if capacity < 1000 {
		return formatAmount(free, capacity, 1, " Mbit/s")
	}
	return formatAmount(free, capacity, 1000, " Gbit/s")
}

// Dash returns s, or "-" if s is empty. It is used for table cells.
func Dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// Labels formats a host's labels as KEY=VALUE pairs, from the datacenter down to the chassis, followed by the custom labels.
func Labels(l ft.Labels) string {
	var out []string
	for _, kv := range [][2]string{{"datacenter", l.Datacenter}, {"pod", l.Pod}, {"rack", l.Rack}, {"chassis", l.Chassis}} {
		if kv[1] != "" {
			out = append(out, kv[0]+"="+kv[1])
		}
	}
	for _, key := range l.More.Keys() {
		out = append(out, key+"="+strings.Join(l.More.Values(key), "+"))
	}
	return Dash(strings.Join(out, ","))
}
