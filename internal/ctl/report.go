package ctl

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/config"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/monitor/report"
)

const reportLong = `Shows how available each guest was, with its outages, and for how long it ran without protection. It
also shows the backups that were taken and missed, and the last checks of replicas and backups.
Guests without protection or without backups come first.

Availability is the time of running, divided by the time of running, outages and unknown state. Time
for which a guest was stopped on purpose does not count. The cluster keeps its record for 400 days.

-o html prints one self-contained page with a timeline for each guest, which you can mail or print.`

// reportAnswer is `ftctl report -o json`.
type reportAnswer struct {
	Version int `json:"version"`
	published.Report
}

func (a *app) reportCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "report", Short: "Report the guests' availability and backups", Long: reportLong, Args: noArgs,
		Example: "  ftctl report\n  ftctl report --since 7d\n  ftctl report --month 2027-01 -o html >january.html",
	}
	since := c.Flags().String("since", "30d", "begin at this `TIME`, which is an age or a date")
	month := c.Flags().String("month", "", "report this calendar `MONTH`, such as 2027-01, in the local time zone")
	a.addFormat(c, ui.FormatHTML)
	return a.setAction(c, func(ctx context.Context, _ []string) error {
		request, err := reportRequest(c, *since, *month)
		if err != nil {
			return err
		}
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		r, err := cl.GetReport(ctx, request)
		if ft.CauseOf(err) == ft.CauseNoEndpoint {
			return exit.New(exit.Failed, "the cluster cannot make a report yet", "upgrade all agents first")
		}
		if err != nil {
			return err
		}
		if a.Format != ui.FormatHTML {
			return a.Print(reportAnswer{Version: 1, Report: r}, func(p *ui.Page) { p.Report(&r) })
		}
		page, err := report.Page(&r)
		if err != nil {
			return err
		}
		return a.Write(page)
	})
}

// reportRequest returns the request for the flags --since and --month.
func reportRequest(c *cobra.Command, since, month string) (published.ReportRequest, error) {
	if !c.Flags().Changed("month") {
		from, err := config.ParseTime(since, time.Now())
		if err != nil {
			return published.ReportRequest{}, usage(c, "--since %v", err)
		}
		return report.Since(from), nil
	}
	if c.Flags().Changed("since") {
		return published.ReportRequest{}, usage(c, "--since and --month cannot be combined")
	}
	request, err := report.Month(month)
	if err != nil {
		return request, usage(c, "--month %v", err)
	}
	return request, nil
}
