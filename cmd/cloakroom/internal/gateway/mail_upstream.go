package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/mail"
	"net/textproto"
	"strings"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
)

var (
	errNoUpstream      = reply(451, 4, 1, "The upstream does not take the mail now: try again later")
	errUpstreamUnknown = reply(451, 4, 2, "The upstream did not confirm the mail, but may have sent it")
	errUpstreamRefused = reply(554, 0, 0, "The upstream refused the recipient or the mail")
)

// deliver hands one mail to the upstream.
func (s *mailSession) deliver(to string, write func(io.Writer) error) *smtp.SMTPError {
	options := &smtp.MailOptions{UTF8: !isASCII(to)}
	if s.upstream != nil && s.upstream.Mail(envelope(s.sender.bounces.Address), options) != nil {
		s.hangUp(false) // the upstream may have closed it meanwhile
	}
	if s.upstream == nil {
		var err error
		if s.upstream, err = s.relay.cfg.Mail.Upstream.connect(s.sender.from.Address); err != nil {
			return s.upstreamFailed("connect", err, errNoUpstream)
		}
		if takes, _ := s.upstream.Extension("SMTPUTF8"); options.UTF8 && !takes {
			return s.upstreamFailed("RCPT", errors.New("the address needs SMTPUTF8"), errUpstreamRefused)
		}
		if err := s.upstream.Mail(envelope(s.sender.bounces.Address), options); err != nil {
			return s.upstreamFailed("MAIL", err, errNoUpstream) // also after 5xx, because the operator can mend that
		}
	}
	if err := s.upstream.Rcpt(envelope(to), nil); err != nil {
		return s.upstreamFailed("RCPT", err, judge(err, errNoUpstream))
	}
	data, err := s.upstream.Data()
	if err == nil {
		err = write(data)
	}
	if err != nil { // without the last dot, the upstream drops what it has
		return s.upstreamFailed("DATA", err, judge(err, errNoUpstream))
	}
	if err := data.Close(); err != nil {
		return s.upstreamFailed("end of data", err, judge(err, errUpstreamUnknown))
	}
	return nil
}

// envelope quotes the local part of an address if it needs that.
func envelope(address string) string {
	return strings.TrimSuffix((&mail.Address{Address: address}).String()[1:], ">")
}

// judge returns our answer for one of the upstream, or noAnswer if err is none.
func judge(err error, noAnswer *smtp.SMTPError) *smtp.SMTPError {
	if answer, ok := errors.AsType[*smtp.SMTPError](err); !ok {
		return noAnswer
	} else if answer.Code/100 == 5 && answer.Code != 530 { // 530 asks for a login
		return errUpstreamRefused
	}
	return errNoUpstream
}

// upstreamFailed ends the connection, and logs the cause without the upstream's text.
func (s *mailSession) upstreamFailed(step string, err error, answer *smtp.SMTPError) *smtp.SMTPError {
	refusal, refused := errors.AsType[*smtp.SMTPError](err)
	s.hangUp(refused)
	if refused {
		err = fmt.Errorf("it answered %d %d.%d.%d", refusal.Code, refusal.EnhancedCode[0], refusal.EnhancedCode[1], refusal.EnhancedCode[2])
	} else if _, quotes := errors.AsType[textproto.ProtocolError](err); quotes {
		err = errors.New("its answer is not SMTP")
	}
	s.relay.log.Warn("the upstream did not take a mail", "step", step, "error", err)
	return answer
}

// hangUp closes the connection to the upstream. Only one that is between two commands can quit.
func (s *mailSession) hangUp(quit bool) {
	if s.upstream != nil && (!quit || s.upstream.Quit() != nil) {
		_ = s.upstream.Close() // every mail has had its answer
	}
	s.upstream = nil
}

// connect returns a client that has logged in. It greets with the domain of from.
func (u *Upstream) connect(from string) (c *smtp.Client, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), u.timeout)
	defer cancel()
	raw, err := dial(ctx, "tcp", u.Address)
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(u.Address)
	conn, config := idleConn{raw, u.timeout}, &tls.Config{ServerName: host}
	switch u.TLS {
	case "off":
		c = smtp.NewClient(conn)
	case "implicit":
		c = smtp.NewClient(tls.Client(conn, config))
	default:
		c, err = smtp.NewClientStartTLS(conn, config)
	}
	if err == nil {
		err = c.Hello(from[strings.LastIndexByte(from, '@')+1:])
	}
	if err == nil && u.Username != "" {
		login := sasl.NewPlainClient("", u.Username, u.password)
		if !c.SupportsAuth(sasl.Plain) && c.SupportsAuth(sasl.Login) {
			login = sasl.NewLoginClient(u.Username, u.password)
		}
		err = c.Auth(login)
	}
	if err != nil {
		_ = raw.Close() // nothing was sent
		return nil, err
	}
	return c, nil
}
