package api

import (
	"cmp"
	"net/http"
	"time"
)

// writer records whether an answer has begun. For a stream it sets a deadline for each write, instead of one for the
// whole answer.
type writer struct {
	http.ResponseWriter
	begun  bool
	stream bool
	code   int  // of the answer; 0: it has not begun
	hear   bool // keep the beginning of the answer in said, as is always done for errors
	said   head

	client  string // its user agent
	rewrite func(client string, answer []byte) []byte
}

// endless makes the answer a stream.
func (w *writer) endless() {
	w.stream = true
	_ = http.NewResponseController(w.ResponseWriter).SetReadDeadline(time.Time{}) // only test recorders do not support it
}

func (w *writer) WriteHeader(code int) {
	w.begun, w.code = true, code
	w.ResponseWriter.WriteHeader(code)
}

func (w *writer) Write(b []byte) (int, error) {
	w.begun, w.code = true, cmp.Or(w.code, http.StatusOK)
	if w.hear || w.code >= http.StatusMultipleChoices {
		_, _ = w.said.Write(b) // never fails
	}
	if w.stream {
		_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(writeTimeout)) // as above
	}
	if w.rewrite == nil {
		return w.ResponseWriter.Write(b)
	}
	if _, err := w.ResponseWriter.Write(w.rewrite(w.client, b)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Unwrap lets net/http find Flush and the deadlines.
func (w *writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }
