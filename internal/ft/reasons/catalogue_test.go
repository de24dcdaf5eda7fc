package reasons

import (
	"regexp"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

var (
	kebabCase   = regexp.MustCompile(`^[a-z][a-z0-9]*(-[a-z0-9]+)*$`)
	placeholder = regexp.MustCompile(`\{\w+\}`)
	command     = regexp.MustCompile("`[^`]*`")
	// bareCommand matches the beginning of a command line that has a value or a flag.
	bareCommand = regexp.MustCompile(`\b(ftctl( [a-z-]+){1,2}|virsh [a-z-]+) (\{|--)`)
)

func TestCodesAreUniqueAndInKebabCase(t *testing.T) {
	seen := map[string]bool{}
	for _, kind := range All() {
		if !kebabCase.MatchString(kind.Code) {
			t.Errorf("%q is not in kebab case", kind.Code)
		}
		if seen[kind.Code] {
			t.Errorf("%q is the code of two kinds", kind.Code)
		}
		seen[kind.Code] = true
	}
}

// A script that tests for one code would miss the same reason under another. A short template such as "{host} is {state}" says
// little itself, so it may be repeated.
func TestNoTwoKindsSayTheSame(t *testing.T) {
	seen := map[string]*ft.ReasonKind{}
	for _, kind := range All() {
		template := placeholder.ReplaceAllString(kind.Text+" "+kind.Remedy, "")
		words := string(kind.Level) + template
		if other := seen[words]; other != nil && len(strings.Fields(template)) > 2 {
			t.Errorf("%s and %s both say %q", other.Code, kind.Code, kind.Text)
		}
		seen[words] = kind
	}
}

func TestTemplatesAreWellFormed(t *testing.T) {
	for _, kind := range All() {
		for _, template := range []string{kind.Text, kind.Remedy} {
			if mistake := mistakeIn(template); mistake != "" {
				t.Errorf("%s: %s: %s", kind.Code, mistake, template)
			}
		}
	}
}

func TestMistakesInTemplatesAreFound(t *testing.T) {
	for _, template := range []string{
		"it runs on {host", "it runs on %s", "run `ftctl status", "run ftctl status {guest}", "run ftctl plan show --follow", "run `ftctl drain rack={rack}`",
		"run `ftctl failover --to {host} {guest}`", "run `ftctl free {guest} && virsh start {guest}`", "run `ftctl failover {guest}` --force",
	} {
		if mistakeIn(template) == "" {
			t.Errorf("%q is accepted", template)
		}
	}
}

// mistakeIn returns what is wrong with a template, or an empty string.
func mistakeIn(template string) string {
	prose := command.ReplaceAllString(template, "COMMAND")
	switch {
	case strings.ContainsAny(placeholder.ReplaceAllString(prose, ""), "{}`"):
		return "a brace or a backtick is not closed"
	case strings.Contains(template, "%s"), strings.Contains(template, "%v"):
		return "it has a verb of package fmt"
	case bareCommand.MatchString(prose), strings.Contains(prose, "COMMAND --"):
		return "a command is outside backticks"
	}
	for _, line := range command.FindAllString(template, -1) {
		if mistake := mistakeInCommand(strings.Fields(strings.Trim(line, "`"))); mistake != "" {
			return mistake
		}
	}
	return ""
}

func mistakeInCommand(words []string) string {
	hasFlags := false
	for i, word := range words {
		isFlag := strings.HasPrefix(word, "-")
		switch {
		case strings.ContainsAny(word, "{}") && placeholder.FindString(word) != word:
			return "a placeholder in a command is not a whole word"
		case strings.ContainsAny(word, ";&|"):
			return "two commands share their backticks"
		case hasFlags && !isFlag && !strings.HasPrefix(words[i-1], "-"):
			return "the flags do not come last"
		}
		hasFlags = hasFlags || isFlag
	}
	return ""
}

func TestAlarmsWithAdviceFitInOneMessage(t *testing.T) {
	const messageMax = 160
	alarms := []ft.Reason{
		ft.JoinReasons(". ", TargetPausedWithoutMetadata.With("mail", "host-b"), ResumeOrDestroyTarget.With("mail")),
		ft.JoinReasons("; ", VoterDamaged.With("raft.db is truncated: it has 4096 of 1048576 bytes"), VoterGetsNewCopy.With("host-b")),
	}
	for _, why := range []*ft.ReasonKind{BackupNeedsMirroring, BackupAwaitsReplica, AllDisksShared, NotInInvitation} {
		alarms = append(alarms, ft.JoinReasons(". ", BackupsEnded.With("mail", "offsite", why.With()), DeleteOldPoints.With()))
	}
	for _, alarm := range alarms {
		if len(alarm.String()) > messageMax {
			t.Errorf("%d characters: %s", len(alarm.String()), alarm)
		}
	}
}
