package ft

import (
	"slices"
	"strings"

	"ftagent/internal/base/text"
)

// A template is the text or the remedy of a ReasonKind. "{host}" is a placeholder for an argument. Backticks enclose a command, as in
// "run `ftctl failover {guest} --to {host}`", and are not printed. In a command, each placeholder is a word of its own, and the flags come last.

// cutMarkup splits a template around its first placeholder or command, and returns that with its braces or backticks. markup is empty
// if there is none. Regular expressions are too slow for this, because each view renders the reasons of all degraded guests.
func cutMarkup(template string) (before, markup, after string) {
	start := strings.IndexAny(template, "{`")
	if start < 0 {
		return template, "", ""
	}
	closer := template[start]
	if closer == '{' {
		closer = '}'
	}
	length := strings.IndexByte(template[start+1:], closer)
	if length < 0 {
		return template, "", ""
	}
	end := start + length + 2
	return template[:start], template[start:end], template[end:]
}

func placeholdersOf(template string) (names []string) {
	for _, part := range strings.Split(template, "{")[1:] {
		if name, _, isClosed := strings.Cut(part, "}"); isClosed && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func commandsOf(template string) (commands []string) {
	for template != "" {
		var markup string
		_, markup, template = cutMarkup(template)
		if strings.HasPrefix(markup, "`") {
			commands = append(commands, strings.Trim(markup, "`"))
		}
	}
	return commands
}

// render fills in a template. The values are not searched again, so they stay text.
func render(template string, valueOf func(name string) string) string {
	var out strings.Builder
	for template != "" {
		before, markup, after := cutMarkup(template)
		out.WriteString(before)
		if strings.HasPrefix(markup, "`") {
			out.WriteString(renderCommand(strings.Trim(markup, "`"), valueOf))
		} else if markup != "" {
			out.WriteString(valueOf(strings.Trim(markup, "{}")))
		}
		template = after
	}
	return out.String()
}

// renderCommand fills in and quotes the values in a command.
func renderCommand(command string, valueOf func(name string) string) string {
	var program, operands, flags []string
	for _, word := range strings.Fields(command) {
		isFlag, isValue := len(flags) > 0 || word[0] == '-', word[0] == '{'
		if isValue {
			word = valueOf(strings.Trim(word, "{}"))
		}
		switch {
		case isFlag && isValue:
			flags = append(flags, text.Shell(word))
		case isFlag:
			flags = append(flags, word)
		case isValue || len(operands) > 0:
			operands = append(operands, word)
		default:
			program = append(program, word)
		}
	}
	return text.Command(strings.Join(slices.Concat(program, []string{"{}"}, flags), " "), operands...)
}
