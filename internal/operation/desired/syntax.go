package desired

import (
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// This file turns the bytes of a file into a tree of YAML nodes.

// fileMax limits the size of a file in bytes, because its tree takes up to a hundred times as much memory. An export of 2,000
// guests has about 0.5 MiB.
const fileMax = 2 << 20

// parseYAML returns the root of the file's only document. It returns nil if it has added a problem.
func parseYAML(data []byte, problems *Problems) *yaml.Node {
	if len(data) > fileMax {
		problems.addf(1, "the file is larger than %d MiB; split it, and apply the parts one after the other", fileMax>>20)
		return nil
	}
	source := forLibrary(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(data)))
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

var (
	versionDirective = regexp.MustCompile(`(?m)^%YAML +1\.2\b`)
	jsonString       = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
)

// forLibrary rewrites the valid YAML 1.2 and JSON that the YAML library would reject, and keeps the line numbers. The library knows
// only the directive for YAML 1.1, and neither \/ nor surrogate pairs in strings.
func forLibrary(source string) string {
	if !json.Valid([]byte(source)) {
		return versionDirective.ReplaceAllString(source, "%YAML 1.1")
	}
	return jsonString.ReplaceAllStringFunc(strings.ReplaceAll(source, "\t", " "), func(literal string) string {
		var value string
		_ = json.Unmarshal([]byte(literal), &value) // The whole file is valid JSON.
		return strconv.Quote(value)
	})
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

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }
