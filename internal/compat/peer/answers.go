package peer

import (
	"regexp"
	"strings"
)

// A text of an operator cannot look like this: its quotes have a backslash.
var mirrored, unknownKind = regexp.MustCompile(`"mechanism": ?"mirror"`), regexp.MustCompile(`"mechanism": ?"unknown"`)

// Rewrite changes an answer for the programs of 1b37d48, and goes with that release. They send the user agent of net/http, and refuse
// an answer as a whole if a pair is of a kind that they do not know. They take a mirrored pair for a COLO pair: both have one guest that
// continues elsewhere.
func Rewrite(userAgent string, answer []byte) []byte {
	if !strings.HasPrefix(userAgent, "Go-http-client/") {
		return answer
	}
	answer = mirrored.ReplaceAll(answer, []byte(`"mechanism":"colo"`))
	return unknownKind.ReplaceAll(answer, []byte(`"mechanism":"replicated"`))
}
