package config

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"ftagent/internal/ft"
)

// The names of the two lists of tables whose entries are notification receivers. Mail receivers have their own list.
const (
	notifyTable = "notify"
	mailTable   = "mail"
)

// Notify is one notification receiver, from a [[notify]] or [[mail]] entry.
type Notify struct {
	Name       string
	Program    string `json:",omitempty"` // a program that reads the message as JSON
	URL        string `json:",omitempty"` // a URL to send the message to, instead of Program
	Form       string `json:",omitempty"` // format of the message: json, alertmanager, slack, ntfy
	SecretFile string `json:",omitempty"`
	Severity   ft.Severity
	Kinds      []string `json:",omitempty"` // empty means all kinds
	After      time.Duration
	Mail       *Mail `json:",omitempty"` // nil for a [[notify]] entry
}

const defaultNotifyAfter = 30 * time.Second

// newReceiver returns a receiver with the defaults of the given table, which is notifyTable or mailTable.
func newReceiver(table string) *Notify {
	if table == mailTable {
		return &Notify{After: defaultNotifyAfter, Mail: new(Mail)}
	}
	return &Notify{Form: "json", After: defaultNotifyAfter}
}

// Receivers returns all [[notify]] and [[mail]] entries.
func (c *Config) Receivers() []Notify { return slices.Concat(c.Notify, c.Mail) }

// Public returns the part of the receiver's settings that is shared with other hosts. It excludes addresses and secrets.
func (n Notify) Public() ft.Receiver {
	return ft.Receiver{Name: n.Name, Form: n.Form, Severity: n.Severity, Kinds: n.Kinds, After: n.After}
}

func (n *Notify) keys() []key {
	kinds := stringList(&n.Kinds, "list of "+strings.Join(ft.ConditionKinds(), ", "), func(s string) error {
		if !slices.Contains(ft.ConditionKinds(), s) {
			return fmt.Errorf("%q is not a valid kind: want %s", s, strings.Join(ft.ConditionKinds(), ", "))
		}
		return nil
	})
	kinds.show = func() string { return "" } // default: all kinds
	name := key{"name", "A name for this receiver, as used in `ftctl notify test`", str(&n.Name, "name", ft.CheckName)}
	transport := []key{
		{"program", "Program that receives the message as JSON on standard input. Set either `program` or `url`", str(&n.Program, "path", checkPath)},
		{"url", "URL that the message is sent to with POST. It must use https, unless it points to this machine", str(&n.URL, "URL", checkWebhook)},
		{"form", "Format of the message that is sent to `url`", choice(&n.Form, "json", "alertmanager", "slack", "ntfy")},
		{"secret_file", "File with a token, which is sent in the header `Authorization: Bearer`", str(&n.SecretFile, "path", checkPath)},
	}
	if n.Mail != nil {
		transport = n.Mail.keys()
	}
	return slices.Concat([]key{name}, transport, []key{
		{"severity", "Minimum severity to report", enum(&n.Severity, "warning, critical")},
		{"kinds", "Report only these kinds of problems. By default, all kinds are reported", kinds},
		{"after", "Report a problem only after it has lasted this long", duration(&n.After, "s", 0, 24*time.Hour)},
	})
}

// check returns the first mistake in the combination of a receiver's keys. isSet reports whether the file sets a key, even if
// to an invalid value.
func (n *Notify) check(others []Notify, isSet func(key string) bool) error {
	switch {
	case !isSet("name"):
		return errors.New(`name missing: choose a name, such as "pager"`)
	case n.Name != "" && slices.ContainsFunc(others, func(o Notify) bool { return o.Name == n.Name }):
		return fmt.Errorf("%s is defined twice", n.Name)
	case n.Mail != nil:
		return n.Mail.check(isSet)
	case isSet("program") == isSet("url"):
		return errors.New("set exactly one of program and url")
	}
	return nil
}

// decodeReceivers decodes [[notify]] or [[mail]].
func (d *decoder) decodeReceivers(table string, into *[]Notify, p toml.Primitive) {
	for i, fields := range d.list(table, "receiver of notifications", p) {
		entry := fmt.Sprintf("%s[%d]", table, i)
		d.mistakes.lines[entry] = d.lineOfEntry(entry, fields)
		n := newReceiver(table)
		d.decodeFields(entry, fields, n.keys())
		if err := n.check(d.config.Receivers(), func(key string) bool { _, has := fields[key]; return has }); err != nil {
			d.mistakes.add(entry, "%v", err)
		}
		*into = append(*into, *n)
	}
}

// takeReceivers decodes the notification receivers of an archive, and deletes their tables from given.
func (a *Archive) takeReceivers(given map[string]any, file string) (errs []error) {
	for _, table := range []string{notifyTable, mailTable} {
		entries, isList := given[table].([]map[string]any)
		if !isList && given[table] != nil {
			errs = append(errs, fmt.Errorf("%s: write [[%s]] above each receiver of notifications", file, table))
		}
		delete(given, table)
		for i, fields := range entries {
			n := newReceiver(table)
			where := fmt.Sprintf("[[%s]] %d of %s", table, i+1, file)
			errs = append(errs, setKeys(n.keys(), fields, where)...)
			if err := n.check(a.Receivers, func(key string) bool { return fields[key] != nil }); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", where, err))
			}
			a.Receivers = append(a.Receivers, *n)
		}
	}
	return errs
}

// NotifyReference returns the fields of [[notify]].
func NotifyReference() []Setting { return newReceiver(notifyTable).reference() }

// MailReference returns the fields of [[mail]].
func MailReference() []Setting { return newReceiver(mailTable).reference() }

func (n *Notify) reference() (all []Setting) {
	for _, k := range n.keys() {
		all = append(all, Setting{Key: k.name, Values: k.value.accepted, Default: k.value.show(), Text: k.doc})
	}
	return all
}

// checkWebhook requires TLS, except for URLs on this machine.
func checkWebhook(s string) error {
	u, err := url.Parse(s)
	if err == nil && slices.Contains([]string{"smtp", "smtps", "mailto"}, u.Scheme) {
		return errors.New("a mail receiver needs its own table: write [[mail]] with server, from and to")
	}
	if err != nil || u.Host == "" || u.User != nil {
		return fmt.Errorf("%q is not a URL such as https://example.org/hook", s)
	}
	localHTTP := u.Scheme == "http" && isLoopback(net.JoinHostPort(u.Hostname(), "80"))
	if u.Scheme != "https" && !localHTTP {
		return fmt.Errorf("%q would send messages unencrypted: use https", s)
	}
	return nil
}
