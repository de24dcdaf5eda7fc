package ctl

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/exit"
	"ftagent/internal/ft"
	"ftagent/internal/phrase"
	"ftagent/internal/planner"
)

// hostsAnswer is `ftctl hosts -o json`.
type hostsAnswer struct {
	Version int      `json:"version"`
	Level   ft.Level `json:"level"` // level of the hosts' fault domains (policy.separation)
	// The requested hosts; all hosts if no HOST or LEVEL=NAME is given.
	Hosts    []ft.HostStatus `json:"hosts"`
	Controls *ft.Controls    `json:"switches,omitempty"` // the hosts and fault domains that are cordoned or drained, as in the status
}

func (a *app) hostsCommand() *cobra.Command {
	var order sorting
	c := &cobra.Command{
		Use:   "hosts [HOST|LEVEL=NAME]",
		Short: "List the hosts with their state and free resources",
		Long: `Shows every host with its fault domain, state and free resources; with HOST or
LEVEL=NAME, only that host or fault domain. RA is one figure for the free resources,
weighted by policy.weights: the higher, the more room. -o wide adds the driver to
libvirt, the labels and, on a narrow terminal, disk and network.

-o prometheus-sd prints the addresses of the hosts' metrics, for Prometheus' file
discovery (file_sd_configs).`,
		Example:     "  ftctl hosts\n  ftctl hosts rack=fd2 -o wide\n  ftctl hosts --sort memory            the fullest first\n  ftctl hosts --snapshot now.json\n  ftctl hosts -o prometheus-sd",
		Args:        maybeArg,
		Annotations: map[string]string{offline: "yes"},

		ValidArgsFunction: a.complete(drainTargets),
	}
	order.add(c, hostKeys.names())
	a.discovery(c)
	return a.runs(c, func(ctx context.Context, args []string) error {
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		if len(args) > 0 {
			if s.Hosts, err = hostsIn(s, args[0]); err != nil {
				return exit.New(exit.Usage, "hosts: "+err.Error(), "")
			}
		}
		if a.Format == formatDiscovery {
			return a.discover(ctx, s.Hosts)
		}
		v := hostsAnswer{s.Version, s.Level, sorted(s.Hosts, &order, hostKeys), s.Controls}
		return a.print(v, func(p *page) {
			a.explainDrains(ctx, p, &s)
			p.hosts(sorted(byHost(s.Hosts), &order, hostKeys), s.Controls)
		})
	})
}

// hostsIn returns the hosts that HOST or LEVEL=NAME selects.
func hostsIn(s ft.Status, place string) ([]ft.HostStatus, error) {
	all := ft.Snapshot{}
	for _, h := range s.Hosts {
		all.Hosts = append(all.Hosts, h.Host)
	}
	in, err := planner.Select(all, place)
	out := make([]ft.HostStatus, len(in))
	for i, h := range in {
		out[i] = s.Hosts[h]
	}
	return out, err
}

func (p *page) hosts(all []ft.HostStatus, set *ft.Controls) {
	if set != nil {
		p.pause(set.Pause)
		for _, f := range byTarget(set.Forgotten) {
			p.linef("%s  %s is gone for good%s", p.paint(styleWarn, "FORGOTTEN"), f.Target, phrase.Stamp(f.Stamped))
		}
	}
	if len(all) == 0 {
		p.linef("no hosts")
		return
	}
	head := []string{"HOST", "FAULT DOMAIN", "STATE", "PRIM", "SEC", "FREE CPU", "FREE MEMORY", "FREE DISK", "FREE NIC", "RA"}
	if p.wide {
		head = append(head, "DRIVER", "LABELS")
	}
	g := p.grid(append(head, "NOTES")...)
	g.rights("PRIM", "SEC", "RA")
	g.spares("FREE NIC", "FREE DISK")
	g.needs("RA", "FREE CPU")
	for _, h := range all {
		row := []string{
			string(h.Name), dash(string(h.FaultDomain)), p.paint(stateStyle(h.State), h.State.String()),
			strconv.Itoa(h.Primaries), strconv.Itoa(h.Secondaries),
			amount(h.Free.CPU, h.Capacity.CPU, 1, ""),
			memory(h.Free.MemoryMiB, h.Capacity.MemoryMiB),
			storage(h.Free, h.Capacity),
			network(h.Free.NICMbps, h.Capacity.NICMbps),
			fmt.Sprintf("%.1f", h.RA),
		}
		if p.wide {
			row = append(row, dash(h.Driver), labels(h.Labels))
		}
		g.row(append(row, p.notes(h, set))...)
	}
	g.end()
}

// notes says why a host takes no guests, and what is wrong with it.
func (p *page) notes(h ft.HostStatus, set *ft.Controls) string {
	var n []string
	cordon, drain := holding(set, h)
	if set != nil && set.Fence(h.Name) != nil {
		n = append(n, "switched off"+phrase.Stamp(set.Fence(h.Name).Stamped))
	}
	if h.Cordoned {
		n = append(n, cordon)
	}
	if h.Draining {
		n = append(n, before(p.drained.left([]ft.HostStatus{h}, string(h.Name)))+drain)
	}
	if h.FaultDomain == "" {
		n = append(n, "no label: never a destination")
	}
	if h.Detail != "" {
		n = append(n, h.Detail)
	}
	return p.paint(styleWarn, strings.Join(n, "; "))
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

// amount formats free/capacity, both divided by scale.
func storage(free, capacity ft.Resources) string {
	if !capacity.DiskKnown() {
		return "not known"
	}
	return amount(free.DiskGiB, capacity.DiskGiB, 1, " GiB")
}

func amount(free, capacity, scale int64, unit string) string {
	return fmt.Sprintf("%s of %s%s", scaled(free, scale), scaled(capacity, scale), unit)
}

// scaled formats n/scale with two decimals if needed, from ten with one, from a hundred with none.
func scaled(n, scale int64) string {
	v, keep := float64(n)/float64(scale), 100.0
	for limit := 10.0; limit <= 100 && v >= limit; limit *= 10 {
		keep /= 10
	}
	return strconv.FormatFloat(math.Round(v*keep)/keep, 'f', -1, 64)
}

func memory(free, capacity int64) string {
	if capacity < 1024 {
		return amount(free, capacity, 1, " MiB")
	}
	return amount(free, capacity, 1024, " GiB")
}

func network(free, capacity int64) string {
	if capacity < 1000 {
		return amount(free, capacity, 1, " Mbit/s")
	}
	return amount(free, capacity, 1000, " Gbit/s")
}

func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// labels returns the path of a host's labels, the widest first.
func labels(l ft.Labels) string {
	var out []string
	for _, kv := range [][2]string{{"datacenter", l.Datacenter}, {"pod", l.Pod}, {"rack", l.Rack}, {"chassis", l.Chassis}} {
		if kv[1] != "" {
			out = append(out, kv[0]+"="+kv[1])
		}
	}
	for _, key := range l.More.Keys() {
		out = append(out, key+"="+strings.Join(l.More.Values(key), "+"))
	}
	return dash(strings.Join(out, ","))
}
