package setup

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// This file imports the labels of hosts, such as their racks, from an inventory: a table with one row per machine, as a
// spreadsheet or an asset database exports it. The parser is tolerant about separators, column names and DNS
// domains, because people maintain such tables.

// tableColumns maps common column names in an inventory to "host" or to a fault-domain level.
var tableColumns = map[string]string{
	"host": "host", "name": "host", "device": "host", "hostname": "host",
	"datacenter": "datacenter", "datacentre": "datacenter", "site": "datacenter", "pod": "pod", "location": "pod", "rack": "rack", "chassis": "chassis",
}

// readHeader reads a table up to and including its header, which is the first line with a host column. Earlier lines are
// skipped, because people write titles there. keys are label keys to accept in addition to tableColumns.
//
// columns has one entry per column: "host", a label key, or an empty string for a column that is ignored. ignored has the names
// of the unknown and duplicate columns.
func readHeader(r *csv.Reader, keys []string) (columns, ignored []string, err error) {
	var first []string
	for {
		names, err := r.Read()
		if errors.Is(err, io.EOF) {
			return nil, nil, fmt.Errorf("there is no column named host, name or device; the first line has %q", first)
		}
		if err != nil {
			return nil, nil, err
		}
		if first == nil {
			first = names
		}
		columns = make([]string, len(names))
		ignored = nil
		for i, name := range names {
			name = strings.TrimSpace(name)
			meaning := tableColumns[strings.ToLower(name)]
			label := strings.Join(strings.Fields(name), "-")
			if k := slices.IndexFunc(keys, func(key string) bool { return strings.EqualFold(key, label) }); k >= 0 {
				meaning = keys[k]
			}
			if meaning != "" && !slices.Contains(columns, meaning) {
				columns[i] = meaning
			} else if name != "" {
				ignored = append(ignored, name)
			}
		}
		if slices.Contains(columns, "host") {
			return columns, ignored, nil
		}
	}
}

// ReadLabels reads the labels of hosts from a table that a spreadsheet has saved, separated by commas, semicolons or tabs. Rows
// for other machines are skipped. ignored has the names of the columns that are neither fault-domain levels nor in keys.
func ReadLabels(file []byte, keys []string, hosts []ft.HostID) (out map[ft.HostID]ft.Labels, ignored []string, err error) {
	file = bytes.ReplaceAll(bytes.ReplaceAll(file, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
	for i, line := range bytes.Split(file, []byte("\n")) {
		if !utf8.Valid(line) { // Excel's plain "CSV" format is in the code page of the machine that saved it.
			return nil, nil, fmt.Errorf("line %d is not UTF-8; save the file as \"CSV UTF-8\"", i+1)
		}
	}
	if bytes.HasPrefix(file, []byte("sep=")) { // Skip the line in which Excel declares the separator.
		_, file, _ = bytes.Cut(file, []byte("\n"))
	}
	r := csv.NewReader(bytes.NewReader(file))
	// The separator is whichever candidate occurs most often.
	r.Comma = slices.MaxFunc([]rune{',', ';', '\t'}, func(a, b rune) int {
		return cmp.Compare(bytes.Count(file, []byte(string(a))), bytes.Count(file, []byte(string(b))))
	})
	r.FieldsPerRecord = -1
	r.TrimLeadingSpace = r.Comma != '\t' // Trimming tabs would drop empty cells.
	columns, ignored, err := readHeader(r, keys)
	if err != nil {
		return nil, nil, err
	}
	out, err = readRows(r, columns, hosts)
	return out, ignored, err
}

// readRows reads the rows after the header, and returns the labels of each host. A row with a host's exact name takes precedence
// over a row whose name differs only in having or omitting the DNS domain.
func readRows(r *csv.Reader, columns []string, hosts []ft.HostID) (map[ft.HostID]ft.Labels, error) {
	byShortName := map[string][]ft.HostID{}
	for _, h := range hosts {
		byShortName[shortName(string(h))] = append(byShortName[shortName(string(h))], h)
	}
	type row struct {
		line  int
		cells []string
	}
	exact := map[ft.HostID][]row{}
	alike := map[ft.HostID][]row{}
	column := slices.Index(columns, "host")
	for {
		cells, err := r.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		if column >= len(cells) {
			continue
		}
		line, _ := r.FieldPos(0)
		switch h, isExact, err := hostOf(cells[column], byShortName); {
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", line, err)
		case isExact:
			exact[h] = append(exact[h], row{line, cells})
		case h != "":
			alike[h] = append(alike[h], row{line, cells})
		}
	}
	// Exact matches replace the approximate ones.
	maps.Copy(alike, exact)
	out := map[ft.HostID]ft.Labels{}
	for _, h := range slices.Sorted(maps.Keys(alike)) {
		rows := alike[h]
		if len(rows) > 1 {
			return nil, fmt.Errorf("line %d: %s is listed twice", rows[1].line, h)
		}
		var err error
		if out[h], err = labelsOf(columns, rows[0].cells); err != nil {
			return nil, fmt.Errorf("line %d: %w", rows[0].line, err)
		}
	}
	return out, nil
}

// hostOf returns the host that a cell names, or an empty ID if it names none. isExact reports whether the whole name matches,
// ignoring case. Otherwise only one of the two names has a DNS domain.
func hostOf(cell string, byShortName map[string][]ft.HostID) (host ft.HostID, isExact bool, err error) {
	name := strings.TrimSuffix(strings.TrimSpace(cell), ".")
	var alike []ft.HostID
	for _, h := range byShortName[shortName(name)] {
		if strings.EqualFold(name, string(h)) {
			return h, true, nil
		}
		if strings.Contains(name, ".") != strings.Contains(string(h), ".") {
			alike = append(alike, h)
		}
	}
	switch len(alike) {
	case 0:
		return "", false, nil
	case 1:
		return alike[0], false, nil
	}
	return "", false, fmt.Errorf("%q could match any of %s: use the full name", name, text.List(alike))
}

func shortName(host string) string {
	short, _, _ := strings.Cut(strings.ToLower(host), ".")
	return short
}

// labelsOf converts the cells of one row to labels.
func labelsOf(columns, row []string) (l ft.Labels, err error) {
	for i, cell := range row {
		isLabelColumn := i < len(columns) && columns[i] != "" && columns[i] != "host"
		if !isLabelColumn || strings.TrimSpace(cell) == "" {
			continue
		}
		values := []string{cell}
		if _, err := ft.ParseLevel(columns[i]); err != nil { // A label that is not a fault-domain level may have several values.
			values = strings.FieldsFunc(cell, func(r rune) bool { return r == ';' || r == '+' })
		}
		for i, v := range values {
			values[i] = labelValue(v)
		}
		if l, err = l.With(columns[i], values...); err != nil {
			return l, fmt.Errorf("%s: %w", columns[i], err)
		}
	}
	return l, nil
}

// WriteLabels reads a host's labels from an inventory table, and writes them to this machine's configuration. host must be this
// machine. file is the table's content, and name is its file name, for messages. extraColumns lists additional columns to
// import. It returns the labels, and the names of the ignored columns.
func (m *Machine) WriteLabels(name string, file []byte, host string, extraColumns []string) (labels ft.Labels, ignored []string, err error) {
	d := m.dir()
	c, err := d.readConfig()
	if err != nil {
		return labels, nil, err
	}
	if string(c.Host.Name) != host {
		return labels, nil, exit.New(exit.Usage, fmt.Sprintf("this machine is %s, not %s: nothing was written", c.Host.Name, host), "")
	}
	all, ignored, err := ReadLabels(file, slices.Concat(extraColumns, withClusterSettings(c).Policy.Keys, c.Host.Labels.More.Keys()), []ft.HostID{ft.HostID(host)})
	if err != nil {
		return labels, nil, exit.New(exit.Usage, name+": "+err.Error(), "")
	}
	labels, found := all[ft.HostID(host)]
	if !found {
		return labels, nil, exit.New(exit.Usage, fmt.Sprintf("%s has no host %s: nothing was written", name, host), "")
	}
	doc, err := d.editedConfig(labelEdits(labels)...)
	if err != nil || m.DryRun {
		return labels, ignored, err
	}
	return labels, ignored, writeFile(agentFile(d.config, doc))
}
