package report

import (
	"fmt"
	"time"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
)

const (
	day = 24 * time.Hour
	// defaultLength is the time that a report covers if its request has no beginning.
	defaultLength = 30 * day
	// MonthLayout is the format in which users name a month.
	MonthLayout = "2006-01"
)

// Since returns the request for a report from a time until now.
func Since(from time.Time) published.ReportRequest {
	return published.ReportRequest{From: from.Format(time.RFC3339)}
}

// Month returns the request for a report of a calendar month in the local time zone, such as 2027-01.
func Month(name string) (published.ReportRequest, error) {
	first, err := time.ParseInLocation(MonthLayout, name, time.Local)
	if err != nil {
		return published.ReportRequest{}, fmt.Errorf("%q is not a month; use a value like 2027-01", name)
	}
	return published.ReportRequest{From: first.Format(time.RFC3339), To: first.AddDate(0, 1, 0).Format(time.RFC3339)}, nil
}

// rangeOf returns the time that a request covers. It ends no later than now.
func rangeOf(r published.ReportRequest, now time.Time) (from, to time.Time, err error) {
	if to, err = parseTime("to", r.To, now); err != nil {
		return from, to, err
	}
	if from, err = parseTime("from", r.From, to.Add(-defaultLength)); err != nil {
		return from, to, err
	}
	if from.After(now) {
		return from, to, inputFault("the report would begin at %s, which is in the future", from.Format(time.RFC3339))
	}
	if from.After(to) {
		return from, to, inputFault("the report would end before it begins")
	}
	if to.After(now) {
		to = now
	}
	return from, to, nil
}

// parseTime parses a query parameter. If it is empty, the result is fallback.
func parseTime(parameter, value string, fallback time.Time) (time.Time, error) {
	if value == "" {
		return fallback, nil
	}
	t, err := time.Parse(time.RFC3339, value)
	if err != nil {
		return t, inputFault("%s=%q is not a time; use a value like 2027-01-01T00:00:00Z, and write + as %%2B", parameter, value)
	}
	return t.Truncate(time.Second).UTC(), nil
}

func inputFault(format string, args ...any) error {
	return &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf(format, args...)}
}
