package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl"
)

// commandsOf lists all commands with their purpose, as roff.
func commandsOf(root *cobra.Command) string {
	var b strings.Builder
	b.WriteString("\n.SH COMMANDS\n")
	for _, g := range root.Groups() {
		fmt.Fprintf(&b, ".SS %s\n", strings.TrimSuffix(g.Title, ":"))
		for _, c := range root.Commands() {
			if c.GroupID == g.ID && c.IsAvailableCommand() {
				item(&b, c)
			}
		}
	}
	return b.String()
}

func item(b *strings.Builder, c *cobra.Command) {
	roff := strings.NewReplacer(`\`, `\\`, "-", `\-`)
	fmt.Fprintf(b, ".TP\n\\fB%s\\fP\n%s.\n", roff.Replace(c.CommandPath()), roff.Replace(c.Short))
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			item(b, sub)
		}
	}
}

// listCommands inserts the list of commands into the manual page of ftctl.
func listCommands(page string) error {
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	before, after, ok := bytes.Cut(text, []byte("\n.SH OPTIONS\n"))
	if !ok {
		return fmt.Errorf("%s has no OPTIONS", page)
	}
	return os.WriteFile(page, []byte(string(before)+commandsOf(ctl.Command())+"\n.SH OPTIONS\n"+string(after)), 0o644)
}

const guideHead = `# NAME

ftagent - operating and troubleshooting a cluster

# DESCRIPTION

This page contains the chapters of the manual that cover running a cluster. The complete manual, including the other documents that are
mentioned here, is in */usr/share/doc/ftagent/docs*. **ftctl**(1) lists all commands. A guest is a virtual machine (VM).

`

// guide lists the documents in docs/ that make up the manual page ftagent(7).
var guide = []string{
	"troubleshooting.md", "protect.md", "daily.md", "web.md", "rules.md", "apply.md", "failover.md", "maintain.md", "change.md", "backup.md", "archive.md", "restore.md", "applications.md", "archive-copy.md",
	"devices.md", "networking.md", "colo.md", "pairs.md", "operations.md", "hosts.md", "upgrade.md", "small-site.md", "fencing.md", "access.md", "security.md", reasonsFile,
}

const guideTail = `
# SEE ALSO

**ftctl**(1), **ftagent**(8), **ftagent.toml**(5)
`

// guidePage returns the manual page about operations, made from the documents below root.
func guidePage(root string, date time.Time) (string, error) {
	var b strings.Builder
	b.WriteString(title("ftagent", 7, date, "ftagent operations") + guideHead)
	for _, name := range guide {
		text, err := os.ReadFile(filepath.Join(root, "docs", name))
		if err != nil {
			return "", err
		}
		b.WriteString(forManual(string(text)) + "\n")
	}
	return b.String() + guideTail, nil
}

var (
	image   = regexp.MustCompile(`(?m)^!\[[^]]*\]\([^)]*\)\n`)
	comment = regexp.MustCompile(`(?s)<!--.*?-->\n?`)
	link    = regexp.MustCompile(`\[((?:[^][]|\[[^]]*\])*)\]\(([^)#]*)(?:#[^)]*)?\)`)
)

// forManual converts a document for md2man: links become the name of a file or plain text, headings go down one level,
// and tables, which would be too wide, become lists.
func forManual(text string) string {
	text = image.ReplaceAllString(comment.ReplaceAllString(text, ""), "")
	var b strings.Builder
	var head []string // the header row of the current table
	inCodeBlock := false
	for line := range strings.Lines(linkless(text)) {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			inCodeBlock = !inCodeBlock
		}
		if inCodeBlock || !strings.HasPrefix(line, "|") {
			head = nil
			if !inCodeBlock {
				line = heading(line)
			}
			b.WriteString(line)
			continue
		}
		cells := cellsOf(line)
		switch {
		case head == nil:
			head = cells
		case strings.Trim(cells[0], "-") != "":
			b.WriteString(asItem(head, cells))
		}
	}
	return b.String()
}

// linkless replaces each link with its text. If the target is not part of ftagent(7), it appends the name of the target.
func linkless(text string) string {
	return link.ReplaceAllStringFunc(text, func(s string) string {
		m := link.FindStringSubmatch(s)
		switch {
		case m[2] == "" || slices.Contains(guide, m[2]):
			return m[1]
		case m[2] == "configuration.md":
			return m[1] + " (**ftagent.toml**(5))"
		}
		return m[1] + " (" + strings.TrimPrefix(m[2], "../") + ")"
	})
}

// heading converts a Markdown heading to the style of a manual page. It returns any other line unchanged.
func heading(line string) string {
	switch text := strings.TrimLeft(line, "#"); len(line) - len(text) {
	case 1:
		return "#" + strings.ToUpper(text)
	case 2:
		return "###" + text
	case 3:
		return "**" + strings.TrimSpace(text) + "**\n"
	}
	return line
}

func cellsOf(row string) []string {
	const bar = "\x00"
	row = strings.Trim(strings.ReplaceAll(strings.TrimSpace(row), `\|`, bar), "|")
	cells := strings.Split(row, "|")
	for i, c := range cells {
		cells[i] = strings.TrimSpace(strings.ReplaceAll(c, bar, "|"))
	}
	return cells
}

// asItem turns a row of a table into an item of a definition list.
func asItem(head, cells []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n: ", cells[0])
	for i, c := range cells[1:] {
		switch {
		case c == "":
			continue
		case i > 0:
			fmt.Fprintf(&b, " **%s:** ", head[i+1])
		}
		b.WriteString(c)
	}
	return b.String() + "\n\n"
}

// sourceRoot returns the root directory of the source tree.
func sourceRoot() (string, error) {
	dir, err := os.Getwd()
	for err == nil {
		if _, statErr := os.Stat(filepath.Join(dir, "docs", "operations.md")); statErr == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			err = errors.New("run it in the source tree: docs/operations.md is not found")
		}
		dir = filepath.Dir(dir)
	}
	return "", err
}
