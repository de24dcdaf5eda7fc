package api

import (
	"cmp"
	"net/http"
	"time"
)

// writer wraps an http.ResponseWriter. It records the status and the start of the response for the audit log. For a stream, it
// sets a deadline for each write instead of one for the entire response.
type writer struct {
	http.ResponseWriter
	hasStarted bool
	isStream   bool
	code       int  // code is the HTTP status, or 0 if the response has not started.
	capture    bool // capture makes Write copy the start of the response to captured. Error responses are always copied.
	captured   prefixBuffer
}

// startStream marks the response as a stream, and removes the read deadline that would end the request.
func (w *writer) startStream() {
	w.isStream = true
	_ = http.NewResponseController(w.ResponseWriter).SetReadDeadline(time.Time{}) // only test recorders do not support it
}

func (w *writer) WriteHeader(code int) {
	w.hasStarted = true
	w.code = code
	w.ResponseWriter.WriteHeader(code)
}

func (w *writer) Write(b []byte) (int, error) {
	w.hasStarted = true
	w.code = cmp.Or(w.code, http.StatusOK)
	if w.capture || w.code >= http.StatusMultipleChoices {
		_, _ = w.captured.Write(b) // never fails
	}
	if w.isStream {
		_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(writeTimeout)) // Only test recorders do not support deadlines.
	}
	return w.ResponseWriter.Write(b)
}

// Unwrap lets net/http find Flush and the deadlines.
func (w *writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }
