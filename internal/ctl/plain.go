package ctl

import (
	"fmt"
	"io"
	"regexp"
	"strings"

	"ftagent/internal/text"
)

// ours matches the escape sequences that ftctl writes itself: colors anywhere, and at the beginning those that
// overwrite earlier lines.
var ours = regexp.MustCompile(`^\x1b\[[0-9]+A\x1b\[J|\x1b\[(?:0|1|3[1-3]|1;31)m`)

// plain escapes whatever a terminal would interpret in names and reasons.
func plain(s string) string {
	var out strings.Builder
	done := 0
	for _, at := range ours.FindAllStringIndex(s, -1) {
		out.WriteString(text.Visible(s[done:at[0]]))
		out.WriteString(s[at[0]:at[1]])
		done = at[1]
	}
	out.WriteString(text.Visible(s[done:]))
	return out.String()
}

// tellf writes a text with names or errors from elsewhere, so that they cannot control the terminal.
func tellf(to io.Writer, format string, args ...any) {
	fmt.Fprint(to, plain(fmt.Sprintf(format, args...)))
}
