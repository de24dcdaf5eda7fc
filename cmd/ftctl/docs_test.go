package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ftagent/internal/ctl"
)

// This tests the commands in README.md and docs/*.md. In blocks marked
//
//	```console
//	$ ftctl status          # the output follows; … stands for anything
//
// every command line must parse: its commands and flags must exist. After
//
//	<!-- console: agent OPTION... swap.json -->
//
// they are also run, with an agent from agent_test.go that sees this snapshot, until <!-- console: parse --> or the
// next agent. Commands quoted as `ftctl ...` in the text must name existing commands and flags.

// shown is a command in a document with its expected output.
type shown struct {
	line   int
	words  []string
	whole  bool // a single command: no pipe, no redirection
	output []string
	run    bool
	agent  string // the directive; then there are no words
}

var (
	directive = regexp.MustCompile(`^<!-- console: (.*) -->$`)
	prompt    = regexp.MustCompile(`^[$#] (.*)$`)
	quoted    = regexp.MustCompile("`(ftctl [^`]+)`")
)

func documents(t *testing.T) []string {
	t.Helper()
	all, err := filepath.Glob("../../docs/*.md")
	if err != nil || len(all) < 5 {
		t.Fatalf("docs: %q, %v", all, err)
	}
	return append(all, "../../README.md")
}

func TestDocumentedCommands(t *testing.T) {
	ran := 0
	for _, file := range documents(t) {
		t.Run(filepath.Base(file), func(t *testing.T) {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var run []shown
			for _, s := range commandsOf(t, string(data)) {
				if s.agent != "" {
					run = append(run, s)
					continue
				}
				for _, words := range programs(s.words) {
					if err := parses(words); err != nil {
						t.Errorf("%s:%d: %s: %v", filepath.Base(file), s.line, strings.Join(words, " "), err)
					}
				}
				if s.run && s.whole && s.words[0] == "ftctl" {
					run = append(run, s)
					ran++
				}
			}
			if len(run) > 0 && !t.Failed() {
				runShown(t, filepath.Base(file), run)
			}
		})
	}
	if ran < 20 {
		t.Errorf("only %d commands of the documents were run", ran)
	}
}

// commandsOf returns the commands of the console blocks, and the directives.
func commandsOf(t *testing.T, text string) (all []shown) {
	t.Helper()
	in, run := "", false
	for i, line := range strings.Split(text, "\n") {
		lang, fence := strings.CutPrefix(line, "```")
		switch d := directive.FindStringSubmatch(line); {
		case fence && in == "":
			in = "text"
			if lang != "" {
				in = lang
			}
		case fence:
			in = ""
		case in == "" && d != nil:
			if run = d[1] != "parse"; run {
				all = append(all, shown{line: i + 1, agent: d[1]})
			}
		case in == "console" && prompt.MatchString(line):
			s := shown{line: i + 1, run: run}
			s.words, s.whole = split(prompt.FindStringSubmatch(line)[1])
			if len(s.words) > 0 {
				all = append(all, s)
			}
		case in == "console" && len(all) > 0:
			all[len(all)-1].output = append(all[len(all)-1].output, line)
		case in != "" && strings.HasPrefix(line, "$ ftctl"):
			t.Errorf("line %d: a command in a block that is not marked console", i+1)
		case in == "":
			for _, q := range quoted.FindAllStringSubmatch(line, -1) {
				if err := names(q[1]); err != nil {
					t.Errorf("line %d: %s: %v", i+1, q[1], err)
				}
			}
		}
	}
	return all
}

// split splits a command line like a shell, up to a comment. whole means that it is one command without pipe or
// redirection.
func split(line string) (words []string, whole bool) {
	var word strings.Builder
	open, quote := false, rune(0)
	whole = true
	end := func() {
		if open {
			words = append(words, word.String())
		}
		word.Reset()
		open = false
	}
	for _, c := range line {
		switch {
		case quote != 0:
			if c == quote {
				quote = 0
			} else {
				word.WriteRune(c)
			}
		case c == '\'' || c == '"':
			quote, open = c, true
		case c == ' ':
			end()
		case c == '#' && !open:
			return words, whole
		case c == '|' || c == '>' || c == ';' || c == '&':
			end()
			words, whole = append(words, string(c)), false
		default:
			word.WriteRune(c)
			open = true
		}
	}
	end()
	return words, whole
}

// programs returns our own commands in a command line.
func programs(words []string) (all [][]string) {
	start := true
	for i, w := range words {
		switch {
		case w == "|" || w == ";" || w == "&":
			start = true
		case w == "sudo" || strings.Contains(w, "=") && start:
		case start && (w == "ftctl" || w == "ftagent"):
			n := slices.IndexFunc(words[i:], func(w string) bool { return slices.Contains([]string{"|", ";", "&", ">"}, w) })
			if n < 0 {
				n = len(words) - i
			}
			all = append(all, words[i:i+n])
			start = false
		default:
			start = false
		}
	}
	return all
}

// parses returns the error with which one of our command lines would be refused before it does anything.
func parses(words []string) error {
	if words[0] == "ftagent" {
		if len(words) < 2 || !slices.Contains([]string{"run", "validate", "version", "recover", "archive"}, words[1]) {
			return errors.New("ftagent has no such command")
		}
		return nil
	}
	root := ctl.Command()
	c, rest, err := root.Find(words[1:])
	if err != nil {
		return err
	}
	if err := c.ParseFlags(rest); err != nil {
		return err
	}
	args := c.Flags().Args()
	if group := c.HasSubCommands() && !strings.Contains(c.Use, " "); group && len(args) > 0 {
		return fmt.Errorf("%s has no command %q", c.CommandPath(), args[0])
	}
	return c.ValidateArgs(args)
}

// TestDocumentedCommandsAreUsed checks the commands that the documents only show: some test runs each of them, with the
// same flags.
func TestDocumentedCommandsAreUsed(t *testing.T) {
	root := ctl.Command()
	used := map[string][]string{} // the flags that tests give to each command
	for _, pattern := range []string{"testdata/script/*.txtar", "*_test.go", "../../internal/ctl/*_test.go", "../../test/lab/*_test.go", "../../test/acceptance/*"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: %v", pattern, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				continue // a directory
			}
			for line := range strings.Lines(string(text)) {
				for _, m := range inTest.FindAllStringSubmatch(line, -1) {
					if name, flags := invocation(root, strings.FieldsFunc(m[0], func(r rune) bool { return strings.ContainsRune(" ,\"'`\n", r) })); name != "" {
						used[name] = append(used[name], append(flags, "")...)
					}
				}
			}
		}
	}
	checked := 0
	for _, file := range documents(t) {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range commandsOf(t, string(data)) {
			for _, words := range programs(s.words) {
				name, flags := invocation(root, words[1:])
				if words[0] != "ftctl" || name == "" {
					continue
				}
				checked++
				for _, f := range append(flags, "") {
					if !slices.Contains(used[name], f) {
						t.Errorf("%s:%d: %s: no test runs %s %s", filepath.Base(file), s.line, strings.Join(words, " "), name, f)
					}
				}
			}
		}
	}
	if checked < 60 {
		t.Errorf("only %d commands were checked", checked)
	}
}

// inTest matches the words of a command in a script or in the arguments of a Go function.
var inTest = regexp.MustCompile(`ftctl (?:--socket \S+ |--host \S+ )?[a-z].*|"[a-z-]+"(?:, (?:"[^"]*"|\w+))*`)

// invocation returns the name of one of root's commands in words, and its flags.
func invocation(root *cobra.Command, words []string) (name string, flags []string) {
	words = slices.DeleteFunc(slices.Clone(words), func(w string) bool { return w == "ftctl" || w == "agent.sock" || w == "--socket" })
	c, _, err := root.Find(words)
	if err != nil || c == root {
		return "", nil
	}
	for _, w := range words {
		if w == "--" {
			break // the command line of another program
		}
		flag, _, _ := strings.Cut(w, "=")
		if short, ok := strings.CutPrefix(flag, "-"); ok && len(short) == 1 {
			if f := c.Flags().ShorthandLookup(short); f != nil {
				flag = "--" + f.Name
			}
		}
		if strings.HasPrefix(flag, "--") {
			flags = append(flags, flag)
		}
	}
	return c.CommandPath(), flags
}

// commandTree is shared, so no flags may be parsed with it.
var commandTree = sync.OnceValue(func() *cobra.Command {
	root := ctl.Command()
	root.InitDefaultHelpCmd()
	return root
})

// names checks a command within a sentence: `ftctl pause|resume`, `ftctl drain HOST --abort`.
func names(text string) error {
	words := strings.Fields(text)
	first, _, _ := strings.Cut(words[1], ",")
	for _, name := range strings.Split(first, "|") {
		c, _, err := commandTree().Find([]string{name})
		if err != nil || !strings.HasPrefix(name, "-") && c.Name() != name {
			return fmt.Errorf("no command %q", name)
		}
		for _, w := range words[2:] {
			w = strings.Trim(w, "[].,;")
			if sub := subcommand(c, w); sub != nil {
				c = sub
			}
			flag, isFlag := strings.CutPrefix(w, "--")
			flag, _, _ = strings.Cut(flag, "=")
			flag = strings.TrimRight(flag, "[]")
			if isFlag && flag != "" && c.Flag(flag) == nil && !inherits(c, flag) {
				return fmt.Errorf("%s has no flag --%s", c.CommandPath(), flag)
			}
		}
	}
	return nil
}

func subcommand(c *cobra.Command, name string) *cobra.Command {
	for _, s := range c.Commands() {
		if s.Name() == name {
			return s
		}
	}
	return nil
}

func inherits(c *cobra.Command, flag string) (yes bool) {
	c.Root().PersistentFlags().VisitAll(func(f *pflag.Flag) { yes = yes || f.Name == flag })
	return yes
}

// runShown runs the commands in their order, as one script for each agent.
func runShown(t *testing.T, name string, all []shown) {
	t.Helper()
	dir := t.TempDir()
	part, n := (*os.File)(nil), 0
	var wants bytes.Buffer
	finish := func() {
		if part == nil {
			return
		}
		_, err := part.Write(wants.Bytes())
		if err := errors.Join(err, part.Close()); err != nil {
			t.Fatal(err)
		}
		wants.Reset()
	}
	for i, s := range all {
		if s.agent != "" {
			finish()
			n++
			var err error
			if part, err = os.Create(filepath.Join(dir, fmt.Sprintf("%s-%d.txtar", strings.TrimSuffix(name, ".md"), n))); err != nil {
				t.Fatal(err)
			}
			fmt.Fprintln(part, s.agent)
			wants.WriteString("-- yes --\ny\n")
			continue
		}
		output, asked := answered(s.output)
		if asked {
			fmt.Fprintln(part, "ttyin -stdin yes")
		}
		fmt.Fprintf(part, "# %s:%d\nprints want%d ftctl", name, s.line, i)
		if !slices.Contains(s.words, "--from-dump") {
			fmt.Fprint(part, " --socket agent.sock")
		}
		for _, a := range s.words[1:] {
			fmt.Fprintf(part, " '%s'", strings.ReplaceAll(a, "'", "''"))
		}
		fmt.Fprintln(part)
		fmt.Fprintf(&wants, "-- want%d --\n%s\n", i, strings.TrimRight(strings.Join(output, "\n"), "\n"))
	}
	finish()
	testscript.Run(t, scripts(dir, false))
}

// answered returns the output as a script sees it, if a question in it is answered with y: that comes last, on the other
// stream.
func answered(output []string) (seen []string, asked bool) {
	var question string
	for _, line := range output {
		if q, ok := strings.CutSuffix(line, "[y/N] y"); ok {
			question, asked = q+"[y/N] ", true
		} else {
			seen = append(seen, line)
		}
	}
	if asked {
		seen = append(seen, question)
	}
	return seen, asked
}

// prints is the script command prints FILE program [ARG...]. The output on both streams must match the file, where …
// stands for anything. If the file is empty, the program must succeed. A usage error is always wrong.
func prints(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: prints FILE program [ARG...]")
	}
	err := ts.Exec(args[1], args[2:]...)
	code := 0
	if exit := new(exec.ExitError); errors.As(err, &exit) {
		code = exit.ExitCode()
	} else {
		ts.Check(err)
	}
	got := strings.TrimRight(ts.ReadFile("stdout")+ts.ReadFile("stderr"), "\n")
	want := strings.TrimRight(ts.ReadFile(args[0]), "\n")
	switch {
	case code == 2:
		ts.Fatalf("exit code 2: %s", got)
	case want == "":
		if code != 0 {
			ts.Fatalf("exit code %d: %s", code, got)
		}
	case !matches(want, got):
		ts.Fatalf("it prints\n%s\nand the document says\n%s", got, want)
	}
}

// matches compares two texts; … in the first one stands for anything.
func matches(want, got string) bool {
	parts := strings.Split(want, "…")
	for i, p := range parts {
		parts[i] = regexp.QuoteMeta(p)
	}
	return regexp.MustCompile(`(?s)^` + strings.Join(parts, ".*") + `$`).MatchString(got)
}

// The text blocks in docs/troubleshooting.md that show a cluster with problems use the messages of the code: each line
// is one of our format strings, filled in.
func TestTroubleIsShownInTheWordsOfTheCode(t *testing.T) {
	doc, err := os.ReadFile("../../docs/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	var words []string
	err = filepath.WalkDir("../../internal", func(file string, _ os.DirEntry, err error) error {
		if strings.HasSuffix(file, ".go") && !strings.HasSuffix(file, "_test.go") && !strings.Contains(file, "/sim/") {
			words = append(words, formats(t, file)...)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	shown := 0
	for _, block := range regexp.MustCompile("(?s)\n```text\n(.*?)\n```\n").FindAllStringSubmatch(string(doc), -1) {
		for line := range strings.Lines(block[1]) {
			line = alarmHead.ReplaceAllString(strings.TrimSpace(line), "")
			shown++
			if !slices.ContainsFunc(words, func(format string) bool { return fills(line, format) }) {
				t.Errorf("nothing in the code prints %q", line)
			}
		}
	}
	if shown < 5 {
		t.Errorf("only %d lines are shown", shown)
	}
}

var (
	alarmHead = regexp.MustCompile(`^(?:CRITICAL )?ALARM [a-z-]+[^:]*: `)
	verb      = regexp.MustCompile(`%[a-z]`)
)

// fills reports whether a line is a format string with values in it.
func fills(line, format string) bool {
	start, _, _ := strings.Cut(format, "%")
	if !strings.HasPrefix(line, start) { // saves compiling thousands of expressions
		return false
	}
	return regexp.MustCompile("^" + verb.ReplaceAllString(regexp.QuoteMeta(format), ".+") + "$").MatchString(line)
}

// formats returns the format strings of a Go file that have enough text of their own.
func formats(t *testing.T, file string) (all []string) {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(f, func(n ast.Node) bool {
		if l, ok := n.(*ast.BasicLit); ok && l.Kind == token.STRING {
			text, err := strconv.Unquote(l.Value)
			text = placeholder.ReplaceAllString(strings.ReplaceAll(text, "`", ""), "%s") // the template of a reason
			if err == nil && len(text) >= 20 && len(verb.ReplaceAllString(text, "")) >= 20 {
				all = append(all, text)
			}
		}
		return true
	})
	return all
}
