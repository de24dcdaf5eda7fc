package text

// Shorten limits a text to limit characters, by replacing its middle with an ellipsis. A message that repeats a long input thereby
// keeps its subject and its advice.
func Shorten(s string, limit int) string {
	runes := []rune(s)
	if len(runes) <= limit {
		return s
	}
	return string(runes[:limit/2]) + "…" + string(runes[len(runes)-(limit-1)/2:])
}
