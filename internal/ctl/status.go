package ctl

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/phrase"
)

func (a *app) statusCommand() *cobra.Command {
	c := a.runs(&cobra.Command{
		Use:   "status",
		Short: "Show which guests are protected, which are not, and why",
		Long: `Shows how many pairs are compliant, the worst that the loss of one fault domain would do
(LOSS), the matrix of pairs by fault domain, and the pairs. Above these it shows what
needs attention (ALARM, HOLD), what dead hosts have taken, and what operators have set
(PAUSED, DRAIN, CORDON). For large clusters, "ftctl matrix" and "ftctl pairs" show the
rest.`,
		Example: `  ftctl status
  ftctl status -o json
  ftctl status --exit-code >/dev/null || page-someone`,
		Args:        noArgs,
		Annotations: map[string]string{offline: "yes"},
	}, func(ctx context.Context, _ []string) error {
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		if err := a.print(s, func(p *page) {
			a.explainDrains(ctx, p, &s)
			p.status(s, a.snapshot)
		}); err != nil {
			return err
		}
		if a.exitCode && (s.Summary.Compliant != s.Summary.Pairs || len(badGroups(s.Groups)) > 0) {
			return answerNo
		}
		return nil
	})
	c.Flags().BoolVar(&a.exitCode, "exit-code", false, "exit with 3 if a pair or group is not compliant")
	return c
}

// status prints the whole status. from is the name of the snapshot file; empty for a cluster.
func (p *page) status(s ft.Status, from string) {
	p.parts(p.header(s, from))
	p.notices(s)
	p.worstLoss(&s)
	p.linef("")
	domains, cells := s.Shown()
	if n := len(domains); n > matrixDomainsMax {
		p.linef("%d fault domains: \"ftctl matrix\" shows the matrix\n", n)
	} else if n > 0 {
		p.lines(p.matrix(domains, cells))
		p.linef("")
	}
	for _, k := range s.Keys {
		if k.Shared > 0 {
			p.parf(4, "%s   %s with both halves on one: see \"ftctl matrix --by %s\"", p.paint(styleBad, strings.ToUpper(k.Key)), phrase.Count(k.Shared, "pair"), k.Key)
			p.linef("")
		}
	}
	p.pairsInShort(byPair(s.Pairs))
	if len(s.Groups) > 0 {
		p.linef("")
		p.groupsInShort(s.Groups)
	}
}

func (p *page) header(s ft.Status, from string) []string {
	c := s.Summary
	level := s.Level.String()
	for _, k := range s.Keys {
		level += "+" + k.Key
	}
	parts := []string{
		"LEVEL " + level,
		fmt.Sprintf("PAIRS %d", c.Pairs),
		p.paint(some(styleGood, c.Compliant), fmt.Sprintf("COMPLIANT %d", c.Compliant)),
		p.paint(some(styleBad, c.NonCompliant), fmt.Sprintf("NON-COMPLIANT %d", c.NonCompliant)),
	}
	if c.Unknown > 0 {
		parts = append(parts, p.paint(styleWarn, fmt.Sprintf("UNKNOWN %d", c.Unknown)))
	}
	if c.Unprotected > 0 {
		parts = append(parts, p.paint(styleWarn, fmt.Sprintf("UNPROTECTED %d", c.Unprotected)))
	}
	exposed := 0
	for i := range s.Pairs {
		exposed += one(s.Pairs[i].Exposed())
	}
	if exposed > 0 {
		parts = append(parts, p.paint(styleWarn, fmt.Sprintf("NOT PROTECTED NOW %d", exposed)))
	}
	parts = append(parts, p.losses(s.Losses)...)
	if s.Controls != nil && s.Controls.Pause != nil {
		parts = append(parts, p.paint(styleWarn, "PAUSED"))
	}
	switch {
	case from == "-":
		parts = append(parts, "SNAPSHOT standard input")
	case from != "":
		parts = append(parts, "SNAPSHOT "+from)
	case s.Leader == nil || *s.Leader == "":
		parts = append(parts, p.paint(styleLoud, "LEADER none"))
	default:
		parts = append(parts, fmt.Sprintf("LEADER %s (term %d)", *s.Leader, s.Term), "VIEW "+age(s.ViewAgeS)+" old")
	}
	return parts
}

// losses prints what dead hosts have taken down.
func (p *page) losses(l ft.Losses) []string {
	var parts []string
	for _, x := range []struct {
		n     int
		style style
		text  string
	}{
		{l.DeadHosts, styleWarn, "DEAD HOSTS"},
		{l.OneHalf, styleWarn, "LOST ONE HALF"},
		{l.Whole, styleLoud, "LOST WHOLE"},
	} {
		if x.n > 0 {
			parts = append(parts, p.paint(x.style, fmt.Sprintf("%s %d", x.text, x.n)))
		}
	}
	return parts
}

// notices prints the lines between the header and the tables: what a person should look at first.
func (p *page) notices(s ft.Status) {
	for _, f := range alarms(s) {
		al := f.one
		words := []string{p.paint(styleLoud, "ALARM"), al.Code}
		for _, w := range []string{string(al.Host), al.Pair} {
			if w != "" {
				words = append(words, w)
			}
		}
		p.parf(4, "%s: %s", strings.Join(words, " "), al.Text+sameOf(f.also))
	}
	p.controls(s.Controls, &s)
	if s.Controls == nil {
		p.drainedInFile(s.Hosts)
	}
	if s.Unsettled != "" {
		p.parf(6, "%s  no plan can be made now: %s", p.paint(styleWarn, "HOLD"), s.Unsettled)
	}
	if a := s.Auto; a != nil && a.Held != "" && a.Held != s.Unsettled && (s.Controls == nil || s.Controls.Pause == nil) {
		p.parf(6, "%s  automatic mode held: %s", p.paint(styleWarn, "HOLD"), a.Held)
	}
	if s.Run != nil {
		p.parf(6, "%s  %s", p.paint(styleHead, "PLAN"), p.runLine(*s.Run))
	}
}

// runLine prints a run in one line.
func (p *page) runLine(r ft.RunSummary) string {
	text := fmt.Sprintf("%s by %s: %d of %s done", r.Plan, r.By, r.Done, phrase.Count(r.Moves, "move"))
	if r.Failed > 0 {
		text += p.paint(styleBad, fmt.Sprintf(", %d not made", r.Failed))
	}
	after := lasted(r)
	switch r.Outcome {
	case ft.RunRunning:
		text += fmt.Sprintf(", %d under way (watch: ftctl plan show --follow)", r.Running)
	case ft.RunDone:
		text += ", ended" + after
	case ft.RunPartly:
		text += ", ended" + after + " (why: ftctl plan show)"
	case ft.RunCancelled:
		text += ", cancelled" + after + " (why: ftctl plan show)"
	}
	return text
}

// lasted says how long a run has taken; empty if it is running, or that is not known.
func lasted(r ft.RunSummary) string {
	if took := phrase.Took(r.Started, r.Ended); took != "" {
		return " after " + took
	}
	return ""
}

// some returns s if n is not 0.
func some(s style, n int) style {
	if n == 0 {
		return ""
	}
	return s
}

// age rounds seconds to a useful precision.
func age(seconds float64) string {
	if seconds < 10 {
		return fmt.Sprintf("%.1fs", max(0, seconds))
	}
	return time.Duration(seconds * float64(time.Second)).Round(time.Second).String()
}
