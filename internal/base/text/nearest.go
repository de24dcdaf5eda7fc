package text

import (
	"fmt"
	"regexp"
	"strings"
)

// SuggestionMax is the length of the longest word that gets a suggestion. The cost of comparing two words grows with the product
// of their lengths.
const SuggestionMax = 128

// Suggest returns the last part of a message about an unknown name. The result is "did you mean NAME?" if a known name is
// similar to word, and the fallback text if none is.
func Suggest[S ~string](word string, known []S, fallback string) string {
	if name := Nearest(word, known); name != "" {
		return fmt.Sprintf("did you mean %s?", name)
	}
	return fallback
}

// Nearest returns the known name that was most likely meant by an unknown word, or "" if none is
// similar. It ignores case, separators, leading zeros of numbers and the domain of a full host name.
// Names that differ only in a number are never suggested for each other.
func Nearest[S ~string](word string, known []S) string {
	if len(word) > SuggestionMax {
		return ""
	}
	if like := Alike(S(word), known); like != "" {
		return string(like)
	}
	best, bestDistance := "", min(3, len(word)/3+1)
	for _, k := range known {
		d := Distance(normalize(word), normalize(string(k)))
		if d > 0 && withoutDigits(word) == withoutDigits(string(k)) {
			continue
		}
		if d < bestDistance {
			best, bestDistance = string(k), d
		}
	}
	return best
}

// number matches a number with its leading zeros, and the separators in front of them.
var number = regexp.MustCompile(`[-_.]*0*([0-9]+)`)

// normalize normalises a name for comparison. It converts the name to lower case, removes separators and leading zeros, and puts a
// space before each number.
func normalize(s string) string {
	return strings.NewReplacer("-", "", "_", "", ".", "").Replace(number.ReplaceAllString(strings.ToLower(s), " $1"))
}

// withoutDigits returns the normalised name without its digits.
func withoutDigits(s string) string {
	return strings.Map(func(c rune) rune {
		if c >= '0' && c <= '9' {
			return -1
		}
		return c
	}, normalize(s))
}

// Distance returns the number of letters to insert, delete or replace, or of neighbours to swap, to turn a into b
// (optimal string alignment).
func Distance(a, b string) int {
	// This is the usual dynamic programme. It keeps only the two rows of the table before the next one.
	above, row := make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		next := make([]int, len(b)+1)
		next[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			next[j+1] = min(next[j]+1, row[j+1]+1, row[j]+cost)
			if i > 0 && j > 0 {
				swapped := a[i] == b[j-1] && a[i-1] == b[j]
				if swapped {
					next[j+1] = min(next[j+1], above[j-1]+1)
				}
			}
		}
		above, row = row, next
	}
	return row[len(b)]
}
