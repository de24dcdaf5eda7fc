package text

import (
	"bytes"
	"errors"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrNotText reports a file with NUL bytes, which no text contains.
var ErrNotText = errors.New("it is binary, or UTF-16 without a byte order mark; save it as UTF-8")

// Decode returns the text of a file without byte order marks. It converts a file that begins with the mark of UTF-16, as editors
// and shells on Windows write it, to UTF-8. Any other file keeps its bytes. The text of an empty file is empty, but not nil.
func Decode(file []byte) ([]byte, error) {
	file, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), file)
	if err != nil || bytes.IndexByte(file, 0) >= 0 {
		return nil, ErrNotText
	}
	// In concatenated files, such as a bundle of CAs, a mark would hide the certificate or key that follows it.
	return []byte(strings.ReplaceAll(string(file), "\n\ufeff", "\n")), nil
}
