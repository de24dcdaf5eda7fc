package setup

import (
	"fmt"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// undecomposed are the Latin letters that are not another one with an accent.
var undecomposed = strings.NewReplacer(
	"ß", "ss", "æ", "ae", "Æ", "Ae", "œ", "oe", "Œ", "Oe", "ø", "o", "Ø", "O", "ł", "l", "Ł", "L",
	"đ", "d", "Đ", "D", "ð", "d", "Ð", "D", "þ", "th", "Þ", "Th", "ı", "i")

// labelValue spells a cell of an inventory as the value of a label, which released agents accept only in ASCII. Accents are dropped, as in
// NetBox's slugs. A letter of another script becomes its number, so that places stay apart: 東京 is u6771u4eac. Spaces, and the
// punctuation of prose, become '-'.
func labelValue(cell string) string {
	var out strings.Builder
	for _, r := range norm.NFKC.String(cell) {
		base := []rune(norm.NFD.String(string(r)))[0]
		switch latin := undecomposed.Replace(string(base)); {
		case unicode.IsSpace(r), strings.ContainsRune("()/,&#'’–", r):
			out.WriteByte(' ')
		case latin[0] <= unicode.MaxASCII:
			out.WriteString(latin)
		case unicode.In(r, unicode.L, unicode.M, unicode.N):
			fmt.Fprintf(&out, "u%04x", r)
		default:
			out.WriteRune(r) // it is refused
		}
	}
	return strings.Join(strings.Fields(out.String()), "-")
}
