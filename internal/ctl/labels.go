package ctl

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/exit"
	"ftagent/internal/ft"
	"ftagent/internal/phrase"
	"ftagent/internal/text"
)

const labelsLong = `Compares the labels of all hosts with a CSV file, such as an export of NetBox, and shows
the differences.

The first line names the columns: the host's name (host, name or device), datacenter or
site, pod or location, rack, chassis, and any other label that is in policy.separation or
that a host already has, such as power. --label takes further columns; the answer lists
those that were left out. Separate two values of one label with ';' or '+'. Spaces in
values become '-'. Empty cells change nothing, and other machines are ignored.

--write writes the labels of this host into its ftagent.toml. Run that on each host,
then "systemctl reload ftagent".`

func (a *app) labelsCommand() *cobra.Command {
	write := ""
	var more []string
	c := &cobra.Command{
		Use:   "labels FILE",
		Short: "Compare the hosts' labels with your inventory",
		Long:  labelsLong,
		Example: `  ftctl labels racks.csv
  ftctl labels --label power --label room racks.csv
  ftctl labels --write host-b racks.csv && systemctl reload ftagent`,
		Args:        oneArg("FILE"),
		Annotations: map[string]string{offline: "yes"},
	}
	c.Flags().StringVar(&write, "write", "", "write the labels of this `HOST`, which must be this machine, to its configuration")
	c.Flags().StringArrayVar(&more, "label", nil, "also take the column of this `LABEL`; may be repeated")
	a.configFlag(c)
	c.Flags().BoolVar(&a.exitCode, "exit-code", false, "exit with 3 if a label differs")
	return a.runs(c, func(ctx context.Context, args []string) error {
		file, err := os.ReadFile(args[0])
		if err != nil {
			return exit.New(exit.Usage, err.Error(), "")
		}
		if write != "" {
			is, left, err := a.machine().writeLabels(args[0], file, write, more)
			if err != nil {
				return err
			}
			if len(left) > 0 {
				a.Say("%s", leftOutText(left))
			}
			a.Say("%s: %s; systemctl reload ftagent takes it", write, labels(is))
			return nil
		}
		s, err := a.now(ctx)
		if err != nil {
			return err
		}
		hosts, keys := make([]ft.HostID, len(s.Hosts)), slices.Concat(more, s.Policy.Keys)
		for i := range s.Hosts {
			hosts[i], keys = s.Hosts[i].Name, append(keys, s.Hosts[i].Labels.More.Keys()...)
		}
		want, left, err := readLabels(file, keys, hosts)
		if err != nil {
			return exit.New(exit.Usage, args[0]+": "+err.Error(), "")
		}
		changes := compareLabels(s.Hosts, want)
		err = a.print(labelsFileAnswer{changes, left}, func(p *page) {
			defer p.leftOut(left)
			if len(changes) == 0 {
				p.linef("the labels of all %s are the same as in %s", phrase.Count(len(s.Hosts), "host"), args[0])
				return
			}
			g := p.grid("HOST", "NOW", "IN THE FILE")
			for _, x := range changes {
				then := x.Then
				if !x.InFile {
					then = "(not in the file)"
				}
				g.row(string(x.Host), dash(x.Now), then)
			}
			g.end()
		})
		if err == nil && a.exitCode && len(changes) > 0 {
			return answerNo
		}
		return err
	})
}

type labelsFileAnswer struct {
	Hosts []labelChange `json:"hosts"` // the hosts whose labels differ from those in the file
	// LeftOut are the columns that were not compared: --label takes them.
	LeftOut []string `json:"left_out,omitempty"`
}

func (p *page) leftOut(columns []string) {
	if len(columns) > 0 {
		p.parf(4, "%s", leftOutText(columns))
	}
}

func leftOutText(columns []string) string {
	return fmt.Sprintf("left out: %s (%s); --label takes a column as a label", phrase.Count(len(columns), "column"), strings.Join(columns, ", "))
}

// labelChange is a host whose labels the table would change, or that is missing from it.
type labelChange struct {
	Host   ft.HostID `json:"host"`    // the host's name
	InFile bool      `json:"in_file"` // whether the table has a row for the host
	Now    string    `json:"now"`     // its present labels, such as rack=r1,power=feed-A; empty: none
	Then   string    `json:"then"`    // its labels according to the file
}

func compareLabels(hosts []ft.Host, table map[ft.HostID]ft.Labels) []labelChange {
	out := []labelChange{}
	for i := range hosts {
		h := &hosts[i]
		row, there := table[h.Name]
		then := overlaid(h.Labels, row)
		if there && then == h.Labels {
			continue
		}
		x := labelChange{Host: h.Name, InFile: there, Then: labels(then)}
		if h.Labels != (ft.Labels{}) {
			x.Now = labels(h.Labels)
		}
		out = append(out, x)
	}
	slices.SortFunc(out, func(a, b labelChange) int { return text.CompareNatural(a.Host, b.Host) })
	return out
}

// overlaid returns a host's labels, replaced by those that its row has.
func overlaid(is, row ft.Labels) ft.Labels {
	is.Datacenter, is.Pod = cmp.Or(row.Datacenter, is.Datacenter), cmp.Or(row.Pod, is.Pod)
	is.Rack, is.Chassis = cmp.Or(row.Rack, is.Rack), cmp.Or(row.Chassis, is.Chassis)
	for _, key := range row.More.Keys() {
		if more, err := is.More.With(key, row.More.Values(key)...); err == nil { // cannot fail: the row was read with With
			is.More = more
		}
	}
	return is
}
