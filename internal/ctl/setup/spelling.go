package setup

import (
	"fmt"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// undecomposed transliterates the Latin letters that Unicode does not decompose into a base letter and an accent.
var undecomposed = strings.NewReplacer(
	"ß", "ss", "æ", "ae", "Æ", "Ae", "œ", "oe", "Œ", "Oe", "ø", "o", "Ø", "O", "ł", "l", "Ł", "L",
	"đ", "d", "Đ", "D", "ð", "d", "Ð", "D", "þ", "th", "Þ", "Th", "ı", "i")

// labelValue converts a cell of an inventory to a label value, which must be ASCII. Accents are dropped, as in NetBox's slugs. A
// letter of another script is replaced by its code point, so that different places keep different names: 東京 becomes u6771u4eac.
// Spaces and common punctuation become '-'.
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
			out.WriteRune(r) // Keep the character, so that the label's validation rejects it.
		}
	}
	return strings.Join(strings.Fields(out.String()), "-")
}
