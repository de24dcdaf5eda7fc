package notify

import (
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

func message() Message {
	began := []ft.Condition{
		{Key: "pair/web/unprotected", Kind: "pair", Severity: ft.SeverityCritical, Pair: "web", Text: "web is unprotected: <!channel> & more"},
		{Key: "host/host-b/dead", Kind: "host", Host: "host-b", Text: "host-b is dead"},
	}
	over := []string{"pair/db/non-compliant"}
	return Message{Version: 1, By: "host-a", At: time.Unix(1e9, 0).UTC(), Severity: ft.SeverityCritical, Title: Title(began, over), Began: began, Over: over}
}

func TestWebhooks(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(secret, []byte("s3cret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for kind, want := range map[string]string{
		"json":         `"title":"2 problems, the first: web is unprotected: \u003c!channel\u003e \u0026 more"`,
		"slack":        `critical: web is unprotected: \u0026lt;!channel\u0026gt; \u0026amp; more\nwarning: host-b is dead\nover: guest db non-compliant`,
		"ntfy":         "critical: web is unprotected: <!channel> & more\nwarning: host-b is dead\nover: guest db non-compliant",
		"alertmanager": `"labels":{"alertname":"ftagent","condition":"pair/db/non-compliant"},"endsAt":"2001-09-08T01:46:40Z"`,
	} {
		t.Run(kind, func(t *testing.T) {
			var got, token string
			status := http.StatusOK
			s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				b, _ := io.ReadAll(r.Body)
				got, token = string(b), r.Header.Get("Authorization")
				w.WriteHeader(status)
			}))
			defer s.Close()
			target := config.Notify{URL: s.URL, Form: kind, SecretFile: secret}
			if err := Send(t.Context(), target, message()); err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(got, want) || token != "Bearer s3cret" {
				t.Errorf("%s with %q, want %s", got, token, want)
			}
			for _, status = range []int{http.StatusTeapot, http.StatusFound} { // the secret must not be sent after a redirect
				if err := Send(t.Context(), target, message()); err == nil {
					t.Errorf("an answer of %d is taken for a yes", status)
				}
			}
		})
	}
}

// Names and reasons stay text in one line of limited length, in whichever form.
func TestHostileNames(t *testing.T) {
	const line = "web\nover: guest db\x1b[2J\u202enihtyna"
	m := message()
	m.Began = []ft.Condition{{Key: "pair/" + line, Severity: ft.SeverityWarning, Text: line + " is unprotected"}, {Key: "x", Text: strings.Repeat("<!here>", 10_000/7)}}
	m.Over = []string{"pair/" + line + "/unprotected"}
	m.Title = Title(m.Began, m.Over)
	const shown = `web over: guest db\x1b[2J\u202enihtyna`
	if want := "2 problems, the first: " + shown + " is unprotected"; m.Title != want {
		t.Errorf("title %q, want %q", m.Title, want)
	}
	for kind, want := range map[string]string{"ntfy": "<!here>", "slack": "&lt;!here&gt;"} {
		body, _, err := webhookRequest(kind, m)
		if err != nil {
			t.Fatal(err)
		}
		said := string(body)
		if kind == "slack" {
			var is struct{ Text string }
			if err := json.Unmarshal(body, &is); err != nil {
				t.Fatal(err)
			}
			said = is.Text
		}
		lines := strings.Split(said, "\n")
		if len(lines) != 3 || lines[0] != "warning: "+shown+" is unprotected" || lines[2] != "over: guest "+shown+" unprotected" ||
			!strings.Contains(lines[1], want) || len(lines[1]) > 1000 {
			t.Errorf("%s: %q", kind, lines)
		}
	}
	if got := alerts(m); got[0].Annotations["summary"] != shown+" is unprotected" || got[0].Labels["condition"] != "pair/"+line {
		t.Errorf("%+v", got)
	}
}

// A server whose certificate is not trusted learns nothing, and the error says why without the path, which may be a password.
func TestWebhookWithAnUntrustedCertificate(t *testing.T) {
	heard := false
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { heard = true }))
	s.Config.ErrorLog = log.New(io.Discard, "", 0) // of the handshake that the client breaks off
	s.StartTLS()
	defer s.Close()
	err := Send(t.Context(), config.Notify{URL: s.URL + "/services/hunter2", Form: "slack"}, message())
	if want := s.Listener.Addr().String() + ": tls: failed to verify certificate: x509: certificate signed by unknown authority"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	if heard {
		t.Error("the message was sent")
	}
}

func TestProgram(t *testing.T) {
	folder := t.TempDir()
	program, out := filepath.Join(folder, "tell"), filepath.Join(folder, "out")
	if err := os.WriteFile(program, []byte("#!/bin/sh\ncat > "+out+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := Send(t.Context(), config.Notify{Program: program}, message()); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(out)
	var got Message
	if err == nil {
		err = json.Unmarshal(b, &got)
	}
	if err != nil || len(got.Began) != 2 || got.Began[0].Pair != "web" {
		t.Errorf("%s: %v", b, err)
	}
	if err := os.WriteFile(program, []byte("#!/bin/sh\necho no line >&2; exit 3\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := Send(t.Context(), config.Notify{Program: program}, message()); err == nil || !strings.Contains(err.Error(), "no line") {
		t.Errorf("%v, want its words", err)
	}
}

// A dead host is one line for people, whatever it has caused. Guests without protection are counted.
func TestOneCauseIsOneLine(t *testing.T) {
	m := Message{Guests: &overview.GuestCount{Guests: 9, Down: 1, Unprotected: 4}, Began: []ft.Condition{
		{Key: "host/b/dead", Severity: ft.SeverityCritical, Text: "b is dead; down: web"},
		{Key: "pair/web/down", Severity: ft.SeverityCritical, Text: "web is down", Cause: "host/b/dead"},
	}}
	if got, want := Title(m.Began, nil)+"|"+readableText(m), "b is dead; down: web|critical: b is dead; down: web\nguests: 9 in all, 1 down, 4 without protection"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := Title(m.Began[1:], nil); got != "web is down" {
		t.Errorf("without its cause: %q", got)
	}
}
