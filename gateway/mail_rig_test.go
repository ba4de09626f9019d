package gateway_test

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/textproto"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/emersion/go-smtp"

	"cloakroom"
	"cloakroom/internal/test/upuser"
)

const mailSchema = `fields:
  - {name: display_name, type: text, purposes: [display], max_retention: 2y}
  - {name: email, type: email, purposes: [contact], max_retention: 2y}
`

const mailFile = `cloakroom: { addresses: [http://%s] }
listen: %s
applications:
  - { id: shop, secret_file: shop.secret }
  - { id: forum, secret_file: shop.secret }
  - { id: wiki, secret_file: shop.secret, domain: wiki }
readers:
  - { who: signed-in, fields: [display_name], budget: 3/24h }
mail:
  listen: %s
  upstream: { address: %s, tls: off }
  senders:
    - { application: shop, from: Shop <orders@shop.example>, bounces: bounces@shop.example, rate: 100000/1h }
    - { application: shop, from: news@shop.example, purpose: newsletter, rate: 3/24h }
    - { application: forum, from: forum@shop.example, other_people: true }
    - { application: wiki, from: wiki@shop.example }
`

// mailRig is a real node, the relay alone as a process, and an upstream.
type mailRig struct {
	*gatewayRig
	relay    *upuser.Program
	address  string
	url      string // if the gateway also signs people in
	upstream *testUpstream
	answers  *upuser.Buffer // all that the relay has answered
}

func newMailRig(t *testing.T) *mailRig {
	m := &mailRig{gatewayRig: &gatewayRig{User: newUser(t)}, address: freePort(t), upstream: newTestUpstream(t), answers: new(upuser.Buffer)}
	m.node = m.Up("--schema", upuser.WriteText(t, m.Home, "schema.yaml", mailSchema))
	upuser.WriteText(t, m.Home, "shop.secret", shopSecret)
	upuser.WriteText(t, m.Home, "gateway.yaml", fmt.Sprintf(mailFile, m.Addrs[0], freePort(t), m.address, m.upstream.Addr))
	m.as("access", "gateway init --config gateway.yaml")
	m.as("access", "principals create officer --action rights,erase,resolve,deposit --all-fields --all-domains --purpose any --out 'my shop/officer.token'")
	m.restart()
	return m
}

// restart starts the relay. Whatever it logs or answers must be free of names and addresses.
func (m *mailRig) restart() {
	if m.relay != nil {
		m.relay.End(os.Interrupt)
	}
	relay := m.Background("cloakroom", "gateway", "run", "--config", "gateway.yaml")
	m.relay = relay
	m.Await(relay, "ready "+cmp.Or(m.url, "smtp://"+m.address))
	m.Cleanup(func() {
		told := relay.Out.String() + relay.Log.String() + m.answers.String()
		if lower := strings.ToLower(told); strings.Contains(lower, "quillfeather") || strings.Contains(told, shopSecret) {
			m.Errorf("the relay told a name, an address or a secret:\n%s", told)
		}
	})
}

func (m *mailRig) run(name string, test func(m *mailRig)) {
	m.T.Run(name, func(t *testing.T) {
		rig, gateway, user := *m, *m.gatewayRig, *m.User
		user.T, gateway.User, rig.gatewayRig = t, &user, &gateway
		test(&rig)
		rig.equal("mails that nobody expected", m.upstream.take(), "")
	})
}

// person deposits somebody whose name and address contain the word that must not appear in any log.
func (m *mailRig) person(name, flags string) cloakroom.Pseudonym {
	return m.personWith(object{"display_name": name + " Quillfeather", "email": strings.ToLower(name) + "@quillfeather.example"}, flags)
}

func (m *mailRig) personWith(values object, flags string) (id cloakroom.Pseudonym) {
	m.Helper()
	text, _ := json.Marshal(values)
	must(m.T, id.UnmarshalText([]byte(m.as("officer", "deposit "+upuser.WriteText(m.T, m.Home, "person.json", string(text))+" "+flags))))
	return id
}

func alias(id cloakroom.Pseudonym) string { return id.Marker() + "@people.invalid" }

// smtpUser is an application's connection to the relay.
type smtpUser struct {
	*mailRig
	conn *textproto.Conn
}

// connect logs in as app, unless that is empty.
func (m *mailRig) connect(app string) *smtpUser {
	m.Helper()
	conn, err := textproto.Dial("tcp", m.address)
	must(m.T, err)
	m.Cleanup(func() { conn.Close() })
	c := &smtpUser{m, conn}
	c.answer()
	c.say("EHLO app")
	if app != "" {
		c.equal("the login", c.say("AUTH PLAIN " + base64Of("\x00"+app+"\x00"+shopSecret))[:3], 235)
	}
	return c
}

func base64Of(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func (c *smtpUser) answer() string {
	code, text, err := c.conn.ReadResponse(0)
	if err != nil {
		return "no answer"
	}
	if code >= 400 || code == 334 {
		fmt.Fprintln(c.answers, text)
	}
	return fmt.Sprint(code, " ", text)
}

// say sends text as it is, and a line end.
func (c *smtpUser) say(text string) string {
	c.conn.W.WriteString(text)
	c.conn.PrintfLine("")
	return c.answer()
}

const accepted = "250 2.0.0 OK: queued"

// send returns the first refusal, or else the answer to the data.
func (c *smtpUser) send(from, data string, to ...cloakroom.Pseudonym) string {
	if refusal := c.begin(from, to...); refusal != "" {
		c.say("RSET")
		return refusal
	}
	return c.finish(data)
}

func (c *smtpUser) begin(from string, to ...cloakroom.Pseudonym) (refusal string) {
	answer := c.say("MAIL FROM:<" + from + "@shop.example>")
	for _, id := range to {
		if answer[0] == '2' {
			answer = c.say("RCPT TO:<" + alias(id) + ">")
		}
	}
	if answer[0] == '2' {
		return ""
	}
	return answer
}

func (c *smtpUser) finish(data string) string {
	c.say("DATA")
	return c.say(data + "\r\n.")
}

// testUpstream is a mail server that fails for some addresses, and quotes them as real ones do.
type testUpstream struct {
	*smtp.Server
	mu        sync.Mutex
	mails     []string
	discard   bool
	greetings atomic.Int64
	slow      chan struct{} // the answer for slow@ waits for it
}

func newTestUpstream(t *testing.T) *testUpstream {
	u := &testUpstream{slow: make(chan struct{})}
	u.Server = smtp.NewServer(smtp.BackendFunc(func(c *smtp.Conn) (smtp.Session, error) {
		u.greetings.Add(1)
		return &upstreamSession{testUpstream: u, conn: c}, nil
	}))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	u.Addr, u.ErrorLog = listener.Addr().String(), log.New(io.Discard, "", 0)
	go u.Serve(listener) // ends with Close
	t.Cleanup(func() { u.Close(); close(u.slow) })
	return u
}

// take returns the new mails, each as "sender recipient body".
func (u *testUpstream) take() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	defer func() { u.mails = nil }()
	return strings.Join(u.mails, " | ")
}

type upstreamSession struct {
	*testUpstream
	conn     *smtp.Conn
	from, to string
}

func (s *upstreamSession) Reset()        { s.from, s.to = "", "" }
func (s *upstreamSession) Logout() error { return nil }

func (s *upstreamSession) Mail(from string, _ *smtp.MailOptions) error {
	s.from = strings.TrimSuffix(from, "@shop.example")
	return nil
}

func (s *upstreamSession) Rcpt(to string, _ *smtp.RcptOptions) error {
	switch local, _, _ := strings.Cut(to, "@"); local {
	case "gone":
		return &smtp.SMTPError{Code: 550, Message: to + " does not exist"}
	case "full":
		return &smtp.SMTPError{Code: 452, Message: to + " is full"}
	case "odd":
		fmt.Fprintf(s.conn.Conn(), "who is %s?\r\n", to)
	}
	s.to += strings.TrimSuffix(to, "@quillfeather.example")
	return nil
}

func (s *upstreamSession) Data(r io.Reader) error {
	if s.discard {
		_, err := io.Copy(io.Discard, r)
		return err
	}
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	switch s.to {
	case "spam":
		return &smtp.SMTPError{Code: 554, Message: string(data)}
	case "dies":
		return s.conn.Conn().Close()
	case "slow":
		s.slow <- struct{}{}
		<-s.slow
	}
	_, body, _ := strings.Cut(string(data), "\r\n\r\n")
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mails = append(s.mails, s.from+" "+s.to+" "+strings.TrimSpace(strings.NewReplacer("=\r\n", "").Replace(body)))
	return nil
}
