package gateway

import (
	"errors"
	"fmt"
	"io"
	"net/mail"
	"net/textproto"
	"slices"
	"strings"

	"github.com/emersion/go-smtp"
)

var (
	errNoConnection    = reply(451, 4, 1, "The relay cannot connect or log in to the upstream: try again later")
	errNoUpstream      = reply(451, 4, 1, "The upstream does not take the mail now: try again later")
	errUpstreamUnknown = reply(451, 4, 2, "The upstream did not confirm the mail, but may have sent it")
	errUpstreamRefused = reply(554, 0, 0, "The upstream refused the recipient or the mail")
)

// deliver hands one mail to the upstream.
func (s *mailSession) deliver(to string, write func(w io.Writer, sevenBit bool) error) *smtp.SMTPError {
	var ok bool
	if s.upstream, ok = s.relay.pool.acquire(); !ok {
		return errBusy
	}
	defer func() {
		s.relay.pool.release(s.upstream)
		s.upstream, s.usedPool = nil, true
	}()
	options := &smtp.MailOptions{UTF8: !isASCII(to)}
	if s.upstream != nil && s.upstream.Mail(envelope(s.sender.bounces.Address), options) != nil {
		s.hangUp(false) // the upstream may have closed the idle connection, so make a new one
	}
	if s.upstream == nil {
		var err error
		if s.upstream, err = s.relay.cfg.Mail.Upstream.connect(s.sender.from.Address); err != nil {
			return s.upstreamFailed("connect", err, errNoConnection)
		}
		if takes, _ := s.upstream.Extension("SMTPUTF8"); options.UTF8 && !takes {
			return s.upstreamFailed("RCPT", errors.New("the address needs SMTPUTF8"), errUpstreamRefused)
		}
		if err := s.upstream.Mail(envelope(s.sender.bounces.Address), options); err != nil {
			return s.upstreamFailed("MAIL", err, errNoUpstream) // also after 5xx, because the operator can fix that
		}
	}
	if err := s.upstream.Rcpt(envelope(to), nil); err != nil {
		return s.upstreamFailed("RCPT", err, judge(err, errNoUpstream))
	}
	data, err := s.upstream.Data()
	if err == nil {
		eightBit, _ := s.upstream.Extension("8BITMIME")
		err = write(data, !eightBit)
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

// judge translates the upstream's SMTP answer into the relay's own. It returns noAnswer if err is not an SMTP answer.
func judge(err error, noAnswer *smtp.SMTPError) *smtp.SMTPError {
	if answer, ok := errors.AsType[*smtp.SMTPError](err); !ok {
		return noAnswer
	} else if answer.Code/100 == 5 && answer.Code != 530 { // 530 asks for a login
		return errUpstreamRefused
	}
	return errNoUpstream
}

// upstreamFailed ends the connection, and logs the cause.
func (s *mailSession) upstreamFailed(step string, err error, answer *smtp.SMTPError) *smtp.SMTPError {
	refusal, refused := errors.AsType[*smtp.SMTPError](err)
	s.hangUp(refused)
	if refused {
		err = fmt.Errorf("it answered %d %d.%d.%d %s", refusal.Code, refusal.EnhancedCode[0], refusal.EnhancedCode[1], refusal.EnhancedCode[2], redact(refusal.Message))
	} else if _, quotes := errors.AsType[textproto.ProtocolError](err); quotes {
		err = errors.New("its answer is not SMTP")
	}
	s.relay.log.Warn("the upstream did not take a mail", "step", step, "error", err)
	return answer
}

// hangUp closes the connection to the upstream. QUIT can be sent only between two commands.
func (s *mailSession) hangUp(quit bool) {
	if s.upstream != nil && (!quit || s.upstream.Quit() != nil) {
		_ = s.upstream.Close() // every mail has had its answer
	}
	s.upstream = nil
}

// reasonWords are the words of an upstream's answer that may be logged. An answer can quote an address or any part
// of the mail in any encoding, so removing what looks like an address would not be enough.
var reasonWords = strings.Fields(`a accepted access account address addresses again allowed and are as at attachment auth authenticate
	authenticated authentication authorized bad basic be been blacklisted blocked bounce by cannot check client closing command
	concurrent configuration connection connections content could credentials daily data deferred delivery denied disabled dkim
	dmarc dns does domain duplicate ehlo email error exceeded exceeds exist expired failed failure first following for found from
	full greylisted has have header helo host hostname identities illegal in inactive incorrect insufficient invalid ip is large
	later limit limits line list listed local login long mail mailbox many maximum mechanism message messages missing must name
	need no not of on or over owned password paused permission permissions permitted policy quota rate recipient recipients refused
	region rejected relay relaying reputation required sandbox send sendasdenied sender sending server service signature size smtp
	smtpclientauthentication spam spf starttls storage stream such supported suppressed suppression suspended syntax temporarily
	temporary tenant that the this throttling timeout tls to too transaction try unable unauthenticated unavailable unknown
	unsuccessful user username valid verified virus was with your`)

// redact returns the start of an answer, with "..." in place of all but the reasonWords.
func redact(answer string) string {
	words := strings.Fields(answer)
	words = words[:min(len(words), 60)]
	for i, word := range words {
		if !slices.Contains(reasonWords, strings.ToLower(strings.Trim(word, ".,:;()"))) {
			words[i] = "..."
		}
	}
	return strings.Join(slices.Compact(words), " ")
}
