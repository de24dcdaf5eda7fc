package main

import (
	"maps"
	"slices"
	"strings"
)

// commandOutputs maps each command that prints JSON to the Go types of its results, including those of its dry run. A type with the
// prefix [] is printed as a list, and "struct{}" is an object without keys. The tests validate the commands' results against the
// schemas that are generated from this table.
var commandOutputs = map[string]string{
	"apply":                  "desired.Applied",
	"archive acknowledge":    "backup.archiveChangeAnswer",
	"archive invite":         "backup.archiveChangeAnswer",
	"archive join":           "backup.archiveChangeAnswer",
	"archive remove":         "backup.archiveChangeAnswer",
	"audit":                  "wire.AuditedRequest",
	"autostart":              "ctl.autostartAnswer",
	"bundle":                 "ctl.bundleAnswer",
	"cancel":                 "wire.OperationResponse",
	"cluster dump":           "snapshot.Dump",
	"cluster finish-upgrade": "wire.OperationResponse",
	"config get":             "ctl.configValueAnswer",
	"config list":            "wire.Config",
	"config set":             "wire.ConfigChanged",
	"config unset":           "wire.ConfigChanged",
	"cordon":                 "wire.OperationResponse",
	"discard":                "overview.StaleCopy ctl.discardedCopies",
	"doctor":                 "ui.DoctorAnswer",
	"drain":                  "ft.Plan wire.RunView wire.OperationResponse wire.FailoverView",
	"drill":                  "planner.DrillResult planner.Survey",
	"events":                 "ft.Event incident.Incident",
	"explain":                "planner.Explanation",
	"export":                 "desired.Export",
	"failback":               "wire.FailbackPlan",
	"failover":               "wire.FailoverView ctl.takeoversAnswer",
	"fence":                  "wire.FenceView ctl.fencesAnswer",
	"forget":                 "wire.OperationResponse",
	"free":                   "wire.RetiredCopy",
	"group list":             "ctl.groupsAnswer",
	"group set":              "ft.GroupSet",
	"group show":             "overview.GroupStatus",
	"group unset":            "ctl.unsetAnswer",
	"guests":                 "ctl.guestsAnswer",
	"history":                "ui.HistoryAnswer",
	"hosts":                  "ctl.hostsAnswer",
	"keyring rotate":         "struct{}",
	"labels":                 "ctl.labelsFileAnswer",
	"leader":                 "wire.LeaderInfo",
	"leader transfer":        "wire.LeaderInfo wire.TransferRequest",
	"maintain":               "ft.Maintenance",
	"maintain abort":         "ft.Maintenance",
	"maintain pause":         "ft.Maintenance",
	"maintain resume":        "ft.Maintenance",
	"maintain status":        "ft.Maintenance struct{}",
	"matrix":                 "ctl.matrixAnswer",
	"migrations":             "ui.MigrationsAnswer",
	"notify test":            "[]wire.NotifyResult",
	"ok-to-stop":             "maintain.MayStop",
	"pair set":               "wire.PairSet",
	"pair unset":             "ctl.unsetAnswer",
	"pairs":                  "ctl.pairsAnswer",
	"pause":                  "wire.OperationResponse",
	"place":                  "planner.Placement",
	"plan apply":             "ft.Plan wire.RunView",
	"plan cancel":            "wire.OperationResponse",
	"operations":             "wire.OperationList",
	"plan list":              "ctl.plansAnswer",
	"plan show":              "wire.RunView ft.StoredPlan ft.RunSummary",
	"points":                 "ui.PointsAnswer",
	"preflight":              "ft.Preflight",
	"protect":                "wire.Protecting wire.RunView wire.ProtectAll wire.ProtectSpec wire.OperationResponse ft.Plan",
	"rebalance":              "ft.Plan wire.RunView ctl.routesAnswer",
	"reboot":                 "wire.PowerResponse",
	"report":                 "ctl.reportAnswer",
	"resize":                 "wire.Resized",
	"restore":                "backup.restoreAnswer",
	"resume":                 "wire.OperationResponse",
	"rule list":              "ctl.rulesAnswer",
	"rule remove":            "wire.RuleChanged",
	"rule set":               "wire.RuleChanged",
	"selftest":               "selftest.Result",
	"standalone":             "wire.StandaloneView",
	"start":                  "wire.PowerResponse wire.FailoverView power.Results",
	"status":                 "overview.Status ctl.guestAnswer",
	"stop":                   "wire.PowerResponse power.Results",
	"suspend-mirror":         "ft.Suspension",
	"switch":                 "wire.FailoverView ctl.routesAnswer ctl.pairsAnswer",
	"test-boot":              "ctl.testBootAnswer",
	"uncordon":               "wire.OperationResponse",
	"unprotect":              "wire.Unprotected ft.Plan wire.RunView ctl.pairsAnswer",
	"verify":                 "ctl.verificationsAnswer",
	"version":                "ctl.versionAnswer",
	"voters":                 "wire.Voters",
	"voters add":             "wire.Voters wire.VotersChange",
	"voters auto":            "wire.Voters wire.VotersChange",
	"voters remove":          "wire.Voters wire.VotersChange",
	"voters replace":         "wire.Voters wire.VotersChange",
	"whatif":                 "planner.WhatIf",
}

// removedCommandOutputs is like commandOutputs, for the commands that no longer exist. The JSON Schema keeps their definitions,
// because a program may refer to any name in it.
var removedCommandOutputs = map[string]string{
	"backup":        "ft.Suspension",
	"drill pair":    "wire.FailoverView wire.RunView",
	"snapshot save": "snapshot.Dump",
}

// emptyObject stands for {} in commandOutputs.
const emptyObject = "struct{}"

// commandTypes returns the named Go types in commandOutputs, sorted.
func commandTypes() []string {
	all := map[string]bool{}
	for _, types := range commandOutputs {
		for name := range strings.FieldsSeq(types) {
			all[strings.TrimPrefix(name, "[]")] = true
		}
	}
	delete(all, emptyObject)
	// The manual lists the types of the status among those of the data model.
	sortKey := strings.NewReplacer("overview.", "ft.").Replace
	return slices.SortedFunc(maps.Keys(all), func(a, b string) int { return strings.Compare(sortKey(a), sortKey(b)) })
}

// commandSchemaName returns the name of a command's schema under $defs, such as ftctl-rule-set.
func commandSchemaName(command string) string {
	return "ftctl-" + strings.ReplaceAll(command, " ", "-")
}

// commandSchema returns the JSON Schema that accepts each result of a command. types is a value of commandOutputs.
func commandSchema(description, types string) object {
	var choices []any
	for name := range strings.FieldsSeq(types) {
		switch element, isList := strings.CutPrefix(name, "[]"); {
		case name == emptyObject:
			choices = append(choices, object{"type": "object", "properties": object{}})
		case isList:
			choices = append(choices, value{kind: "list", of: &value{kind: "form", form: formName(element)}}.schema())
		default:
			choices = append(choices, value{kind: "form", form: formName(name)}.schema())
		}
	}
	return object{"description": description, "anyOf": choices}
}
