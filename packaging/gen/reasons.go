package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

const reasonsFile = "reasons.md"

var alarmsDocHead = markdown(`# Alarms and reasons

<!-- Generated from the code by: go run ./packaging/gen -docs docs. A test fails if this file is out of date. -->

This page lists the codes of all [alarms](#alarms), and of all [reasons](#reasons) that the leader gives. A guest is a virtual machine (VM).
To look up a problem by its symptom, see [Troubleshooting](troubleshooting.md).

## Alarms

An alarm is a problem that needs an operator. Its code follows the word ´ALARM´ in the output.
`)

var reasonsDocHead = markdown(`
## Reasons

A reason says why a guest is down, degraded or waiting, why a request is refused, or what an alarm or an event is about. The JSON of a guest and of an error has the codes of
its reasons in [´reason_codes´](api.md#reason-codes). Alarms and events have only the text.

A word such as HOST or WHY stands for a value, which may be another reason. Many texts include their own remedy.

| Severity | Meaning |
| --- | --- |
| critical, warning | The reason usually comes with a problem of [that severity](operations.md#severity-levels). |
| refusal | The reason says why a request or a step is refused. |
| note | The reason explains a wait or an event, or gives advice. |

### All reasons

| Code | Severity | Text | Remedy |
| --- | --- | --- | --- |
`)

// alarmHeadings has the heading of each topic of alarms, with its introduction.
var alarmHeadings = []string{
	ft.GuestAlarms:   "Guest and replica alarms",
	ft.StorageAlarms: "Storage alarms",
	ft.BackupAlarms:  "Backup and disaster recovery alarms\n\nThese alarms concern [the archive](archive.md), which is ftagent's backup server.",
	ft.ClusterAlarms: "Host and cluster alarms",
}

// reasonsDoc returns the tables of all alarms and all reasons.
func reasonsDoc() string {
	var b strings.Builder
	b.WriteString(alarmsDocHead)
	for topic, heading := range alarmHeadings {
		fmt.Fprintf(&b, "\n### %s\n\n| Code | Severity | Meaning | What to do |\n| --- | --- | --- | --- |\n", heading)
		for _, kind := range ft.AlarmTopic(topic).Kinds() {
			fmt.Fprintf(&b, "| `%s` | %v | %s | %s |\n", kind.Code, kind.Severity, cell(kind.Meaning), cell(kind.Remedy))
		}
	}
	b.WriteString(reasonsDocHead)
	kinds := reasons.All()
	slices.SortFunc(kinds, func(a, b *ft.ReasonKind) int { return cmp.Compare(a.Code, b.Code) })
	for _, kind := range kinds {
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", kind.Code, kind.Level, templateCell(kind.Text), templateCell(kind.Remedy))
	}
	return b.String()
}

var placeholder = regexp.MustCompile(`\{\w+\}`)

// templateCell returns the template of a reason for a table, with its placeholders in capitals.
func templateCell(template string) string {
	return cell(placeholder.ReplaceAllStringFunc(template, func(name string) string { return strings.ToUpper(strings.Trim(name, "{}")) }))
}
