package text

import (
	"slices"
	"strings"
)

// Command returns a command line for the user to paste. The quoted operands replace the word {} in line, or else follow line.
// If an operand looks like a flag, they all go to the end, after "--". So only flags may follow {}, as in "ftctl stop {} --force".
func Command[S ~string](line string, operands ...S) string {
	program, flags, _ := strings.Cut(line, " {}")
	var quoted strings.Builder
	for _, operand := range operands {
		quoted.WriteString(" " + Shell(operand))
	}
	if slices.ContainsFunc(operands, func(operand S) bool { return strings.HasPrefix(string(operand), "-") }) {
		return program + flags + " --" + quoted.String()
	}
	return program + quoted.String() + flags
}
