package ctl

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
	"ftagent/internal/workflow"
)

// migration is a running move, for `ftctl migrations`.
type migration struct {
	Move     int         `json:"move"`     // the move's id in the plan
	Pair     string      `json:"pair"`     // the pair whose secondary moves
	Domain   string      `json:"domain"`   // the name of the moving guest in libvirt
	From     ft.HostID   `json:"from"`     // the source host
	To       ft.HostID   `json:"to"`       // the destination host
	Attempt  int         `json:"attempt"`  // counts from 1; a move is retried if its failure may be temporary
	State    string      `json:"state"`    // the progress in a few words, for people
	Percent  *int        `json:"percent"`  // how much of the data has been sent; null while nothing is being sent
	Progress ft.Progress `json:"progress"` // the progress in bytes, with the transfer rate
	Started  time.Time   `json:"started"`  // when this attempt began, by the leader's clock
}

type migrationsAnswer struct {
	Version int `json:"version"`
	// The running plan, or the last one that ran; null: no plan has run yet.
	Run        *ft.RunSummary `json:"run"`
	Held       string         `json:"held,omitempty"` // why no further move starts at present; left out: moves can start
	Migrations []migration    `json:"migrations"`     // the running moves
}

func (a *app) migrationsCommand() *cobra.Command {
	var follow bool
	c := &cobra.Command{
		Use:   "migrations",
		Short: "Show running migrations",
		Long: `Shows the progress, speed and remaining data of each running move. TRY counts the
attempts. --follow continues until the plan has ended; with -o json it prints a line for
each change.`,
		Example: "  ftctl migrations\n  ftctl migrations -f\n  ftctl migrations -o json | jq '.migrations[].progress.remaining_bytes'",
		Args:    noArgs,
	}
	c.Flags().BoolVarP(&follow, "follow", "f", false, "continue until the plan has ended")
	return a.online(c, func(ctx context.Context, cl Cluster, _ []string) error {
		v, err := cl.Run(ctx, workflow.CurrentRun)
		if ft.HasCode(err, ft.FaultInput) {
			return a.Result(migrationsAnswer{Version: 1, Migrations: []migration{}}, "no plan has been carried out yet")
		}
		if err != nil {
			return err
		}
		switch {
		case follow && v.Run.Outcome == ft.RunRunning && a.Format.text():
			return a.runner(cl).Watch(ctx, v.Run.Plan.ID)
		case follow && v.Run.Outcome == ft.RunRunning:
			_, err := a.runner(cl).Follow(ctx, v.Run.Plan.ID, &migrationLines{to: a.Stdout})
			return err
		}
		return a.print(migrationsOf(v), func(p *page) {
			a.showPause(ctx, cl, p)
			p.migrations(v)
		})
	})
}

func migrationsOf(v wire.RunView) migrationsAnswer {
	sum := v.Run.Summary()
	out := migrationsAnswer{Version: 1, Run: &sum, Migrations: []migration{}}
	if v.Run.Outcome == ft.RunRunning {
		out.Held = v.Held
	}
	for i, s := range steps(v) {
		if s.phase != ft.MoveIntent {
			continue
		}
		r, m := v.Run.Moves[i], s.move
		one := migration{Move: m.ID, Pair: m.Pair, Domain: m.Domain, From: m.From, To: m.To, Attempt: r.Attempt, State: state(s), Progress: s.live, Started: r.Started}
		if s.percent >= 0 {
			one.Percent = &s.percent
		}
		out.Migrations = append(out.Migrations, one)
	}
	return out
}

func (p *page) migrations(v wire.RunView) {
	p.linef("%s  %s", p.paint(styleHead, "PLAN"), p.runLine(v.Run.Summary()))
	all := migrationsOf(v).Migrations
	if len(all) == 0 {
		p.linef("no migration is under way")
		return
	}
	p.linef("")
	g := p.grid("MOVE", "PAIR", "GUEST", "FROM → TO", "TRY", "SENT", "REMAINING", "RATE", "FOR", "STATE")
	g.rights("MOVE", "TRY", "SENT", "REMAINING", "RATE", "FOR")
	g.spares("GUEST", "TRY")
	for _, m := range all {
		sent, left, rate := "-", "-", "-"
		if m.Progress.TotalBytes > 0 {
			sent, left = fmt.Sprintf("%d %%", int(100*m.Progress.Fraction())), bytesOf(m.Progress.RemainingBytes)
		}
		if m.Progress.BytesPerSecond > 0 {
			rate = bytesOf(m.Progress.BytesPerSecond) + "/s"
		}
		g.row(strconv.Itoa(m.Move), m.Pair, m.Domain, way(string(m.From), string(m.To), ft.Move{From: m.From, To: m.To}), tries(m.Attempt), sent, left, rate,
			m.Progress.Elapsed.Round(time.Second).String(), m.State)
	}
	g.end()
}

// bytesOf formats an amount of data for people: "512 MiB", "1.5 GiB".
func bytesOf(n uint64) string { return ft.MiB(n >> 20).String() }

// migrationLines is the display for -f -o json: one object per line.
type migrationLines struct{ to io.Writer }

func (l *migrationLines) Show(v wire.RunView) error {
	return json.NewEncoder(l.to).Encode(migrationsOf(v))
}

func (l *migrationLines) Close() error { return nil }
