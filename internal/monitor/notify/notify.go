// Package notify sends notifications about problems to receivers. A receiver is a list of mail recipients, a program, or a
// webhook such as Slack, ntfy or Alertmanager.
package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"
	"unicode/utf8"

	"ftagent/internal/base/text"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// Message is a notification. It lists the problems that have begun or ended since the previous notification.
type Message struct {
	Version  int                  `json:"version"`
	Cluster  string               `json:"cluster,omitempty"` // ID of the cluster
	By       ft.HostID            `json:"by"`                // the leader, or the host or archive that cannot reach a leader
	At       time.Time            `json:"at"`                // when the message was sent, by the clock of `by`
	Severity ft.Severity          `json:"severity"`          // the highest severity in `began`
	Title    string               `json:"title"`             // a summary in one line
	Began    []ft.Condition       `json:"began"`             // the problems that began since the last message
	Over     []string             `json:"over"`              // the keys of the problems that ended since the last message
	Guests   *overview.GuestCount `json:"guests,omitempty"`  // the current number of guests by state and protection
	// Labelled lists, by the key of a problem, the severity labels under which Alertmanager may already have it. For a key that
	// is not in the map, any label is possible.
	Labelled map[string][]string `json:"-"`
}

// Timeout is the time limit for one attempt to deliver a message.
const Timeout = 15 * time.Second

// listedMax is the maximum number of conditions that a human-readable notification lists.
const listedMax = 10

// lineMax is the maximum length of one condition in a human-readable notification, in characters. Slack and ntfy reject or
// truncate long messages.
const lineMax = 300

// Title summarises the changes in one line.
func Title(began []ft.Condition, over []string) string {
	switch began = rootCauses(began); {
	case len(began) == 1:
		return oneLine(began[0].Text)
	case len(began) > 0:
		return fmt.Sprintf("%d problems, the first: %s", len(began), oneLine(began[0].Text))
	case len(over) == 1:
		return "over: " + keyWords(over[0])
	}
	return fmt.Sprintf("over: %s and %d more", keyWords(over[0]), len(over)-1)
}

// rootCauses omits each condition whose cause is also in the list, because the text of the cause covers it.
func rootCauses(all []ft.Condition) []ft.Condition {
	has := make(map[string]bool, len(all))
	for _, c := range all {
		has[c.Key] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(c ft.Condition) bool { return c.Cause != "" && has[c.Cause] })
}

// keyWords turns the key of a condition into words. For example, pair/web/unprotected becomes "guest web unprotected".
func keyWords(key string) string {
	if rest, isPair := strings.CutPrefix(key, ft.ConditionPair+"/"); isPair {
		key = "guest/" + rest
	}
	return oneLine(strings.Join(strings.FieldsFunc(key, func(r rune) bool { return r == '/' }), " "))
}

// Send makes one attempt to deliver a message to a receiver. After an error, the message may or may not have arrived.
func Send(ctx context.Context, receiver config.Notify, m Message) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	if receiver.Mail != nil {
		return sendMail(ctx, receiver.Mail, m)
	}
	if receiver.Program != "" {
		return runProgram(ctx, receiver.Program, m)
	}
	body, header, err := webhookRequest(receiver.Form, m)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, receiver.URL, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header = header
	if receiver.SecretFile != "" {
		secret, err := ReadSecret(receiver.SecretFile)
		if err != nil {
			return fmt.Errorf("read the secret: %w", err)
		}
		r.Header.Set("Authorization", "Bearer "+secret)
	}
	// Redirects are not followed, so that the secret is not sent anywhere else.
	c := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	answer, err := c.Do(r)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return fmt.Errorf("%s: %w", r.URL.Host, failed.Err) // Name only the host, because the path of a webhook's URL is often its password.
	}
	if err != nil {
		return err
	}
	defer func() { _ = answer.Body.Close() }() // everything needed has been read
	text, _ := io.ReadAll(io.LimitReader(answer.Body, 200))
	if answer.StatusCode/100 != 2 {
		return fmt.Errorf("the webhook returned %s: %q", answer.Status, text)
	}
	return nil
}

// ReadSecret returns the token or password in a file, without the white space or byte order mark that an editor may have added.
func ReadSecret(file string) (string, error) {
	content, err := text.ReadFile(file)
	if err != nil {
		return "", err
	}
	secret := strings.TrimSpace(string(content))
	if secret == "" {
		return "", errors.New(file + " is empty")
	}
	if !utf8.ValidString(secret) || strings.ContainsFunc(secret, unicode.IsControl) {
		return "", errors.New(file + ": want one line of plain text in UTF-8")
	}
	return secret, nil
}

// runProgram passes a message to a program, as JSON on its standard input. When ctx is done, it kills the program and its child
// processes.
func runProgram(ctx context.Context, program string, m Message) error {
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	c := exec.CommandContext(ctx, program)
	c.Stdin = bytes.NewReader(append(b, '\n'))
	c.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"}
	c.Dir = "/"
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }
	c.WaitDelay = time.Second
	var out bytes.Buffer
	c.Stdout, c.Stderr = &out, &out
	if err := c.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		output := out.String()
		return fmt.Errorf("%s (%w): %q", program, err, output[:min(len(output), 200)])
	}
	return nil
}

// webhookRequest returns the body and header of a webhook request in the given format. The default format is the message as JSON.
func webhookRequest(kind string, m Message) (body []byte, header http.Header, err error) {
	header = http.Header{"Content-Type": {"application/json"}}
	switch kind {
	case "slack":
		body, err = json.Marshal(map[string]string{"text": slackText(m)})
	case "ntfy":
		priority := "high"
		if m.Severity == ft.SeverityCritical && len(m.Began) > 0 {
			priority = "urgent"
		}
		if len(m.Began) == 0 {
			priority = "default"
		}
		header = http.Header{"Content-Type": {"text/plain; charset=utf-8"}, "Title": {"ftagent"}, "Priority": {priority}}
		body = []byte(readableText(m))
	case "alertmanager":
		body, err = json.Marshal(alerts(m))
	default:
		body, err = json.Marshal(m)
	}
	return body, header, err
}

// readableText formats a message as plain text, with one line per cause and per resolved problem.
func readableText(m Message) string {
	var b strings.Builder
	began := rootCauses(m.Began)
	for i, c := range began {
		if i == listedMax {
			fmt.Fprintf(&b, "and %d more\n", len(began)-listedMax)
			break
		}
		fmt.Fprintf(&b, "%v: %s\n", c.Severity, oneLine(c.Text))
	}
	over := m.resolvedKeys()
	for i, key := range over {
		if i == listedMax {
			fmt.Fprintf(&b, "and %d more are over\n", len(over)-listedMax)
			break
		}
		fmt.Fprintf(&b, "over: %s\n", keyWords(key))
	}
	if n := m.Guests; n != nil && n.Down+n.Unprotected > 0 {
		fmt.Fprintf(&b, "guests: %d in all, %d down, %d without protection\n", n.Guests, n.Down, n.Unprotected)
	}
	return strings.TrimSpace(b.String())
}

// oneLine joins a text into one line, escapes control characters, and truncates it to lineMax.
func oneLine(s string) string {
	s = strings.Join(strings.Fields(text.Visible(s)), " ")
	if all := []rune(s); len(all) > lineMax {
		return string(all[:lineMax]) + "…"
	}
	return s
}

// slackText formats a message for Slack, and escapes what Slack would interpret as a link, mention or channel.
func slackText(m Message) string {
	return strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(readableText(m))
}
