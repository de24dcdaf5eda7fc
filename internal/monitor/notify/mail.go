package notify

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/textproto"
	"strings"
	"time"

	"github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/smtp"

	"ftagent/internal/base/text"
	"ftagent/internal/config"
)

// connectTimeout is the timeout for connecting to a mail server. It is shorter than ftctl's own timeout, so that ftctl notify
// test can show the real error when a firewall drops the packets.
const connectTimeout = 7 * time.Second

// partialDelivery is the error for a mail that has reached only some of its recipients. The caller must not resend the mail to
// all of them.
type partialDelivery struct{ mailResult }

func (e *partialDelivery) Error() string {
	return "only some recipients have received the mail: " + e.err.Error()
}

// mailResult is the outcome of sending one mail.
type mailResult struct {
	delivered int      // the number of recipients for which the server has accepted the mail
	deferred  []string // the recipients for which a later attempt may succeed
	err       error    // nil if the server has accepted the mail for all recipients
}

// sendMail sends a message by mail. It returns a *partialDelivery if the server accepts only some recipients.
func sendMail(ctx context.Context, settings *config.Mail, m Message) error {
	result := submitMail(ctx, settings, m)
	if result.err != nil && result.delivered > 0 {
		return &partialDelivery{result}
	}
	return result.err
}

// submitMail sends a single mail to all recipients, because servers limit the number of mails per minute. It issues the SMTP
// commands itself, because the mail library abandons the whole mail if the server refuses one recipient.
func submitMail(ctx context.Context, settings *config.Mail, m Message) mailResult {
	failed := func(err error) mailResult { return mailResult{deferred: settings.To, err: err} }
	message, err := compose(settings, m)
	if err != nil {
		return failed(err)
	}
	client, err := mailClient(ctx, settings)
	if err != nil {
		return failed(err)
	}
	session, err := client.DialToSMTPClientWithContext(ctx)
	if err != nil {
		return failed(fmt.Errorf("%s: %w", settings.Server, cmp.Or(ctx.Err(), err)))
	}
	defer func() { _ = client.CloseWithSMTPClient(session) }() // The outcome of the mail is already known, so an error does not matter.
	result, err := transmit(session, message, settings.To)
	if err != nil {
		result = failed(err)
	}
	if result.err != nil {
		result.err = fmt.Errorf("%s: %w", settings.Server, result.err)
	}
	return result
}

// transmit sends a mail in an SMTP session. It returns an error if the mail as a whole has failed, and reports refused
// recipients in the result. to lists the message's recipients as they are written in the settings.
func transmit(session *smtp.Client, message *mail.Msg, to []string) (result mailResult, err error) {
	// false requests the bare address, without a display name
	sender, senderErr := message.GetSender(false)
	addresses, recipientsErr := message.GetRecipients()
	if err := cmp.Or(senderErr, recipientsErr); err != nil {
		return result, err
	}
	if err := session.Mail(sender); err != nil {
		return result, err
	}
	var refusals []string
	for i, address := range addresses {
		err := session.Rcpt(address)
		if err == nil {
			result.delivered++
			continue
		}
		refusals = append(refusals, fmt.Sprintf("%s (%v)", to[i], err))
		if !isFinalRefusal(err) {
			result.deferred = append(result.deferred, to[i])
		}
	}
	if len(refusals) > 0 {
		result.err = errors.New("not accepted for " + strings.Join(refusals, ", "))
	}
	if result.delivered == 0 {
		return result, nil
	}
	data, err := session.Data()
	if err != nil {
		return result, err
	}
	if _, err := message.WriteTo(data); err != nil {
		return result, err
	}
	return result, data.Close()
}

// isFinalRefusal reports whether an SMTP error is permanent. Greylisting and a full mailbox are examples of temporary errors.
func isFinalRefusal(err error) bool {
	const firstFinalCode = 500
	answer, isSMTP := errors.AsType[*textproto.Error](err)
	return isSMTP && answer.Code >= firstFinalCode
}

// compose builds the mail for a message.
func compose(settings *config.Mail, m Message) (*mail.Msg, error) {
	subject := "[ftagent] " + m.Title
	if len(m.Began) > 0 {
		subject = fmt.Sprintf("[ftagent] %v: %s", m.Severity, m.Title)
	}
	body := fmt.Sprintf("%s\n\nFrom ftagent on %s, at %s.\n", readableText(m), m.By, m.At.Local().Format("2006-01-02 15:04:05 MST"))
	message := mail.NewMsg(mail.WithNoDefaultUserAgent())
	if err := errors.Join(message.From(settings.From), message.To(settings.To...)); err != nil {
		return nil, err
	}
	if !m.At.IsZero() {
		message.SetDateWithValue(m.At.Local()) // With its original date, a delayed alarm sorts before the mail that resolves it.
	}
	message.Subject(oneLine(subject))
	message.SetGenHeader("Auto-Submitted", "auto-generated") // RFC 3834: this header suppresses out-of-office replies.
	message.SetBodyString(mail.TypeTextPlain, body)
	return message, nil
}

// mailClient returns a client whose connection is closed when ctx is done. The mail library would leave the connection open
// after a refused login.
func mailClient(ctx context.Context, settings *config.Mail) (*mail.Client, error) {
	host, _, err := net.SplitHostPort(settings.Server)
	if err != nil {
		return nil, err
	}
	tlsConfig := &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	if tlsConfig.RootCAs, err = readAuthorities(settings.CAFile); err != nil {
		return nil, err
	}
	dial := func(context.Context, string, string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", settings.Server)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() }) // The connection may already be closed.
		if settings.Encryption() == config.MailImplicitTLS {
			return tls.Client(conn, tlsConfig), nil
		}
		return conn, nil
	}
	startTLS := mail.NoTLS
	if settings.Encryption() == config.MailSTARTTLS {
		startTLS = mail.TLSMandatory
	}
	options := []mail.Option{mail.WithDialContextFunc(dial), mail.WithTLSConfig(tlsConfig), mail.WithTLSPolicy(startTLS), mail.WithTimeout(Timeout)}
	if settings.User != "" {
		password, err := ReadSecret(settings.PasswordFile)
		if err != nil {
			return nil, fmt.Errorf("read the mail password: %w", err)
		}
		// Servers may advertise authentication methods that their password store does not support. PLAIN and LOGIN work
		// wherever they are advertised.
		options = append(options, mail.WithOpportunisticSMTPAuth(mail.SMTPAuthPlain, mail.SMTPAuthLogin), mail.WithUsername(settings.User), mail.WithPassword(password))
	}
	return mail.NewClient(host, options...)
}

// readAuthorities reads CA certificates from a PEM file. If no file is named, it returns nil, which selects the system's CAs.
func readAuthorities(file string) (*x509.CertPool, error) {
	if file == "" {
		return nil, nil
	}
	content, err := text.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("the CA %s cannot be read: %w", file, text.WithoutPath(err))
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(content) {
		return nil, errors.New(file + " has no certificate in PEM format")
	}
	return pool, nil
}
