package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/phrase"
	"ftagent/internal/text"
)

const (
	matrixDomainsMax = 16  // with more domains, status and plans omit the matrix: the matrix command prints it
	matrixWidthMax   = 100 // of two matrices side by side, in columns
)

// matrixAnswer is `ftctl matrix -o json`.
type matrixAnswer struct {
	Version int         `json:"version"`
	Level   ft.Level    `json:"level"`         // level of the fault domains, unless `key` is present
	Key     string      `json:"key,omitempty"` // the label that defines the fault domains, if it is not a level
	Domains []ft.Domain `json:"domains"`       // the fault domains, in the order of the rows and columns
	// Number of pairs by fault domain: one row for each domain of the primary, one column for each
	// domain of the secondary.
	Cells [][]int `json:"cells"`
}

func (a *app) matrixCommand() *cobra.Command {
	by := ""
	c := &cobra.Command{
		Use:   "matrix",
		Short: "Count the pairs by fault domain",
		Long: `Each row is the fault domain of a primary, each column that of a secondary; the cells
count the pairs. Pairs on the diagonal, marked '!', have both halves in one fault
domain. In a narrow terminal only the worst fault domains are shown; -o wide shows all.
--by uses another label of policy.separation, such as power.`,
		Example:     "  ftctl matrix\n  ftctl matrix --by power\n  ftctl matrix --snapshot now.json -o json",
		Args:        noArgs,
		Annotations: map[string]string{offline: "yes"},
	}
	c.Flags().StringVar(&by, "by", "", "use this `LABEL` (default: the level of policy.separation)")
	return a.runs(c, func(ctx context.Context, _ []string) error {
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		v := matrixAnswer{Version: s.Version, Level: s.Level, Domains: s.Matrix.Domains, Cells: s.Matrix.Cells}
		if by != "" && by != s.Level.String() {
			all := []string{s.Level.String()}
			for _, k := range s.Keys {
				if all = append(all, k.Key); k.Key == by {
					v.Key, v.Domains, v.Cells = k.Key, k.Matrix.Domains, k.Matrix.Cells
				}
			}
			if v.Key == "" {
				return usage(c, "--by: %q: policy.separation has %s", by, strings.Join(all, ", "))
			}
		}
		return a.print(v, func(p *page) {
			domains, cells := v.Domains, v.Cells
			if v.Key == "" {
				domains, cells = s.Shown()
			}
			if len(domains) == 0 {
				p.linef("no fault domains: no host has a label of level %v or wider", v.Level)
				return
			}
			p.lines(p.matrix(domains, cells))
		})
	})
}

func (p *page) lines(all []string) {
	for _, l := range all {
		p.linef("%s", l)
	}
}

// matrix draws an FDMatrix: '!' marks the diagonal, '·' is 0.
func (p *page) matrix(domains []ft.Domain, cells [][]int) []string {
	return p.draw(p.choose(domains, cells), cells)
}

// axes are the fault domains for which a matrix is drawn, in their natural order.
type axes struct {
	domains []ft.Domain // of the whole matrix
	shown   []int       // indexes of the domains that are drawn
	narrow  bool        // the parts of a domain's path are stacked in the header
}

// others is the label for all domains that are not shown.
const others = "rest"

// choose selects all fault domains if they fit the page. Otherwise it prefers those with the most pairs on the
// diagonal, then those with the most pairs.
func (p *page) choose(domains []ft.Domain, matrices ...[][]int) axes {
	a := axes{domains: domains, shown: make([]int, len(domains))}
	for i := range a.shown {
		a.shown[i] = i
	}
	byDomain := func(i, j int) int { return text.CompareNatural(domains[i], domains[j]) }
	slices.SortFunc(a.shown, byDomain)
	fits := func() bool {
		return p.columns == 0 || p.wide || slices.IndexFunc(matrices, func(m [][]int) bool { return a.width(m) > p.columns }) < 0
	}
	if fits() {
		return a
	}
	if a.narrow = true; fits() {
		return a
	}
	bad, all := make([]int, len(domains)), make([]int, len(domains))
	for _, m := range matrices {
		for i, row := range m {
			bad[i] += row[i]
			for j, n := range row {
				all[i] += n
				all[j] += n
			}
		}
	}
	most := slices.Clone(a.shown)
	slices.SortStableFunc(most, func(i, j int) int { return cmp.Or(cmp.Compare(bad[j], bad[i]), cmp.Compare(all[j], all[i])) })
	for n := len(most) - 1; n > 0; n-- {
		if a.shown = most[:n]; fits() {
			break
		}
	}
	slices.SortFunc(a.shown, byDomain)
	return a
}

// of returns the part of the matrix that is shown, with the sums of all others as the last row and column. bad marks
// the domains that have pairs on the diagonal.
func (a axes) of(m [][]int) (names []string, cells [][]int, bad []bool) {
	at := make([]int, len(a.domains)) // the row and column of each domain
	for i := range at {
		at[i] = len(a.shown)
	}
	for n, i := range a.shown {
		at[i] = n
		names = append(names, string(a.domains[i]))
	}
	if len(a.shown) < len(a.domains) {
		names = append(names, others)
	}
	cells, bad = make([][]int, len(names)), make([]bool, len(names))
	for i := range cells {
		cells[i] = make([]int, len(names))
	}
	for i, row := range m {
		for j, n := range row {
			cells[at[i]][at[j]] += n
		}
		bad[at[i]] = bad[at[i]] || row[i] > 0
	}
	return names, cells, bad
}

const corner = "PRIMARY IN"

// sizes returns the width of the header column, and that of the others: all domains have the same.
func (a axes) sizes(names []string, cells [][]int) (head int, columns []int) {
	head, columns = width(corner), make([]int, len(names))
	for j, name := range names {
		head, columns[j] = max(head, width(name)), 3
		for _, part := range a.title(name) {
			columns[j] = max(columns[j], width(part))
		}
		for i := range names {
			columns[j] = max(columns[j], len(fmt.Sprint(cells[i][j]))+1)
		}
	}
	widest := slices.Max(columns[:len(a.shown)])
	for j := range a.shown {
		columns[j] = widest
	}
	return head + 4, columns
}

// title returns the lines of a column's header.
func (a axes) title(name string) []string {
	if a.narrow {
		return strings.Split(name, "/")
	}
	return []string{name}
}

// width returns how many columns of text a matrix takes.
func (a axes) width(m [][]int) int {
	names, cells, _ := a.of(m)
	total, columns := a.sizes(names, cells)
	for _, n := range columns {
		total += n + 2
	}
	return total - 2
}

// draw draws the selected part of a matrix.
func (p *page) draw(a axes, m [][]int) []string {
	names, cells, bad := a.of(m)
	head, columns := a.sizes(names, cells)
	lines := []string{strings.Repeat(" ", head) + "SECONDARY IN"}
	rows := 1
	for _, name := range names {
		rows = max(rows, len(a.title(name)))
	}
	var b strings.Builder
	for r := range rows {
		b.Reset()
		fmt.Fprintf(&b, "%-*s", head, map[bool]string{true: corner}[r == rows-1])
		for i, name := range names {
			part := ""
			if title := a.title(name); r >= rows-len(title) {
				part = title[r-rows+len(title)]
			}
			b.WriteString(strings.Repeat(" ", columns[i]-width(part)) + part + gap(i, len(names)))
		}
		lines = append(lines, strings.TrimRight(b.String(), " "))
	}
	for i, name := range names {
		b.Reset()
		b.WriteString(name + strings.Repeat(" ", head-width(name)))
		for j := range names {
			n := cells[i][j]
			text, st := fmt.Sprint(n)+" ", style("")
			switch {
			case n == 0:
				text = "· "
			case i == j && bad[i]:
				text, st = fmt.Sprint(n)+"!", styleBad
			}
			b.WriteString(strings.Repeat(" ", columns[j]-width(text)) + p.paint(st, text) + gap(j, len(names)))
		}
		lines = append(lines, strings.TrimRight(b.String(), " "))
	}
	if n := len(a.domains) - len(a.shown); n > 0 {
		lines = append(lines, fmt.Sprintf("others: %s with fewer violations or fewer pairs; -o wide shows all", phrase.Count(n, "domain")))
	}
	return lines
}

// gap returns the space after the i-th of n columns.
func gap(i, n int) string {
	if i == n-1 {
		return ""
	}
	return "  "
}

// twoMatrices draws an empty line, and then before and after side by side if they fit, else one below the other.
func (p *page) twoMatrices(m ft.PlanMatrix) {
	if len(m.Domains) == 0 {
		return
	}
	p.linef("")
	if n := len(m.Domains); n > matrixDomainsMax {
		p.linef("%d fault domains: the matrix before and after is in -o json", n)
		return
	}
	a := p.choose(m.Domains, m.Before, m.After)
	before, after := p.draw(a, m.Before), p.draw(a, m.After)
	left := 0
	for _, l := range before {
		left = max(left, width(l))
	}
	const titleBefore, titleAfter, between = "BEFORE", "AFTER", 6
	if 2*left+between > min(matrixWidthMax, cmp.Or(p.columns, matrixWidthMax)) {
		p.linef("%s", p.paint(styleHead, titleBefore))
		p.lines(before)
		p.linef("\n%s", p.paint(styleHead, titleAfter))
		p.lines(after)
		return
	}
	pad := func(s string) string { return s + strings.Repeat(" ", left-width(s)+between) }
	p.linef("%s%s", pad(p.paint(styleHead, titleBefore)), p.paint(styleHead, titleAfter))
	for i := range before {
		p.linef("%s%s", pad(before[i]), after[i])
	}
}
