package ctl

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/planner"
)

// hostsAnswer is `ftctl hosts -o json`.
type hostsAnswer struct {
	Version int      `json:"version"`
	Level   ft.Level `json:"level"` // level of the hosts' fault domains (policy.separation)
	// The requested hosts; all hosts if no HOST or LEVEL=NAME is given.
	Hosts    []overview.HostStatus `json:"hosts"`
	Controls *ft.Controls          `json:"switches,omitempty"` // the hosts and fault domains that are cordoned or drained, as in the status
}

func (a *app) hostsCommand() *cobra.Command {
	var order sortFlag
	c := &cobra.Command{
		Use:   "hosts [HOST|LEVEL=NAME]",
		Short: "List the hosts with their state and free resources",
		Long: `Shows every host with its fault domain, state and free resources. With HOST or LEVEL=NAME, it shows
only that host or fault domain. The column RA combines the free resources into one figure, weighted
by policy.weights; a higher value means more free capacity. -o wide adds the libvirt driver and the
labels, and keeps the disk and network columns on a narrow terminal.

-o prometheus-sd prints the addresses of the hosts' metrics, in the format of Prometheus' file-based
service discovery (file_sd_configs).`,
		Example:     "  ftctl hosts\n  ftctl hosts rack=fd2 -o wide\n  ftctl hosts --sort memory            the fullest first\n  ftctl hosts --from-dump now.json\n  ftctl hosts -o prometheus-sd",
		Args:        maybeArg,
		Annotations: map[string]string{supportsDump: "yes"},

		ValidArgsFunction: a.completeArgs(drainTargets),
	}
	order.add(c, hostKeys().names())
	a.addFormat(c, ui.FormatDiscovery)
	return a.setAction(c, func(ctx context.Context, args []string) error {
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		if len(args) > 0 {
			if s.Hosts, err = hostsIn(s, args[0]); err != nil {
				return exit.New(exit.Usage, "hosts: "+err.Error(), "")
			}
		}
		if a.Format == ui.FormatDiscovery {
			return a.printDiscovery(ctx, s.Hosts)
		}
		v := hostsAnswer{s.Version, s.Level, sorted(s.Hosts, &order, hostKeys()), s.Controls}
		return a.Print(v, func(p *ui.Page) {
			a.explainDrains(ctx, p, &s)
			p.Hosts(sorted(ui.SortedHosts(s.Hosts), &order, hostKeys()), s.Controls)
		})
	})
}

// hostsIn returns the hosts that HOST or LEVEL=NAME selects.
func hostsIn(s overview.Status, place string) ([]overview.HostStatus, error) {
	all := ft.Snapshot{}
	for _, h := range s.Hosts {
		all.Hosts = append(all.Hosts, h.Host)
	}
	in, err := planner.Select(all, place)
	out := make([]overview.HostStatus, len(in))
	for i, h := range in {
		out[i] = s.Hosts[h]
	}
	return out, err
}

// targetGroup is an entry in Prometheus' file-based service discovery.
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// printDiscovery prints the hosts as Prometheus targets, labelled with their names.
func (a *app) printDiscovery(ctx context.Context, hosts []overview.HostStatus) error {
	if a.dumpFile != "" {
		return usage(a.command, "-o %s: a dump does not contain the agents' metrics addresses", ui.DiscoveryName)
	}
	c, err := a.cluster()
	if err != nil {
		return err
	}
	v, err := c.Version(ctx)
	if err != nil {
		return err
	}
	var lines []string // one for each host
	for _, h := range ui.SortedHosts(hosts) {
		if h.Metrics == "" {
			continue
		}
		labels := map[string]string{"instance": string(h.Name)}
		if v.Cluster != "" {
			labels["cluster"] = string(v.Cluster)
		}
		line, err := json.Marshal(targetGroup{[]string{h.Metrics}, labels})
		if err != nil {
			return err
		}
		lines = append(lines, string(line))
	}
	if len(lines) == 0 {
		return exit.New(exit.Failed, "no agent has an address for Prometheus", "set metrics.bind on each host")
	}
	return a.Write([]byte("[\n  " + strings.Join(lines, ",\n  ") + "\n]\n"))
}
