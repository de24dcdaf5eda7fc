package ui

import (
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// problemLinesMax is the maximum number of lines that ProblemLines lists, because monitoring systems truncate long texts.
const problemLinesMax = 20

// ProblemLines returns the lines that follow the verdict of ftctl check. Incidents keep
// each command at the end of a line, and alarms that are alike on many hosts are merged.
func ProblemLines(s *overview.Status, now time.Time) (lines []string) {
	problems, incidents := summary.Problems(s, now), summary.Incidents(s)
	incidentByKey := map[string]summary.Incident{}
	for _, incident := range incidents {
		incidentByKey[incident.Key()] = incident
	}
	alarms := mergedAlarms(overview.Status{Alarms: summary.OtherAlarms(s, incidents)})
	for _, severity := range []ft.Severity{ft.SeverityCritical, ft.SeverityWarning} {
		for _, c := range problems {
			incident, isIncident := incidentByKey[c.Key]
			switch {
			case c.Severity != severity || c.Cause != "":
			case isIncident:
				lines = append(lines, incident.Lines()...)
			case c.Kind != ft.ConditionAlarm:
				lines = append(lines, c.Text)
			}
		}
		for _, alarm := range alarms {
			if alarm.message.Severity() == severity {
				lines = append(lines, "ALARM "+alarm.message.Code+": "+alarm.message.Text+alsoAppliesTo(alarm.otherHosts))
			}
		}
	}
	for _, p := range SortedPairs(s.Pairs) {
		if p.Suspended() {
			lines = append(lines, fmt.Sprintf("%s is not protected now: %v", p.Called(), p.Protection.Suspended))
		}
	}
	return firstLines(lines)
}

// firstLines splits long lines, and replaces those beyond problemLinesMax with their number.
func firstLines(all []string) (lines []string) {
	for _, line := range all {
		lines = append(lines, SplitMessage(line)...)
	}
	if more := len(lines) - problemLinesMax; more > 0 {
		return append(lines[:problemLinesMax], fmt.Sprintf("and %d more", more))
	}
	return lines
}
