//go:build !race

package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"
)

// Most refusals and alarms need a fault that no story has. So these tests read the messages in the code.

const otherKindsFile = "testdata/other-kinds.txt"

var (
	// forOwners are the folders that write what an owner reads. Errors from the others begin with what they were doing, as usual in Go.
	forOwners = []string{"agent", "ctl", "fdmatrix", "ft", "host", "leader", "livemigrate", "monitor", "planner"}
	// notMessages are the files with JSON, the fake agent, the texts of released programs, the help of the metrics and alarms,
	// and what the ledger tells the leader.
	notMessages = regexp.MustCompile(`snapshotcanonical|agent/agenttest/|peer/text|metrics/table|ft/alarmcodes|ledger/(failover|run)|ownership/invariants|_test\.go`)
	// otherKind finds a file or a message that is not about mirrored guests.
	otherKind = regexp.MustCompile(`(?i)colo\b|replicated|promot|pairs?(set)?\.go|matrix|snapshot(set|validate)`)
	// notWords are the names of commands and flags.
	notWords = regexp.MustCompile(`ftctl (drill )?pairs?\b|--primaries`)
	roles    = regexp.MustCompile(`(?i)\bprimar(y|ies)\b`)
	verb     = regexp.MustCompile(`%(\[\d\])?[-+#.\d]*[a-zA-Z]`)
	// placeholder is where the template of a reason takes a value.
	placeholder = regexp.MustCompile(`\{\w+\}`)
	// beforeCommand is a colon that is no link of a chain.
	beforeCommand = regexp.MustCompile(`: (ftctl|virsh|systemctl|chmod|chown) |\(default: `)
)

// A message is short, and has no chain of colons.
func TestTheFormOfAllMessages(t *testing.T) {
	for _, m := range messagesInTheCode(t) {
		if n := utf8.RuneCountInString(verb.ReplaceAllString(m.text, "host-a")); n > messageMax {
			t.Errorf("%s has %d characters: %s", m.at, n, m.text)
		}
		if strings.Count(beforeCommand.ReplaceAllString(m.text, " "), ": ") > 1 {
			t.Errorf("%s has a chain of colons: %s", m.at, m.text)
		}
	}
}

// Only a message about another kind of protection, or about the placement, has the planner's words. If it does not say so itself, it is listed.
func TestTheWordsOfAllMessages(t *testing.T) {
	list, err := os.ReadFile(otherKindsFile)
	if err != nil {
		t.Fatal(err)
	}
	listed, used := strings.Split(string(list), "\n"), map[string]bool{}
	for _, m := range messagesInTheCode(t) {
		words := notWords.ReplaceAllString(m.text, "")
		if !plannersWords.MatchString(words) && !roles.MatchString(words) || otherKind.MatchString(m.at.Filename+" "+m.text) {
			continue
		}
		if used[m.text] = true; !slices.Contains(listed, m.text) {
			t.Errorf("%s: use an owner's words, or if no mirrored guest meets this, list it in %s:\n%s", m.at, otherKindsFile, m.text)
		}
	}
	for _, line := range listed {
		if line != "" && line[0] != '#' && !used[line] {
			t.Errorf("%s lists a message that is gone: %s", otherKindsFile, line)
		}
	}
}

// An agent's message may be read in another time zone, so a time of day in it must name its zone.
func TestTheTimesInTheMessagesOfAgents(t *testing.T) {
	unzoned := regexp.MustCompile(`phrase\.Clock\(|Format\(("[^"M]*15:04[^"M]*"|time\.DateTime|time\.TimeOnly)\)`)
	// The output of these files is formatted where it is read.
	local := regexp.MustCompile(`phrase/phrase\.go|operation/maintain/record\.go|operation/restore/describe\.go|_test\.go`)
	for _, dir := range []string{"agent", "archive", "cluster/api", "ft", "host", "leader", "monitor/notify", "operation"} {
		err := filepath.WalkDir("../../internal/"+dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".go" || local.MatchString(path) {
				return err
			}
			code, err := os.ReadFile(path)
			if found := unzoned.Find(code); found != nil {
				t.Errorf("%s has %s: use ft.ZonedTime or ft.ZonedDate", path, found)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// message is a text in the code. A value that is added to it with +, or that a reason takes, appears as %s.
type message struct {
	at   token.Position
	text string
}

func messagesInTheCode(t *testing.T) (all []message) {
	t.Helper()
	files := token.NewFileSet()
	for _, dir := range forOwners {
		err := filepath.WalkDir("../../internal/"+dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".go" || notMessages.MatchString(path) {
				return err
			}
			code, err := parser.ParseFile(files, path, nil, 0)
			if err == nil {
				all = append(all, withoutMarkup(messagesIn(files, code), code.Name.Name)...)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(all) < 2000 {
		t.Fatalf("only %d messages were found", len(all))
	}
	return all
}

// withoutMarkup turns the templates in the catalogue of reasons into format strings. It leaves those of other packages alone.
func withoutMarkup(all []message, pkg string) []message {
	if pkg != "reasons" {
		return all
	}
	for i := range all {
		all[i].text = placeholder.ReplaceAllString(strings.ReplaceAll(all[i].text, "`", ""), "%s")
	}
	return all
}

// messagesIn leaves out panics, pages of help, and the text that phrase.ByKind has for pairs.
func messagesIn(files *token.FileSet, code ast.Node) (all []message) {
	ast.Inspect(code, func(n ast.Node) bool {
		if call, is := n.(*ast.CallExpr); is {
			switch f := call.Fun.(type) {
			case *ast.Ident:
				return f.Name != "panic"
			case *ast.SelectorExpr:
				if f.Sel.Name == "ByKind" {
					all = append(all, messagesIn(files, call.Args[1])...)
					return false
				}
			}
		}
		text, is := textOf(n)
		if text = strings.TrimSpace(text); is && strings.Count(text, " ") > 1 && !strings.Contains(text, "\n") && !strings.HasPrefix(text, "pairs=") {
			all = append(all, message{files.Position(n.Pos()), text})
		}
		return !is
	})
	return all
}

// textOf returns the text of a string, or of a sum that has one.
func textOf(n ast.Node) (text string, is bool) {
	switch n := n.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(n.Value); n.Kind == token.STRING && err == nil {
			return text, true
		}
	case *ast.BinaryExpr:
		left, isLeft := textOf(n.X)
		if right, isRight := textOf(n.Y); n.Op == token.ADD && (isLeft || isRight) {
			return left + right, true
		}
	}
	return "%s", false
}
