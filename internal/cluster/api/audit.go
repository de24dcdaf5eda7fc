package api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// This file writes the requests that change something, and all forbidden ones, to the audit log. The server calls startAudit
// before it handles a request, and auditTrail.end afterwards. In between, the first bytes of the request and response bodies
// are captured. The audit record's description and outcome are derived from those bytes.

// headerRequest carries the ID that an agent has assigned to a request that it forwards, so that both audit logs use the same
// ID.
const headerRequest = "X-Ftagent-Request"

// headerReason carries the operator's reason for a request, URL-escaped. It is a header because not every request body has a
// field for the reason.
const headerReason = "X-Ftagent-Reason"

const (
	// auditBodyMax is how many bytes of a request and of its response are kept for the audit log.
	auditBodyMax = 16 << 10
	// auditTextMax is the maximum length in bytes of each text in an audit record.
	auditTextMax = 500
)

// auditTrail collects what is needed to write one request to the audit log.
type auditTrail struct {
	server  *Server
	request *http.Request
	// auditName is the route's name in the audit log. It is empty for routes that are not audited.
	auditName string
	// from is the client's IP address or "socket". It is empty for a forwarded request.
	from string
	id   string
	body prefixBuffer
}

// startAudit starts to record a request. The server must use the returned request in place of r, because it has the request ID
// and captures the body.
func (s *Server) startAudit(w *writer, r *http.Request, auditName string) (*auditTrail, *http.Request) {
	if isPublishedDryRun(r) {
		auditName = ""
	}
	c := callerFrom(r.Context())
	trail := &auditTrail{server: s, auditName: auditName, from: "socket", id: rand.Text()}
	if !c.local {
		trail.from = r.RemoteAddr
		if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
			trail.from = host
		}
	}
	if id := sanitizeText(r.Header.Get(headerRequest)); id != "" && c.forwardedBy != "" {
		trail.id = id
		trail.from = ""
	}
	r = r.WithContext(context.WithValue(r.Context(), requestIDKey{}, trail.id))
	if auditName != "" && r.Body != nil && r.Body != http.NoBody {
		r.Body = &capturingBody{r.Body, &trail.body}
		w.capture = true
	}
	trail.request = r
	return trail, r
}

// readBody captures the body of a request that no handler will read, so that the audit log says what was refused.
func (q *auditTrail) readBody() {
	if body, ok := q.request.Body.(*capturingBody); ok {
		_, _ = io.CopyN(io.Discard, body, auditBodyMax) // A shorter or broken body is described as far as it was read.
	}
}

type requestIDKey struct{}

// requestID returns the id of the request to which a context belongs.
func requestID(ctx context.Context) string {
	id, _ := ctx.Value(requestIDKey{}).(string)
	return id
}

// end writes the request and its outcome to the audit log, if the route is audited or the request was forbidden.
func (q *auditTrail) end(w *writer) {
	if q.server.o.Audit == nil || q.auditName == "" && w.code != http.StatusForbidden {
		return
	}
	c := callerFrom(q.request.Context())
	what, by, reason := q.describeRequest()
	if q.auditName == submission {
		what = cmp.Or(textIn(w.captured.bytes()), textIn(q.body.bytes()), what)
	}
	if verb, _, _ := strings.Cut(what, " "); verb == ledger.EntryMaintain.String() && reportsNoChange(w) {
		return // This is the periodic request with which ftctl reports that it is still working on a maintenance.
	}
	if given, err := url.QueryUnescape(q.request.Header.Get(headerReason)); err == nil && reason == "" {
		reason = sanitizeText(given)
	}
	if reason == "" && isPublished(q.request) {
		reason = sanitizeText(q.request.URL.Query().Get("reason"))
	}
	rec := wire.AuditedRequest{ID: q.id, At: time.Now(), Who: c.authorName(by), Host: q.server.o.Host, From: q.from, What: what, Reason: reason}
	if c.forwardedBy != "" {
		rec.Host = c.forwardedBy
	}
	rec.Outcome, rec.Detail = outcome(w)
	if rec.Outcome == ft.FaultUnavailable.String() && hasClientGone(q.request.Context()) {
		rec.Detail = "the client disconnected before it got a response"
	}
	q.server.o.Audit(rec, w.code >= http.StatusMultipleChoices)
}

// textIn returns the value of the key "text" in a JSON object, which may be truncated after it.
func textIn(object []byte) string {
	d := json.NewDecoder(bytes.NewReader(object))
	for _, err := d.Token(); err == nil && d.More(); {
		key, _ := d.Token() // After an error, Decode fails too.
		var value any
		err = d.Decode(&value)
		if text, isText := value.(string); isText && key == "text" {
			return sanitizeText(text)
		}
	}
	return ""
}

// reportsNoChange reports whether the response says that the request changed nothing.
func reportsNoChange(w *writer) bool {
	var a struct {
		Changed *bool `json:"changed"`
	}
	return json.Unmarshal(w.captured.bytes(), &a) == nil && a.Changed != nil && !*a.Changed
}

// outcome returns the outcome of a request and a detail text for the audit log, based on the response.
func outcome(w *writer) (result, detail string) {
	var a struct {
		Code  string `json:"code"`
		Error string `json:"error"`
		Text  string `json:"text"`
	}
	_ = json.Unmarshal(w.captured.bytes(), &a) // A response that is truncated or is not an object provides no details.
	switch {
	case w.code == http.StatusAccepted, w.code < http.StatusMultipleChoices && w.Header().Get(headerBegun) != "":
		return ft.OutcomeBegun, ""
	case w.code < http.StatusMultipleChoices:
		return ft.OutcomeDone, sanitizeText(a.Text)
	case a.Code == "":
		return ft.FaultFailed.String(), http.StatusText(w.code)
	}
	return sanitizeText(a.Code), sanitizeText(a.Error)
}

// describeRequest returns a one-line description of the request, and the author and the reason given in its body.
func (q *auditTrail) describeRequest() (text, by, reason string) {
	if q.auditName == "" {
		return sanitizeText(q.request.Method + " " + q.request.URL.Path), "", ""
	}
	words := []string{q.auditName}
	for _, name := range []string{"id", "name", "guest", "host", "pattern"} {
		if v := q.request.PathValue(name); v != "" {
			words = append(words, quoteIfNeeded(v))
		}
	}
	d := json.NewDecoder(bytes.NewReader(q.body.bytes()))
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return sanitizeText(strings.Join(words, " ")), "", ""
	}
	for d.More() {
		key, err := d.Token()
		var v any
		if err != nil || d.Decode(&v) != nil {
			break // The captured body is truncated here.
		}
		s, _ := v.(string)
		if key == "do" && q.auditName == operation {
			words[0] = quoteIfNeeded(s)
			continue
		}
		if q.auditName == "config" && (key == "set" || key == "unset") {
			words = append(append(words, key.(string)), settingWords(v)...)
			continue
		}
		switch key {
		case "by":
			by = s
		case "reason":
			reason = sanitizeText(s)
		case "target":
			words = append(words, quoteIfNeeded(s))
		case "goal", "certificate", "trust", "signature", "name": // These fields are too long or are already included.
		case "for_s":
			if n, ok := v.(float64); ok {
				words = append(words, "for="+(time.Duration(n)*time.Second).String())
			}
		default:
			words = append(words, key.(string)+"="+formatValue(v))
		}
	}
	return sanitizeText(strings.Join(words, " ")), by, reason
}

// settingWords describes the settings that a request sets, as KEY=VALUE, or the keys that it unsets.
func settingWords(v any) (words []string) {
	values, _ := v.(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		words = append(words, quoteIfNeeded(key)+"="+formatValue(values[key]))
	}
	keys, _ := v.([]any)
	for _, key := range keys {
		words = append(words, formatValue(key))
	}
	return words
}

// quoteIfNeeded returns s in quotes if it is empty, or contains spaces, quotes or unprintable characters.
func quoteIfNeeded(s string) string {
	needsQuotes := func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) || r == '"' }
	if s == "" || strings.ContainsFunc(s, needsQuotes) {
		return strconv.Quote(s)
	}
	return s
}

// formatValue formats a decoded JSON value for the audit log.
func formatValue(v any) string {
	if s, ok := v.(string); ok {
		return quoteIfNeeded(s)
	}
	b, err := encode(v)
	if err != nil {
		return "?" // cannot happen: it was just decoded from JSON
	}
	return strings.TrimSpace(string(b))
}

// sanitizeText makes untrusted text safe for one line of the audit log. It replaces newlines and tabs with spaces, drops other
// unprintable characters and truncates the text to auditTextMax bytes.
func sanitizeText(s string) string {
	s = strings.Map(func(r rune) rune {
		if r == '\n' || r == '\t' {
			return ' '
		}
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, s)
	if len(s) <= auditTextMax {
		return s
	}
	return strings.ToValidUTF8(s[:auditTextMax], "") + "…"
}

// prefixBuffer is a writer that keeps the first auditBodyMax bytes. It needs a mutex because the body of a forwarded request may still be
// being read after the response has been sent.
type prefixBuffer struct {
	mu   sync.Mutex
	data []byte
}

func (h *prefixBuffer) Write(b []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.data = append(h.data, b[:min(len(b), auditBodyMax-len(h.data))]...)
	return len(b), nil
}

func (h *prefixBuffer) bytes() []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.data)
}

// capturingBody is a request body that copies its first bytes to a buffer while it is being read.
type capturingBody struct {
	io.ReadCloser
	prefix *prefixBuffer
}

func (h *capturingBody) Read(b []byte) (int, error) {
	n, err := h.ReadCloser.Read(b)
	_, _ = h.prefix.Write(b[:n]) // never fails
	return n, err
}
