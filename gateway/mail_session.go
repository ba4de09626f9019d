package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/mail"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/emersion/go-smtp"
	"golang.org/x/net/idna"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/gateway/internal/mailtemplate"
)

// maxOtherPeople keeps one comment with invented markers from using up its recipients' budgets.
const maxOtherPeople = 50

// The relay never passes on the upstream's answers, because they quote the real address and the application would log it.
var (
	errNoLogin     = reply(530, 7, 0, "Log in with the id and the secret of the application")
	errNoSender    = reply(550, 7, 1, "The address is not the from of one of this application's senders")
	errNoAlias     = reply(550, 1, 2, "The relay writes only to aliases: a marker, @ and the alias_domain")
	errNoRecipient = reply(550, 1, 1, "This person cannot be written to") // whatever the reason is
	errRate        = reply(450, 7, 1, "The sender is over its rate: try again later")
	errNoCluster   = reply(451, 4, 3, "The cluster does not answer: try again later")
	errBusy        = reply(451, 3, 2, "The relay is busy or stopping: try again later")
)

func reply(code, subject, detail int, text string) *smtp.SMTPError {
	return &smtp.SMTPError{Code: code, EnhancedCode: smtp.EnhancedCode{code / 100, subject, detail}, Message: text}
}

// mailSession is one connection of an application. It holds no address between two commands.
type mailSession struct {
	relay *Relay

	mu         sync.Mutex // go-smtp calls Data from a goroutine of its own for BDAT, and Logout from Close
	app        *Application
	sender     *Sender // nil between two mails
	recipients []cloakroom.Pseudonym
	upstream   *smtp.Client // taken from the pool for one delivery
	usedPool   bool
}

// Mail picks the configured sender whose address is from. An application that has only one sender may give any address.
func (s *mailSession) Mail(from string, _ *smtp.MailOptions) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endMail()
	if s.app == nil {
		return errNoLogin
	}
	senders := slices.DeleteFunc(slices.Clone(s.relay.cfg.Mail.Senders), func(sender *Sender) bool { return sender.Application != s.app.ID })
	s.sender = find(senders, func(sender *Sender) bool { return len(senders) == 1 || strings.EqualFold(sender.from.Address, from) })
	if s.sender == nil {
		return s.count(errNoSender)
	}
	s.relay.busy.Add(1)
	if s.relay.stopping.Load() {
		s.endMail()
		return s.count(errBusy)
	}
	return nil
}

// Rcpt accepts an e-mail alias if its person can get mail. A refused recipient also counts against the rate limit.
func (s *mailSession) Rcpt(alias string, _ *smtp.RcptOptions) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	marker, ours := strings.CutSuffix(strings.ToLower(alias), "@"+s.relay.cfg.AliasDomain)
	id, err := cloakroom.ParseMarker(marker)
	switch {
	case s.sender == nil:
		return errNoSender
	case !ours || err != nil:
		return s.count(errNoAlias)
	case slices.Contains(s.recipients, id):
		return nil
	case !s.relay.limiters[s.sender].AllowN(s.relay.now(), 1):
		return s.count(errRate)
	}
	if _, refusal := s.lookUp(id); refusal != nil {
		return s.count(refusal)
	}
	s.recipients = append(s.recipients, id)
	return nil
}

// Data sends each recipient a mail of their own. SMTP has one answer for all of them, so it is 250 only if all were sent.
func (s *mailSession) Data(data io.Reader) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	in := &mailReader{data: data, places: s.relay.large}
	defer in.release()
	template, err := mailtemplate.Parse(in)
	if refusal, ok := errors.AsType[mailtemplate.Refusal](err); ok {
		return s.count(reply(554, 6, 0, refusal.Error()))
	} else if errors.Is(err, smtp.ErrDataTooLarge) {
		return s.count(reply(552, 3, 4, "The mail is over 25 MiB"))
	} else if errors.Is(err, smtp.ErrTooLongLine) {
		return s.count(reply(554, 6, 0, "A line of the mail is over 256 KiB"))
	} else if err != nil || len(s.recipients) == 0 {
		return s.count(errBusy)
	}
	return s.sendToAll(template)
}

// sendToAll tries every recipient. It stops only if it gets no connection, for which each would wait again.
func (s *mailSession) sendToAll(template *mailtemplate.Template) error {
	var failure *smtp.SMTPError
	var unsent []string // positions, from 1
	connected := true
	for i, id := range s.recipients {
		if !connected {
			unsent = append(unsent, fmt.Sprint(i+1))
			continue
		}
		refusal := s.send(template, id)
		if refusal == nil {
			s.relay.metrics.mails.WithLabelValues("sent").Inc()
			continue
		}
		s.count(refusal)
		unsent = append(unsent, fmt.Sprint(i+1))
		if failure == nil || !failure.Temporary() { // after a 5xx, the application would not repeat a deferred copy
			failure = refusal
		}
		connected = !errors.Is(refusal, errNoConnection) && !errors.Is(refusal, errBusy)
	}
	if failure == nil {
		return nil
	} else if len(unsent) == len(s.recipients) {
		return failure
	}
	return &smtp.SMTPError{Code: failure.Code, EnhancedCode: failure.EnhancedCode,
		Message: fmt.Sprintf("%s. The mail was sent to all accepted recipients but number %s", failure.Message, strings.Join(unsent, ","))}
}

// send looks the recipient up again, because they may have been erased since RCPT.
func (s *mailSession) send(template *mailtemplate.Template, id cloakroom.Pseudonym) *smtp.SMTPError {
	cfg := s.relay.cfg
	to, refusal := s.lookUp(id)
	if refusal != nil {
		return refusal
	}
	names := map[cloakroom.Pseudonym]string{}
	if s.sender.OtherPeople == "true" {
		if refusal := s.readOthers(template, id, names); refusal != nil {
			return refusal
		}
	}
	if to.Name != "" {
		names[id] = to.Name
	}
	return s.deliver(to.Address, func(w io.Writer, sevenBit bool) error {
		return template.Write(w, mailtemplate.Copy{From: s.sender.from, To: to.Address, Alias: id.Marker() + "@" + cfg.AliasDomain, Names: names, Now: s.relay.now(),
			Headers: s.sender.Headers, SevenBit: sevenBit, Label: func(id cloakroom.Pseudonym) string { return client.Label(cfg.Mail.Label, id.String()) }})
	})
}

// lookUp returns a recipient's real address and name, with the application as the actor. It reads linearizably, because the first
// mail often follows a sign-up at once.
func (s *mailSession) lookUp(id cloakroom.Pseudonym) (to mail.Address, _ *smtp.SMTPError) {
	cfg := s.relay.cfg.Mail
	query := client.Query{Fields: []string{cfg.AddressField, cfg.NameField}, Form: "plain", Level: cloakroom.Linearizable}
	result, refusal := s.resolve(s.sender.role(), s.app.ID, "", []cloakroom.Pseudonym{id}, query)
	if refusal != nil {
		return to, refusal
	} else if len(result.OverBudget) > 0 {
		return to, errRate
	}
	values := result.Subjects[id]
	parsed, err := mail.ParseAddress(values[cfg.AddressField].Text())
	if err == nil {
		to.Address, err = asciiDomain(parsed.Address)
	}
	if err != nil {
		return to, errNoRecipient
	}
	to.Name = values[cfg.NameField].Text()
	return to, nil
}

// readOthers adds the names that the recipient may see. The read is audited and budgeted with the recipient as the actor.
func (s *mailSession) readOthers(template *mailtemplate.Template, recipient cloakroom.Pseudonym, names map[cloakroom.Pseudonym]string) *smtp.SMTPError {
	people, field := template.People(), s.relay.cfg.Mail.NameField
	people = slices.DeleteFunc(slices.Clone(people[:min(len(people), maxOtherPeople+1)]), func(id cloakroom.Pseudonym) bool { return id == recipient })
	if len(people) == 0 {
		return nil
	}
	budgetKey, shutOut, refusal := s.checkRecipient(recipient)
	if shutOut || refusal != nil {
		return refusal
	}
	query := client.Query{Fields: []string{field}, Level: cloakroom.Linearizable} // under the lease, a slow leader would defer the mail
	result, refusal := s.resolve(mailRole(s.app.ID), recipient.String(), budgetKey, people[:min(len(people), maxOtherPeople)], query)
	if refusal != nil {
		return refusal
	}
	if len(result.OverBudget) > 0 {
		s.relay.metrics.overBudget.WithLabelValues(mailRole(s.app.ID)).Inc()
	}
	for id, values := range result.Subjects {
		if name := values[field].Text(); name != "" {
			names[id] = name
		}
	}
	return nil
}

// checkRecipient returns a person's budget key, and whether they may not sign in, as after a restriction for that purpose.
// If the gateway signs nobody in to the application's domain, it has no token to ask with.
func (s *mailSession) checkRecipient(person cloakroom.Pseudonym) (budgetKey string, shutOut bool, _ *smtp.SMTPError) {
	if s.relay.cluster(roleSession, s.app) == nil {
		return "", false, nil
	}
	stored, err := s.relay.readSignIn(context.Background(), s.app, person)
	if err == nil || errors.Is(err, cloakroom.ErrNotFound) {
		return s.relay.keys.budgetKey(parseSignIn(stored)), err != nil, nil
	}
	s.relay.clusterFailed("mail", err)
	if errors.Is(err, cloakroom.ErrUnauthenticated) || errors.Is(err, cloakroom.ErrDenied) { // then nobody can sign in, but mail must go on
		return "", true, nil
	}
	return "", false, errNoCluster
}

// resolve defers the mail unless every shard has answered, because a mail with a wrong label cannot be corrected.
func (s *mailSession) resolve(role, actor, budgetKey string, ids []cloakroom.Pseudonym, query client.Query) (*client.Resolved, *smtp.SMTPError) {
	result, err := s.relay.cluster(role, s.app).Resolve(asReader(context.Background(), actor, budgetKey), ids, query)
	if err == nil && len(result.Unavailable) > 0 {
		err = cloakroom.ErrUnavailable
	} else if address := s.relay.cfg.Mail.AddressField; err == nil && slices.Contains(result.Withheld, address) {
		err = fmt.Errorf("the grant or the purpose of %s withholds %s", role, address)
	} else if err == nil && len(result.Withheld) > 0 {
		s.relay.log.Warn("a mail lacks its recipient's name, which the grant or the purpose withholds", "role", role)
	}
	if err != nil {
		s.relay.clusterFailed("mail", err)
		return nil, errNoCluster
	}
	return result, nil
}

// count adds a refusal to the metrics and the log, because many applications ignore SMTP errors.
func (s *mailSession) count(refusal *smtp.SMTPError) *smtp.SMTPError {
	outcome := "refused"
	if refusal.Temporary() {
		outcome = "deferred"
	}
	s.relay.metrics.mails.WithLabelValues(outcome).Inc()
	purpose := ""
	if s.sender != nil {
		purpose = s.sender.Purpose
	}
	s.relay.log.Info("a mail was "+outcome, "application", s.app.ID, "purpose", purpose, "reason", refusal.Message)
	return refusal
}

func (s *mailSession) endMail() {
	if s.sender != nil {
		s.relay.busy.Add(-1)
	}
	s.sender, s.recipients = nil, nil
}

// Reset is also called after the answer to a mail.
func (s *mailSession) Reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endMail()
}

// Logout is called when the connection ends.
func (s *mailSession) Logout() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endMail()
	if s.usedPool { // each session closes one connection, so none outlives the last session
		s.upstream = s.relay.pool.takeIdle()
	}
	if s.upstream != nil {
		s.hangUp(true)
		s.relay.pool.release(nil)
	}
	return nil
}

// asciiDomain returns an address with its domain in Punycode, which every mail server takes.
func asciiDomain(address string) (string, error) {
	at := strings.LastIndexByte(address, '@') + 1
	if isASCII(address[at:]) {
		return address, nil
	}
	domain, err := idna.Lookup.ToASCII(strings.ReplaceAll(address[at:], "ẞ", "ss")) // as in Go 1.26; later tables give another domain
	return address[:at] + domain, err
}

func isASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf })
}
