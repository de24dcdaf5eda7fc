package ft

import (
	"regexp"
	"slices"
	"strings"

	"ftagent/internal/base/text"
)

// A template is the text or the remedy of a ReasonKind. "{host}" is a placeholder for an argument. Backticks enclose a command, as in
// "run `ftctl failover {guest} --to {host}`", and are not printed. In a command, each placeholder is a word of its own, and the flags come last.

var (
	placeholder = regexp.MustCompile(`\{(\w+)\}`)
	// markup matches a command or a placeholder. The values that replace them are not searched again, so they stay text.
	markup = regexp.MustCompile("`[^`]*`|" + placeholder.String())
)

func placeholdersOf(template string) (names []string) {
	for _, match := range placeholder.FindAllStringSubmatch(template, -1) {
		if !slices.Contains(names, match[1]) {
			names = append(names, match[1])
		}
	}
	return names
}

func commandsOf(template string) (commands []string) {
	for _, match := range markup.FindAllString(template, -1) {
		if match[0] == '`' {
			commands = append(commands, strings.Trim(match, "`"))
		}
	}
	return commands
}

func render(template string, valueOf func(name string) string) string {
	return markup.ReplaceAllStringFunc(template, func(match string) string {
		inner := match[1 : len(match)-1]
		if match[0] == '`' {
			return renderCommand(inner, valueOf)
		}
		return valueOf(inner)
	})
}

// renderCommand quotes the values in a command. If an operand looks like a flag, the operands go to the end, after "--".
func renderCommand(command string, valueOf func(name string) string) string {
	var program, operands, flags []string
	looksLikeFlag := false
	for _, word := range strings.Fields(command) {
		isFlag, isValue := len(flags) > 0 || word[0] == '-', word[0] == '{'
		if isValue {
			value := valueOf(strings.Trim(word, "{}"))
			looksLikeFlag = looksLikeFlag || !isFlag && strings.HasPrefix(value, "-")
			word = text.Shell(value)
		}
		switch {
		case isFlag:
			flags = append(flags, word)
		case isValue || len(operands) > 0:
			operands = append(operands, word)
		default:
			program = append(program, word)
		}
	}
	if looksLikeFlag {
		return strings.Join(slices.Concat(program, flags, []string{"--"}, operands), " ")
	}
	return strings.Join(slices.Concat(program, operands, flags), " ")
}
