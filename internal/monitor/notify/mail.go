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

// connectWithin is shorter than ftctl's wait for an answer, so that a test names a firewall that drops the packets.
const connectWithin = 7 * time.Second

// partialDelivery reports a mail that has reached only some of its recipients. Do not repeat the mail to all of them.
type partialDelivery struct{ mailResult }

func (e *partialDelivery) Error() string {
	return "only some recipients have got the mail: " + e.err.Error()
}

// mailResult is what has become of one mail.
type mailResult struct {
	delivered int      // the number of recipients for which the server has accepted the mail
	deferred  []string // the recipients for which a later attempt may succeed
	err       error    // nil: the server has accepted the mail for all recipients
}

func sendMail(ctx context.Context, settings *config.Mail, m Message) error {
	result := submitMail(ctx, settings, m)
	if result.err != nil && result.delivered > 0 {
		return &partialDelivery{result}
	}
	return result.err
}

// submitMail sends one mail to all recipients, because servers limit the mails per minute. It speaks SMTP itself, because the library
// drops the whole mail if the server refuses one recipient.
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
	defer func() { _ = client.CloseWithSMTPClient(session) }() // the server has answered for the mail
	result, err := transmit(session, message, settings.To)
	if err != nil {
		result = failed(err)
	}
	if result.err != nil {
		result.err = fmt.Errorf("%s: %w", settings.Server, result.err)
	}
	return result
}

// transmit returns an error if the mail as a whole has failed. to has the message's recipients as the settings spell them.
func transmit(session *smtp.Client, message *mail.Msg, to []string) (result mailResult, err error) {
	sender, noSender := message.GetSender(false)
	addresses, noRecipients := message.GetRecipients()
	if err := cmp.Or(noSender, noRecipients); err != nil {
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

// isFinalRefusal tells a server's permanent refusal from a temporary one, such as greylisting or a full mailbox.
func isFinalRefusal(err error) bool {
	const firstFinalCode = 500
	answer, is := errors.AsType[*textproto.Error](err)
	return is && answer.Code >= firstFinalCode
}

func compose(settings *config.Mail, m Message) (*mail.Msg, error) {
	subject := "[ftagent] " + m.Title
	if len(m.Began) > 0 {
		subject = fmt.Sprintf("[ftagent] %v: %s", m.Severity, m.Title)
	}
	body := fmt.Sprintf("%s\n\nFrom ftagent on %s, at %s.\n", forPeople(m), m.By, m.At.Local().Format("2006-01-02 15:04:05 MST"))
	message := mail.NewMsg(mail.WithNoDefaultUserAgent())
	if err := errors.Join(message.From(settings.From), message.To(settings.To...)); err != nil {
		return nil, err
	}
	if !m.At.IsZero() {
		message.SetDateWithValue(m.At.Local()) // so a deferred alarm is sorted before the mail that ends it
	}
	message.Subject(oneLine(subject))
	message.SetGenHeader("Auto-Submitted", "auto-generated") // RFC 3834: no notice of absence answers it
	message.SetBodyString(mail.TypeTextPlain, body)
	return message, nil
}

// mailClient returns a client whose connection is closed when ctx ends. The library would leave it open after a refused login.
func mailClient(ctx context.Context, settings *config.Mail) (*mail.Client, error) {
	host, _, err := net.SplitHostPort(settings.Server)
	if err != nil {
		return nil, err
	}
	secure := &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	if secure.RootCAs, err = readAuthorities(settings.CAFile); err != nil {
		return nil, err
	}
	dial := func(context.Context, string, string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: connectWithin}).DialContext(ctx, "tcp", settings.Server)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() }) // it may be closed already
		if settings.Encryption() == config.MailImplicitTLS {
			return tls.Client(conn, secure), nil
		}
		return conn, nil
	}
	startTLS := mail.NoTLS
	if settings.Encryption() == config.MailSTARTTLS {
		startTLS = mail.TLSMandatory
	}
	options := []mail.Option{mail.WithDialContextFunc(dial), mail.WithTLSConfig(secure), mail.WithTLSPolicy(startTLS), mail.WithTimeout(Timeout)}
	if settings.User != "" {
		password, err := ReadSecret(settings.PasswordFile)
		if err != nil {
			return nil, fmt.Errorf("its password: %w", err)
		}
		// Servers also offer methods that their store of passwords cannot serve. These two work wherever they are offered.
		options = append(options, mail.WithOpportunisticSMTPAuth(mail.SMTPAuthPlain, mail.SMTPAuthLogin), mail.WithUsername(settings.User), mail.WithPassword(password))
	}
	return mail.NewClient(host, options...)
}

// readAuthorities returns nil, which stands for the system's CAs, if no file is named.
func readAuthorities(file string) (*x509.CertPool, error) {
	if file == "" {
		return nil, nil
	}
	content, err := text.ReadFile(file)
	if content, err = text.PEMText("CA", file, content, err); err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(content) {
		return nil, errors.New(file + " has no certificate in PEM format")
	}
	return pool, nil
}
