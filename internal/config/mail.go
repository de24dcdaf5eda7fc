package config

import (
	"errors"
	"fmt"
	"net"
	"net/mail"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// The ways in which the connection to a mail server is encrypted.
const (
	MailSTARTTLS    = "starttls"
	MailImplicitTLS = "implicit"
	MailNoTLS       = "none"
)

// Mail says how a receiver gets its mail. Its keys describe the fields.
type Mail struct {
	Server, From       string
	To                 []string
	User, PasswordFile string
	TLS, CAFile        string
}

func (m *Mail) keys() []key {
	return []key{
		{"server", "the SMTP server", str(&m.Server, "host:port", checkMailServer)},
		{"from", "the sender", str(&m.From, "mail address", checkMailAddress)},
		{"to", "the recipients, who share one mail", recipients(&m.To)},
		{"user", "the name for the login; default: there is no login", str(&m.User, "text", checkMailUser)},
		{"password_file", "file with that user's password, which is read for each mail", str(&m.PasswordFile, "path", checkPath)},
		{"tls", "default: implicit on port 465, none on this machine without a login, and otherwise starttls", choice(&m.TLS, MailSTARTTLS, MailImplicitTLS, MailNoTLS)},
		{"ca_file", "file with the CA of the server's certificate; default: the system's CAs", str(&m.CAFile, "path", checkPath)},
	}
}

// Encryption returns the setting tls, or its default.
func (m *Mail) Encryption() string {
	switch {
	case m.TLS != "":
		return m.TLS
	case strings.HasSuffix(m.Server, ":465"):
		return MailImplicitTLS
	case isLoopback(m.Server) && m.User == "":
		return MailNoTLS
	}
	return MailSTARTTLS
}

func (m *Mail) check(has func(key string) bool) error {
	if missing := slices.DeleteFunc([]string{"server", "from", "to"}, has); len(missing) > 0 {
		return fmt.Errorf("%s missing", strings.Join(missing, ", "))
	}
	if has("user") != has("password_file") {
		return errors.New("a login needs both user and password_file")
	}
	if has("user") && m.TLS == MailNoTLS {
		return errors.New(`tls = "none" would send the password in the clear`)
	}
	return nil
}

// recipients is one mail address, or a list of them.
func recipients(p *[]string) value {
	list := texts(p, "mail address, or a list", checkMailAddress)
	return value{want: list.want, show: func() string { return "" }, set: func(v any) error {
		if one, is := v.(string); is {
			v = []any{one}
		}
		err := list.set(v)
		if err == nil && len(*p) == 0 {
			return errors.New("want at least one mail address")
		}
		return err
	}}
}

func checkMailServer(s string) error {
	host, port, _ := net.SplitHostPort(s) // both are empty after an error
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || ft.CheckName(host) != nil && net.ParseIP(host) == nil {
		return fmt.Errorf(`%q is not a host with its port, such as "mail.example.org:587"`, s)
	}
	return nil
}

func checkMailAddress(s string) error {
	if _, err := mail.ParseAddress(s); err != nil {
		return fmt.Errorf(`%q is not one mail address, such as "ops@example.org"`, s)
	}
	return nil
}

func checkMailUser(s string) error {
	if s == "" || text.Line(s) != s {
		return fmt.Errorf("%q is not the name of a user", s)
	}
	return nil
}
