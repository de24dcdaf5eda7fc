package ctl

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/setup"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

const labelsLong = `Compares the labels of all hosts with a CSV file, such as an export from NetBox, and shows the
differences.

The first line of the file names the columns. The command reads the host's name (host, name or
device), datacenter or site, pod or location, rack, chassis, and any other label that is in
policy.separation or that a host already has, such as power. Use --label to read further columns.
The output lists the columns that were ignored.

Separate two values of one label with ';' or '+'. Spaces in values become '-', and accents are
dropped, so München becomes Munchen. A host may be listed under its full or its short name. Empty
cells change nothing, and machines that are not in the cluster are ignored. The file must be in
UTF-8, which Excel calls "CSV UTF-8", and can be up to 32 MiB in size.

--write writes this host's labels to its ftagent.toml. Run the command on each host, followed by
"systemctl reload ftagent".`

func (a *app) labelsCommand() *cobra.Command {
	hostToWrite := ""
	var extraLabels []string
	c := &cobra.Command{
		Use:   "labels FILE",
		Short: "Compare the hosts' labels with your inventory",
		Long:  labelsLong,
		Example: `  ftctl labels racks.csv
  ftctl labels --label power --label aisle racks.csv
  ftctl labels --write host-b racks.csv && systemctl reload ftagent`,
		Args:        oneArg("FILE"),
		Annotations: map[string]string{supportsDump: "yes"},
	}
	c.Flags().StringVar(&hostToWrite, "write", "", "write the labels of this `HOST`, which must be this machine, to its configuration")
	c.Flags().StringArrayVar(&extraLabels, "label", nil, "also read the column of this `LABEL`; may be repeated")
	a.configFlag(c)
	c.Flags().BoolVar(&a.useExitCode, "exit-code", false, "exit with 3 if a label differs")
	return a.setAction(a.changeFlags(c), func(ctx context.Context, args []string) error {
		var file []byte
		switch err := runAbandonable(ctx, interruptGrace, func() (err error) { file, err = text.ReadFile(args[0]); return err }); {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			return exit.New(exit.Usage, err.Error(), "")
		}
		if hostToWrite != "" {
			labels, ignored, err := a.machine().WriteLabels(args[0], file, hostToWrite, extraLabels)
			if err != nil {
				return err
			}
			a.Show(func(p *ui.Page) {
				p.LeftOut(ignored)
				if a.isDryRun {
					p.Linef("%s would get %s\n"+ui.DryRun, hostToWrite, ui.Labels(labels))
				} else {
					p.Linef("%s: %s; run systemctl reload ftagent to apply it", hostToWrite, ui.Labels(labels))
				}
			})
			return nil
		}
		s, err := a.currentSnapshot(ctx)
		if err != nil {
			return err
		}
		hosts := make([]ft.HostID, len(s.Hosts))
		keys := slices.Concat(extraLabels, s.Policy.Keys)
		for i := range s.Hosts {
			hosts[i] = s.Hosts[i].Name
			keys = append(keys, s.Hosts[i].Labels.More.Keys()...)
		}
		want, ignored, err := setup.ReadLabels(file, keys, hosts)
		if err != nil {
			return exit.New(exit.Usage, args[0]+": "+err.Error(), "")
		}
		changes := compareLabels(s.Hosts, want)
		return a.printAnswer(labelsFileAnswer{changes, ignored}, len(changes) > 0, func(p *ui.Page) { p.LabelChanges(args[0], len(s.Hosts), changes, ignored) })
	})
}

// labelsFileAnswer is `ftctl labels -o json`.
type labelsFileAnswer struct {
	Hosts []ui.LabelChange `json:"hosts"` // the hosts whose labels differ from those in the file
	// The columns that were not compared. Use `--label` to include them.
	LeftOut []string `json:"left_out,omitempty"`
}

// compareLabels returns the hosts that are missing from the table, or whose labels the table would change, sorted by name.
func compareLabels(hosts []ft.Host, table map[ft.HostID]ft.Labels) []ui.LabelChange {
	out := []ui.LabelChange{}
	for i := range hosts {
		h := &hosts[i]
		row, inFile := table[h.Name]
		wanted := overlayLabels(h.Labels, row)
		if inFile && wanted == h.Labels {
			continue
		}
		x := ui.LabelChange{Host: h.Name, InFile: inFile, Then: ui.Labels(wanted)}
		if h.Labels != (ft.Labels{}) {
			x.Now = ui.Labels(h.Labels)
		}
		out = append(out, x)
	}
	slices.SortFunc(out, func(a, b ui.LabelChange) int { return text.CompareNatural(a.Host, b.Host) })
	return out
}

// overlayLabels returns a host's labels, with each label that row sets replaced by the value in row.
func overlayLabels(labels, row ft.Labels) ft.Labels {
	labels.Datacenter = cmp.Or(row.Datacenter, labels.Datacenter)
	labels.Pod = cmp.Or(row.Pod, labels.Pod)
	labels.Rack = cmp.Or(row.Rack, labels.Rack)
	labels.Chassis = cmp.Or(row.Chassis, labels.Chassis)
	for _, key := range row.More.Keys() {
		// With cannot fail here, because it has already accepted these values when the row was read.
		if more, err := labels.More.With(key, row.More.Values(key)...); err == nil {
			labels.More = more
		}
	}
	return labels
}
