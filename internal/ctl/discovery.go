package ctl

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/exit"
	"ftagent/internal/ft"
)

const discoveryName = "prometheus-sd"

// hostsFormat is the value of -o of ftctl hosts, which has one more format.
type hostsFormat struct{ *format }

// Set parses the flag's value.
func (f hostsFormat) Set(s string) error {
	if s == discoveryName {
		*f.format = formatDiscovery
		return nil
	}
	if err := f.format.Set(s); err != nil {
		return errors.New(err.Error() + ", " + discoveryName)
	}
	return nil
}

func (a *app) discovery(c *cobra.Command) {
	c.Flags().VarP(hostsFormat{&a.Format}, "output", "o", "print a table, wide table, json, yaml or "+discoveryName)
	complete(c, "output", append(formatNames[:len(formatNames):len(formatNames)], discoveryName))
}

// targetGroup is an entry of Prometheus' file-based discovery.
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// discover prints the hosts as targets for Prometheus, labelled with their names.
func (a *app) discover(ctx context.Context, hosts []ft.HostStatus) error {
	if a.snapshot != "" {
		return usage(a.command, "-o %s: a snapshot does not say where agents have metrics", discoveryName)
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
	for _, h := range byHost(hosts) {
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
	return a.write([]byte("[\n  " + strings.Join(lines, ",\n  ") + "\n]\n"))
}
