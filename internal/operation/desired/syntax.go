package desired

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strings"

	"go.yaml.in/yaml/v3"
)

// This file turns the bytes of a file into a tree of YAML nodes.

// parseYAML returns the root of the file's only document. It returns nil if it has added a problem.
func parseYAML(data []byte, problems *Problems) *yaml.Node {
	source := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(data))
	roots, err := parseDocuments(source)
	switch {
	case err != nil:
		*problems = append(*problems, syntaxProblem(source, err))
	case len(roots) == 0: // A failed "ftctl export > FILE" leaves such a file, which must not pass as "no differences".
		problems.addf(1, "the file is empty")
	case len(roots) > 1:
		problems.addf(roots[1].Line, "a second YAML document begins here, but a file can have only one")
	default:
		return roots[0]
	}
	return nil
}

// parseDocuments returns the root of each YAML document that is not empty.
func parseDocuments(source string) (roots []*yaml.Node, _ error) {
	decoder := yaml.NewDecoder(strings.NewReader(source))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return roots, nil
		} else if err != nil {
			return nil, err
		}
		if len(document.Content) > 0 && !isNull(document.Content[0]) {
			roots = append(roots, document.Content[0])
		}
	}
}

// libraryPrefix matches what the YAML library puts before the reason for an error.
var libraryPrefix = regexp.MustCompile(`^yaml:\s(line \d+:\s)?`)

// unquotedPattern matches a value that begins with a character of a pattern that YAML reserves.
var unquotedPattern = regexp.MustCompile(`pattern: *[*[]`)

const noBreakSpace = "\u00a0"

// syntaxProblem describes a syntax error. The library names no line for some errors, and the beginning of the enclosing block for
// others. The faulty line is therefore found as the last line of the shortest beginning of the file that has the same error.
func syntaxProblem(source string, syntaxErr error) Problem {
	lines := strings.SplitAfter(source, "\n")
	i := sort.Search(len(lines)-1, func(i int) bool {
		_, err := parseDocuments(strings.Join(lines[:i+1], ""))
		return err != nil && err.Error() == syntaxErr.Error()
	})
	problem := Problem{Line: i + 1, Text: "not valid YAML (" + libraryPrefix.ReplaceAllString(syntaxErr.Error(), "") + ")"}
	switch line := lines[i]; {
	case strings.HasPrefix(strings.TrimLeft(line, " "), "\t"):
		problem.Hint = "indent with spaces instead of tabs"
	case strings.HasPrefix(line, "```"):
		problem.Hint = "remove the lines with backquotes, which belong to Markdown"
	case unquotedPattern.MatchString(line):
		problem.Hint = "put the pattern in quotes"
	case strings.ToValidUTF8(line, "") != line, strings.Contains(line, "\x00"):
		problem.Hint = "save the file as UTF-8"
	case strings.Contains(source, noBreakSpace): // It looks like a space, and its effect can be an error on a later line.
		before, _, _ := strings.Cut(source, noBreakSpace)
		problem.Hint = fmt.Sprintf("replace the no-break space on line %d with an ordinary space", strings.Count(before, "\n")+1)
	}
	return problem
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }
