package desired

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"

	"ftagent/internal/base/text"
)

// This file explains a syntax error. It has no parser of its own. It finds the faulty line, and then the correction, by asking the
// YAML library about changed copies of the file.

// searchedEntriesMax is the number of lines and commas up to which a file is parsed repeatedly. An export of 2,000 guests has half
// as many. For a larger file, the problem has only what the library reports.
const searchedEntriesMax = 50_000

// libraryPrefix matches what the YAML library puts before the reason for an error.
var libraryPrefix = regexp.MustCompile(`^yaml:\s(?:line (\d+):\s)?`)

var slashComment = regexp.MustCompile(`(?m)^\s*//`)

const noBreakSpace = "\u00a0"

// syntaxProblem describes a syntax error. The library names no line for some errors, and the beginning of the enclosing block for
// others. The faulty line is therefore found as the last line of the shortest beginning of the file that has the same error.
func syntaxProblem(source string, syntaxErr error) Problem {
	reason := text.Shorten(libraryPrefix.ReplaceAllString(syntaxErr.Error(), ""), problemTextMax)
	problem := Problem{Line: 1, Text: "not valid YAML (" + reason + ")"}
	if strings.Count(source, "\n")+strings.Count(source, ",") > searchedEntriesMax {
		if found := libraryPrefix.FindStringSubmatch(syntaxErr.Error()); found != nil {
			problem.Line, _ = strconv.Atoi(cmp.Or(found[1], "1")) // The pattern matches only digits.
		}
		return problem
	}
	lines := strings.Split(source, "\n")
	i := sort.Search(len(lines)-1, func(i int) bool {
		err := syntaxErrorOf(lines[:i+1])
		return err != nil && err.Error() == syntaxErr.Error()
	})
	problem.Line = i + 1
	switch line := lines[i]; {
	case strings.HasPrefix(strings.TrimLeft(line, " "), "\t"):
		problem.Hint = "indent with spaces instead of tabs"
	case strings.HasPrefix(line, "```"):
		problem.Hint = "remove the lines with backquotes, which belong to Markdown"
	case strings.ToValidUTF8(line, "") != line, strings.Contains(line, "\x00"):
		problem.Hint = "save the file as UTF-8"
	case strings.Contains(source, noBreakSpace): // It looks like a space, and its effect can be an error on a later line.
		before, _, _ := strings.Cut(source, noBreakSpace)
		problem.Hint = fmt.Sprintf("replace the no-break space on line %d with an ordinary space", strings.Count(before, "\n")+1)
	case slashComment.MatchString(source):
		problem.Hint = "begin comments with # instead of //"
	default:
		problem.Hint = correctionOf(lines, i)
	}
	return problem
}

func syntaxErrorOf(lines []string) error {
	_, err := parseDocuments(strings.Join(lines, "\n") + "\n")
	return err
}

// corrections are the changes that repair the usual mistakes in a line, the likeliest first.
var corrections = []struct {
	mistake     *regexp.Regexp
	replacement string
}{
	// A pattern without quotes, such as *-ci, ci-? or web-[0-9].
	{regexp.MustCompile(`((?:: |- )\[?|, ?)((?:[\w.-]*(?:[*?]|\[[\w!^-]+]))+[\w.-]*)`), `$1"$2"`},
	// Any other value that needs quotes, such as one with a colon.
	{regexp.MustCompile(`^([ -]*[\w.]+: +)([^"'{[\\][^"\\]*)$`), `$1"$2"`},
	// A key that is not followed by a colon and a space.
	{regexp.MustCompile(`^([ -]*[\w.]+)(?: *= *|:| +)([^\s:=])`), `$1: $2`},
	{regexp.MustCompile(`^([ -]*[\w.]+) *$`), `$1:`},
	// A dash that is not followed by a space.
	{regexp.MustCompile(`^( *-)(\w)`), `$1 $2`},
	// A quote or a bracket that is not closed.
	{regexp.MustCompile(`^[^"]*"[^"]*$`), `$0"`},
	{regexp.MustCompile(`^[^']*'[^']*$`), `$0'`},
	{regexp.MustCompile(`\[[^]]*$`), `$0]`},
	{regexp.MustCompile(`\{[^}]*$`), `$0}`},
}

// correctionOf returns advice that removes the syntax error in the line with index faulty. The cause can also be in the line before.
func correctionOf(lines []string, faulty int) string {
	repairs := func(i int, line string) bool {
		changed := slices.Clone(lines)
		changed[i] = line
		return line != lines[i] && (syntaxErrorOf(changed[:faulty+1]) == nil || syntaxErrorOf(changed) == nil)
	}
	for i := faulty; i >= max(0, faulty-1); i-- {
		for _, c := range corrections {
			if line := c.mistake.ReplaceAllString(lines[i], c.replacement); repairs(i, line) {
				return fmt.Sprintf("write line %d as (%s)", i+1, text.Shorten(strings.TrimSpace(line), problemTextMax))
			}
		}
	}
	content := strings.TrimLeft(lines[faulty], " ")
	for _, shift := range []int{1, -1, 2, -2, 3, -3, 4, -4} {
		indent := len(lines[faulty]) - len(content) + shift
		if indent >= 0 && repairs(faulty, strings.Repeat(" ", indent)+content) {
			return fmt.Sprintf("indent the line by %d spaces", indent)
		}
	}
	return "check the indentation, quotes and brackets up to this line; ftctl export shows a valid file"
}
