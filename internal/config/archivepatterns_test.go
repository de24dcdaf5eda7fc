package config

import (
	"strings"
	"testing"
)

func archiveWithPatterns(patterns ...string) (a Archive) {
	for _, pattern := range patterns {
		a.Guests = append(a.Guests, GuestSchedule{Pattern: pattern})
	}
	return a
}

func wantOneWarning(t *testing.T, about any, got []string, want string) {
	t.Helper()
	if len(got) != min(len(want), 1) || want != "" && !strings.Contains(got[0], want) {
		t.Errorf("%q: got %q, want %q", about, got, want)
	}
}

func TestATableBehindAWiderPatternIsUnreachable(t *testing.T) {
	const moveUp = "move the more specific table up"
	for patterns, want := range map[[2]string]string{
		{"*", "db-*"}:            `the table for "db-*" never applies, because the earlier pattern "*" matches first`,
		{"db*", "db-*"}:          moveUp,
		{"*-prod*", "db-prod"}:   moveUp,
		{"db-?", "db-[0-9]"}:     moveUp,
		{"db-[0-9]", "db-[2-4]"}: moveUp,
		{"db-[!x]", "db-ä"}:      moveUp,
		{"db-*", "db-*"}:         "merge the two tables",
		{"db-*", "*"}:            "",
		{"db-*", "*-prod"}:       "",
		{"db-?", "db-*"}:         "",
		{"db-[0-9]", "db-?"}:     "",
		{"db-[0-4]", "db-[3-5]"}: "",
		{"[!m]", "[a-z]"}:        "",
		{`db\*`, "db*"}:          "",
		{"db", "db1"}:            "",
	} {
		wantOneWarning(t, patterns, archiveWithPatterns(patterns[:]...).UnreachableTables(), want)
	}
}

func TestListsAndRegularExpressionsAreSuspiciousPatterns(t *testing.T) {
	for want, patterns := range map[string][]string{
		"a list":               {"db,web", "db-* web-*", "db|web", "{db,web}-*", "db;web", "['db']"},
		"a regular expression": {"^db", "db$", "db-.*", "db.+", "db[0-9]+", `db\d`, "(db|web)-1", "db[0-9]{2}"},
		"":                     {"*", "db-*", "db-[0-9]", "db-[^0-9]", "db?", "*.example.org", "c++"},
	} {
		for _, pattern := range patterns {
			wantOneWarning(t, pattern, archiveWithPatterns(pattern).SuspiciousPatterns(), want)
		}
	}
}
