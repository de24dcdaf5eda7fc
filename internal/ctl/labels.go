package ctl

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"ftagent/internal/ft"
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
			return &failure{code: exitUsage, text: err.Error()}
		}
		if write != "" {
			return a.writeLabels(args[0], file, write, more)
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
			return &failure{code: exitUsage, text: args[0] + ": " + err.Error()}
		}
		changes := compareLabels(s.Hosts, want)
		err = a.print(labelsFileAnswer{changes, left}, func(p *page) {
			defer p.leftOut(left)
			if len(changes) == 0 {
				p.linef("the labels of all %s are the same as in %s", count(len(s.Hosts), "host"), args[0])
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
	return fmt.Sprintf("left out: %s (%s); --label takes a column as a label", count(len(columns), "column"), strings.Join(columns, ", "))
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

// tableColumns maps the usual column names to the host, and to the fault-domain levels.
var tableColumns = map[string]string{
	"host": "host", "name": "host", "device": "host", "hostname": "host",
	"datacenter": "datacenter", "datacentre": "datacenter", "site": "datacenter", "pod": "pod", "location": "pod", "rack": "rack", "chassis": "chassis",
}

// columnsOf reads a table up to the line with the column names: people write titles above it. It returns what each column
// is, and the names of those that are nothing or that are there twice.
func columnsOf(r *csv.Reader, keys []string) (what, left []string, err error) {
	var first []string
	for {
		names, err := r.Read()
		if errors.Is(err, io.EOF) {
			return nil, nil, fmt.Errorf("there is no column host, name or device; the first line has %q", first)
		}
		if err != nil {
			return nil, nil, err
		}
		if first == nil {
			first = names
		}
		what, left = make([]string, len(names)), nil
		for i, name := range names {
			name = strings.TrimSpace(name)
			is, label := tableColumns[strings.ToLower(name)], strings.Join(strings.Fields(name), "-")
			if k := slices.IndexFunc(keys, func(key string) bool { return strings.EqualFold(key, label) }); k >= 0 {
				is = keys[k]
			}
			if is != "" && !slices.Contains(what, is) {
				what[i] = is
			} else if name != "" {
				left = append(left, name)
			}
		}
		if slices.Contains(what, "host") {
			return what, left, nil
		}
	}
}

// readLabels reads the rows of hosts from a table as spreadsheets save it, with commas, semicolons or tabs. Rows of
// other machines are ignored. left are the columns that are neither levels nor keys.
func readLabels(file []byte, keys []string, hosts []ft.HostID) (out map[ft.HostID]ft.Labels, left []string, err error) {
	file, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), file) // Excel's "Unicode text" is UTF-16
	if err == nil {
		file, err = text.PlainText(file)
	}
	if err != nil {
		return nil, nil, err
	}
	file = bytes.ReplaceAll(bytes.ReplaceAll(file, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
	if bytes.HasPrefix(file, []byte("sep=")) { // Excel's declaration of the separator
		_, file, _ = bytes.Cut(file, []byte("\n"))
	}
	r := csv.NewReader(bytes.NewReader(file))
	r.Comma = slices.MaxFunc([]rune{',', ';', '\t'}, func(a, b rune) int {
		return cmp.Compare(bytes.Count(file, []byte(string(a))), bytes.Count(file, []byte(string(b))))
	})
	r.FieldsPerRecord, r.TrimLeadingSpace = -1, r.Comma != '\t' // an empty cell before a tab is a cell
	what, left, err := columnsOf(r, keys)
	if err != nil {
		return nil, nil, err
	}
	out = map[ft.HostID]ft.Labels{}
	for {
		row, err := r.Read()
		if errors.Is(err, io.EOF) {
			return out, left, nil
		}
		if err != nil {
			return nil, nil, err
		}
		line, _ := r.FieldPos(0)
		i := slices.IndexFunc(hosts, func(host ft.HostID) bool { return isOf(what, row, host) })
		if i < 0 {
			continue
		}
		if _, twice := out[hosts[i]]; twice {
			return nil, nil, fmt.Errorf("line %d: %s is there twice", line, hosts[i])
		}
		if out[hosts[i]], err = labelsOf(what, row); err != nil {
			return nil, nil, fmt.Errorf("line %d: %w", line, err)
		}
	}
}

// isOf reports whether a row is for a host, by its full or its short name: inventories often have the short one.
func isOf(what, row []string, host ft.HostID) bool {
	i := slices.Index(what, "host")
	if i >= len(row) {
		return false
	}
	name := strings.TrimSpace(row[i])
	short, _, _ := strings.Cut(string(host), ".")
	return strings.EqualFold(name, string(host)) || strings.EqualFold(name, short)
}

func labelsOf(what, row []string) (l ft.Labels, err error) {
	for i, cell := range row {
		if i >= len(what) || what[i] == "" || what[i] == "host" || strings.TrimSpace(cell) == "" {
			continue
		}
		values := []string{cell}
		if _, err := ft.ParseLevel(what[i]); err != nil { // labels that are not levels may have several values
			values = strings.FieldsFunc(cell, func(r rune) bool { return r == ';' || r == '+' })
		}
		for i, v := range values {
			values[i] = strings.Join(strings.Fields(v), "-")
		}
		if l, err = l.With(what[i], values...); err != nil {
			return l, fmt.Errorf("%s: %w", what[i], err)
		}
	}
	return l, nil
}

// writeLabels writes a host's labels into the configuration of this machine.
func (a *app) writeLabels(name string, file []byte, host string, more []string) error {
	d := newClusterDir(a.o.ConfigFile)
	c, err := d.read()
	if err != nil {
		return err
	}
	if string(c.Host.Name) != host {
		return &failure{code: exitUsage, text: fmt.Sprintf("this machine is %s, not %s: nothing was written", c.Host.Name, host)}
	}
	all, left, err := readLabels(file, slices.Concat(more, c.Policy.Keys, c.Host.Labels.More.Keys()), []ft.HostID{ft.HostID(host)})
	if err != nil {
		return &failure{code: exitUsage, text: name + ": " + err.Error()}
	}
	is, there := all[ft.HostID(host)]
	if !there {
		return &failure{code: exitUsage, text: fmt.Sprintf("%s has no host %s: nothing was written", name, host)}
	}
	doc, err := d.edited(labelEdits(is)...)
	if err != nil {
		return err
	}
	if err := d.write(d.config, doc, true); err != nil {
		return err
	}
	if len(left) > 0 {
		if err := tellf(a.people(), "%s\n", leftOutText(left)); err != nil {
			return err
		}
	}
	return tellf(a.people(), "%s: %s; systemctl reload ftagent takes it\n", host, labels(is))
}
