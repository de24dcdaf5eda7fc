package text

import (
	"fmt"
	"strings"
	"unicode"
)

// Visible replaces characters that a terminal or a browser obeys instead of showing them: control characters, and
// those that change the text direction. JSON stays JSON with the same meaning.
func Visible(s string) string {
	if !strings.ContainsFunc(s, obeyed) {
		return s
	}
	var out strings.Builder
	for _, r := range s {
		switch {
		case !obeyed(r):
			out.WriteRune(r)
		case r < 0x80:
			fmt.Fprintf(&out, `\x%02x`, r)
		default:
			fmt.Fprintf(&out, `\u%04x`, r)
		}
	}
	return out.String()
}

func obeyed(r rune) bool {
	return r != '\n' && r != '\t' && unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)
}
