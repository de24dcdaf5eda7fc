package text

import (
	"regexp"
	"strconv"
	"strings"
)

// An error message passes through several programs, and each may add a prefix and a colon. The result can be a hard-to-read chain
// such as "a: b: c: d". Only the program that displays the message knows how many colons it has in the end, so that program calls
// Unchained to replace the surplus ones.

const colon = ": "

// punctuation matches the separators that Unchained interprets, and the spans of text that it must skip.
var punctuation = regexp.MustCompile(strings.Join([]string{
	`"(?:[^"\\]|\\.)*"`, // text in double quotes
	`\B'[^']*'`,         // text in single quotes, such as an argument of a command
	`\([^()]*\)`,        // a remark in parentheses, which may have its own colon
	`: (?:ftctl|virsh|systemctl|chmod|chown) `, // a colon that introduces a command
	`^(?:ftctl: |hint: )+`,                     // the prefix of an output line
	`[.;] |  |\n`,                              // the end of a clause or of a table cell
	colon,
}, "|"))

// labelWords is the maximum number of words in a label, such as "disk vda" or a file name. Longer text before a colon counts as
// a statement.
const labelWords = 2

// Unchained makes a message with a chain of colons easier to read. It keeps the first colon of each clause, and the colons of a
// leading location such as "now.json: line 3: ". Every other colon becomes a comma if it follows a label, or a semicolon if it
// follows a statement (see labelWords). Quoted text is not changed.
func Unchained(s string) string {
	if strings.Count(s, colon) < 2 {
		return s
	}
	out := []byte(s)
	var segmentStart int       // the offset of the text that precedes the next colon
	var colons, statements int // how many of each the current clause has had
	for _, at := range punctuation.FindAllStringIndex(s, -1) {
		from, to := at[0], at[1]
		switch found := s[from:to]; found[0] {
		// Quoted text stays as it is.
		case '"', '\'':
		case '(':
			copy(out[from+1:], Unchained(s[from+1:to-1]))
		case ':':
			replacement := byte(',')
			if len(strings.Fields(s[segmentStart:from])) > labelWords {
				replacement = ';'
				statements++
			}
			if found == colon && colons > 0 && statements > 0 {
				out[from] = replacement
			}
			segmentStart = from + len(colon)
			colons++
		// A new clause begins.
		default:
			segmentStart = to
			colons = 0
			statements = 0
		}
	}
	return string(out)
}

// Verbatim prepares text from a user or another program for embedding in a message. It quotes the text if Unchained could
// otherwise change it.
func Verbatim(words string) string {
	if strings.Contains(words, colon) {
		return strconv.Quote(words)
	}
	return words
}
