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

// The encryption modes for the connection to a mail server.
const (
	MailSTARTTLS    = "starttls"
	MailImplicitTLS = "implicit"
	MailNoTLS       = "none"
)

// Mail contains the SMTP settings of a [[mail]] receiver. The descriptions in its keys method document the fields.
type Mail struct {
	Server, From       string
	To                 []string
	User, PasswordFile string
	TLS, CAFile        string
}

func (m *Mail) keys() []key {
	return []key{
		{"server", "The SMTP server", str(&m.Server, "host:port", checkMailServer)},
		{"from", "The sender's address", str(&m.From, "mail address", checkMailAddress)},
		{"to", "The recipients. One message is sent to all of them", recipients(&m.To)},
		{"user", "User name for SMTP authentication. By default, no authentication is used", str(&m.User, "text", checkMailUser)},
		{"password_file", "File with the user's password. It is read again for each message", str(&m.PasswordFile, "path", checkPath)},
		{"tls", "How the connection is encrypted. The default is `implicit` on port 465, `none` for a server on this machine without authentication, and `starttls` otherwise", choice(&m.TLS, MailSTARTTLS, MailImplicitTLS, MailNoTLS)},
		{"ca_file", "File with the CA that signed the server's certificate. By default, the system's CAs are trusted", str(&m.CAFile, "path", checkPath)},
	}
}

// Encryption returns the encryption mode, which is the tls setting or else its default for this server.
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

// check returns an error if required keys are missing or conflict. isSet reports whether the file sets a key.
func (m *Mail) check(isSet func(key string) bool) error {
	if missing := slices.DeleteFunc([]string{"server", "from", "to"}, isSet); len(missing) > 0 {
		return fmt.Errorf("%s missing", strings.Join(missing, ", "))
	}
	if isSet("user") != isSet("password_file") {
		return errors.New("a login needs both user and password_file")
	}
	if isSet("user") && m.TLS == MailNoTLS {
		return errors.New(`tls = "none" would send the password in the clear`)
	}
	return nil
}

// recipients returns the parser for a setting that takes one mail address or a list of them.
func recipients(p *[]string) value {
	list := stringList(p, "mail address, or a list", checkMailAddress)
	return value{accepted: list.accepted, shape: valueOrList, show: func() string { return "" }, set: func(v any) error {
		if one, isString := v.(string); isString {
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
	number, err := strconv.ParseUint(port, 10, 16)
	validHost := ft.CheckName(host) == nil || net.ParseIP(host) != nil
	if err != nil || number == 0 || !validHost {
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
		return fmt.Errorf("%q is not a valid user name", s)
	}
	return nil
}
