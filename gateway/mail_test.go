package gateway_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/test/upuser"
)

const noRecipient = "550 5.1.1 This person cannot be written to"

func TestMailRelayDeliversOnlyPermittedMailAndReportsFailures(t *testing.T) {
	t.Parallel()
	m := newMailRig(t)
	m.run("logins and senders", mailLogins)
	m.run("one answer for everybody who cannot be written to", mailRecipients)
	m.run("purposes, the rate and the audit record", mailPurposes)
	m.run("several recipients", mailToSeveral)
	m.run("other people", mailAboutOthers)
	m.run("a narrowed grant", mailUnderANarrowedGrant)
	m.run("bad data", mailBadData)
	m.run("an upstream that fails", mailUpstreamFails)
	m.run("stopping", mailWhileStopping)
	m.run("TLS", mailWithTLS)
	m.run("a shard that is away", mailAboutUnavailablePeople)
	m.run("an upstream and a cluster that are away", mailWhileUnreachable)
}

func mailLogins(m *mailRig) {
	ada, c := m.person("Ada", ""), m.connect("")
	m.contains("no login", c.send("orders", "\r\nx", ada), "530 5.7.0 Log in")
	m.contains("a wrong secret", c.say("AUTH PLAIN "+base64Of("\x00shop\x00wrong")), "535 ")
	m.contains("an unknown application", c.say("AUTH PLAIN "+base64Of("\x00other\x00"+shopSecret)), "535 ")
	m.contains("after those", c.send("orders", "\r\nx", ada), "530 ")
	m.equal("LOGIN", []string{c.say("AUTH LOGIN")[:3], c.say(base64Of("shop"))[:3], c.say(base64Of(shopSecret))[:3]}, "[334 334 235]")
	m.contains("another application's sender", c.send("forum", "\r\nx", ada), "550 5.7.1 The address is not the from")
	m.equal("its own", c.send("Orders", "\r\nHello "+ada.Marker(), ada), accepted)
	m.equal("an application with one sender", m.connect("forum").send("anything", "\r\nx", ada), accepted)
	m.equal("the mails", m.upstream.take(), "bounces ada Hello Ada Quillfeather | forum ada x")
}

func mailUnderANarrowedGrant(m *mailRig) {
	const update = "principals update gateway-mail.shop.contact "
	ada := m.person("Ada", "")
	defer m.as("access", update+"--field display_name,email --form plain")
	for _, flags := range []string{"--field display_name", "--field display_name,email --form masked"} {
		m.as("access", update+flags)
		c := m.connect("shop")
		m.contains(flags, c.send("orders", "\r\nx", ada), "451 4.4.3")
		c.say("QUIT")
	}
	m.equal("the mails", m.upstream.take(), "")
	m.as("access", update+"--field email --form plain")
	c := m.connect("shop")
	m.contains("without the name", c.send("orders", "\r\nx", ada), "250")
	c.say("QUIT")
	m.upstream.take()
}

func mailRecipients(m *mailRig) {
	c, ada := m.connect("shop"), m.person("Ada", "")
	erased, restricted, held, expired, inWiki := m.person("A", ""), m.person("B", ""), m.person("Held", ""), m.person("C", "--ttl 1s"), m.person("Wiki", "--domain wiki")
	m.as("officer", "erase --yes "+erased.String())
	m.as("officer", "restrict --all "+restricted.String())
	m.as("officer", "hold "+held.String())
	upuser.Until(m.T, "the person expires", func() bool { defer c.say("RSET"); return c.begin("orders", expired) != "" })
	for _, id := range []cloakroom.Pseudonym{erased, restricted, expired, inWiki, invented(1)[0], m.personWith(object{"display_name": "Quillfeather"}, "")} {
		m.equal("the answer", c.send("orders", "\r\nx", id), noRecipient)
	}
	c.begin("orders")
	for _, to := range []string{"ada@quillfeather.example", ada.Marker() + "@shop.example", ada.String() + "@people.invalid", ada.Marker() + "+x@people.invalid"} {
		m.contains(to, c.say("RCPT TO:<"+to+">"), "550 5.1.2 The relay writes only to aliases")
	}
	m.contains("capitals", c.say("RCPT TO:<"+strings.ToUpper(alias(ada))+">"), "250 ")
	m.as("officer", "erase --yes "+ada.String())
	m.equal("erased after RCPT", c.finish("\r\nx"), noRecipient)

	unicode, nameless := m.personWith(object{"email": "u@quillfeather.bücher.example"}, ""), m.personWith(object{"email": "n@quillfeather.example"}, "")
	m.equal("who can be written to", []string{c.send("orders", "\r\nx", held, unicode), c.send("orders", "\r\n"+nameless.Marker(), nameless), m.connect("wiki").send("wiki", "\r\nx", inWiki)}, []string{accepted, accepted, accepted})
	m.equal("the mails", m.upstream.take(), "bounces held x | bounces u@quillfeather.xn--bcher-kva.example x | bounces n "+label(nameless)+" | wiki wiki x")
	m.contains("a Unicode local part, which this upstream does not take", c.send("orders", "\r\nx", m.person("Zoë", "")), "554 5.0.0 The upstream refused")
}

func label(id cloakroom.Pseudonym) string { return client.Label("Person", id.String()) }

func mailPurposes(m *mailRig) {
	c, ada, bob := m.connect("shop"), m.person("Ada", ""), m.person("Bob", "")
	m.as("officer", "object --purpose newsletter "+ada.String())
	m.equal("after an objection", []string{c.send("news", "\r\nnews", ada), c.send("orders", "\r\ninvoice", ada)}, []string{noRecipient, accepted})
	const overRate = "450 4.7.1 The sender is over its rate: try again later"
	m.equal("the rate counts mails and refusals", []string{c.send("news", "\r\n1", bob), c.send("news", "\r\n2", bob), c.send("news", "\r\n3", bob)}, []string{accepted, accepted, overRate})
	m.equal("the mails", m.upstream.take(), "bounces ada invoice | news bob 1 | news bob 2")
	m.Await(m.relay, "purpose=newsletter")
	audit := m.as("auditor", "audit query --subject "+bob.Marker())
	m.equal("the application in\n"+audit, regexp.MustCompile(`gateway-mail.shop.newsletter .*\bshop\b`).MatchString(audit), true)
}

func mailToSeveral(m *mailRig) {
	c, ada, bob, gone, full := m.connect("shop"), m.person("Ada", ""), m.person("Bob", ""), m.person("Gone", ""), m.person("Full", "")
	m.equal("the answer", c.send("orders", "\r\n"+ada.Marker()+", "+bob.Marker(), ada, bob, ada), accepted)
	m.equal("each sees only their own name", m.upstream.take(), "bounces ada Ada Quillfeather, "+label(bob)+" | bounces bob "+label(ada)+", Bob Quillfeather")
	m.equal("one is refused", c.send("orders", "\r\nx", ada, gone, bob), "554 5.0.0 The upstream refused the recipient or the mail. The mail was sent to all accepted recipients but number 2")
	m.equal("the mails", m.upstream.take(), "bounces ada x | bounces bob x")
	m.contains("one is deferred", c.send("orders", "\r\nx", ada, full, bob), "451 4.4.1 The upstream does not take the mail now: try again later. The mail was sent to all accepted recipients but number 2")
	m.equal("the mails", m.upstream.take(), "bounces ada x | bounces bob x")
	answer := c.send("orders", "\r\nx", m.person("Dies", ""), m.person("Odd", ""), full, gone, bob)
	m.contains("a later refusal does not hide that some are deferred", answer, "451 4.4.")
	m.contains("those without a copy", answer, "but number 1,2,3,4")
	m.equal("the mails", m.upstream.take(), "bounces bob x")
}

func mailAboutOthers(m *mailRig) {
	c, ada, bob, eve, hidden := m.connect("forum"), m.person("Ada", ""), m.person("Bob", ""), m.person("Eve", ""), m.person("Hidden", "")
	m.as("officer", "restrict --purpose display "+hidden.String())
	about := func(to cloakroom.Pseudonym, people ...cloakroom.Pseudonym) string {
		data := "\r\n"
		for _, id := range people {
			data += id.Marker() + " "
		}
		m.equal("the answer", c.send("forum", strings.TrimRight(data, " "), to), accepted)
		return m.upstream.take()
	}
	unknown := invented(1)[0]
	m.equal("within the budget", about(ada, bob, hidden, unknown, ada), "forum ada Bob Quillfeather "+label(hidden)+" "+label(unknown)+" Ada Quillfeather")
	m.equal("over it", about(ada, eve, bob, ada), "forum ada "+label(eve)+" Bob Quillfeather Ada Quillfeather")
	m.equal("another recipient", about(bob, eve), "forum bob Eve Quillfeather")
	m.equal("5,000 invented markers", strings.Count(about(eve, invented(5000)...), "Person"), 5000)
	audit := m.as("auditor", "audit query --subject "+eve.String())
	m.equal("the recipient as the reader in\n"+audit, regexp.MustCompile(`gateway-mail.forum .*`+bob.String()).MatchString(audit), true)
}

func mailBadData(m *mailRig) {
	c, ada := m.connect("shop"), m.person("Ada", "")
	const smuggled = "MAIL FROM:<x@shop.example>\r\nRCPT TO:<thief@x.example>\r\nDATA\r\n\r\ny"
	for _, end := range []string{"\n.\n", "\n.\r\n"} {
		m.equal("a bare line feed", c.send("orders", "\r\nx"+end+smuggled, ada), accepted)
		m.equal("one mail", m.upstream.take(), "bounces ada x\r\n.\r\n"+smuggled)
	}
	for data, want := range map[string]string{
		"\r\nx\r.\r" + smuggled:                                         "554 5.6.0 The mail has a carriage return",
		"Content-Type: multipart/signed; boundary=b\r\n\r\n":            "554 5.6.0 The mail is signed or encrypted",
		"Quillfeather\r\n\r\n":                                          "554 5.6.0 A header",
		"\r\n" + strings.Repeat(strings.Repeat("x", 998)+"\r\n", 27000): "552 5.3.4 The mail is over 25 MiB",
	} {
		m.contains(want, c.send("orders", data, ada), want)
	}
	m.contains("a size that is announced", c.say("MAIL FROM:<orders@shop.example> SIZE=30000000"), "552 ")
	c.begin("orders", ada)
	m.contains("BDAT", c.say("BDAT 3\r\n\r\nx"+"BDAT 30 LAST\r\n "+ada.Marker()[:27]), "250 ")
	m.equal("its end", c.answer(), accepted)
	m.contains("its mail", m.upstream.take(), "bounces ada x ck")
	c.begin("orders", ada)
	c.say("DATA")
	c.conn.PrintfLine("\r\ncut off")
	c.conn.Close()
	m.contains("a long line", m.connect("shop").send("orders", "\r\n"+strings.Repeat("x", 257<<10), ada), "554 5.6.0 A line of the mail is over")
}

func mailUpstreamFails(m *mailRig) {
	c, ada := m.connect("shop"), m.person("Ada", "")
	for name, want := range map[string]string{"Gone": "554 5.0.0", "Spam": "554 5.0.0", "Full": "451 4.4.1", "Odd": "451 4.4.1", "Dies": "451 4.4.2 The upstream did not confirm the mail"} {
		id := m.person(name, "")
		m.contains(name, c.send("orders", "\r\n"+id.Marker(), id), want)
		m.equal("the next mail", []string{c.send("orders", "\r\nx", ada), m.upstream.take()}, []string{accepted, "bounces ada x"})
	}
	m.Await(m.relay, "it answered 550 5.0.0")
}

func mailWhileStopping(m *mailRig) {
	c, other, slow := m.connect("shop"), m.connect("shop"), m.person("Slow", "")
	inParallel(func() { m.equal("the mail that had begun", c.send("orders", "\r\nx", slow), accepted) }, func() {
		<-m.upstream.slow
		m.relay.Process.Signal(syscall.SIGTERM)
		upuser.Until(m.T, "a new mail is deferred", func() bool { defer other.say("RSET"); return strings.HasPrefix(other.begin("orders"), "451 4.3.2") })
		m.upstream.slow <- struct{}{}
	})
	<-m.relay.Ended
	m.equal("the exit code and the mail", []any{m.relay.ProcessState.ExitCode(), m.upstream.take()}, "[0 bounces slow x]")
}

func mailWithTLS(m *mailRig) {
	cert, ada := testCertificate(), m.person("Ada", "")
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	must(m.T, err)
	upuser.WriteText(m.T, m.Home, "c.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]})))
	upuser.WriteText(m.T, m.Home, "k.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	const plain, secure = "  upstream: {", "  tls: { cert: c.pem, key: k.pem }\n  upstream: {"
	m.edit(plain, secure)
	defer m.edit(secure, plain)
	m.edit("tls: off", "tls: starttls")
	defer m.edit("tls: starttls", "tls: off")
	m.restart()
	m.contains("a login without TLS", m.connect("").say("AUTH PLAIN "+base64Of("\x00shop\x00"+shopSecret)), "523 ")
	roots := x509.NewCertPool()
	roots.AddCert(cert.Leaf)
	c, err := smtp.DialStartTLS(m.address, &tls.Config{RootCAs: roots})
	must(m.T, err)
	defer c.Close()
	must(m.T, c.Auth(sasl.NewPlainClient("", "shop", shopSecret)))
	m.contains("an upstream without STARTTLS", fmt.Sprint(c.SendMail("orders@shop.example", []string{alias(ada)}, strings.NewReader("\r\nx"))), "451")
	m.Await(m.relay, "STARTTLS")
}

// One node cannot lose one of its shards, so a proxy changes its answer.
func mailAboutUnavailablePeople(m *mailRig) {
	ada, bob, away := m.person("Ada", ""), m.person("Bob", ""), invented(1)[0]
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: m.Addrs[0]})
	proxy.ModifyResponse = func(r *http.Response) error {
		body, err := io.ReadAll(r.Body)
		text := strings.Replace(string(body), `"missing":["`, `"missing":[],"unavailable":["`, 1)
		r.Body = io.NopCloser(strings.NewReader(text))
		r.Header.Del("Content-Length")
		return err
	}
	server := httptest.NewServer(proxy)
	defer server.Close()
	m.edit("http://"+m.Addrs[0], server.URL)
	defer m.edit(server.URL, "http://"+m.Addrs[0])
	m.restart()
	m.contains("the answer", m.connect("forum").send("forum", "\r\n"+bob.Marker()+" "+away.Marker(), ada), "451 4.4.3")
}

func mailWhileUnreachable(m *mailRig) {
	ada := m.person("Ada", "")
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must(m.T, err)
	defer silent.Close()
	m.edit(m.upstream.Addr, silent.Addr().String()+", timeout: 1s")
	m.restart()
	c := m.connect("shop")
	m.contains("an upstream that hangs", c.send("orders", "\r\nx", ada, m.person("Bob", "")), "451 4.4.1")
	m.Await(m.relay, "a mail was deferred")
	m.equal("attempts to connect", strings.Count(m.relay.Log.String(), "step=connect"), 1)
	silent.Close()
	m.contains("no upstream", c.send("orders", "\r\nx", ada), "451 4.4.1")

	m.as("access", "principals suspend gateway-mail.forum")
	m.contains("a suspended principal for other people", m.connect("forum").send("forum", "\r\n"+invented(1)[0].Marker(), ada), "451 4.4.3")
	c.begin("orders", ada)
	m.node.End(os.Interrupt)
	other := m.connect("shop")
	inParallel(func() { m.contains("no cluster at DATA", c.finish("\r\nx"), "451 4.4.3") }, func() { m.contains("no cluster at RCPT", other.begin("orders", ada), "451 4.4.3") })
}

func TestMailSharesLimitedConnections(t *testing.T) {
	t.Parallel()
	m := newMailRig(t)
	m.edit("tls: off", "tls: off, max_connections: 1")
	m.edit("rate: 100000/1h", "headers: { X-PM-Message-Stream: outbound }")
	m.restart()
	ada := m.person("Ada", "")
	var jobs []func()
	for range 6 {
		c := m.connect("shop")
		jobs = append(jobs, func() { m.equal("a mail", c.send("orders", "\r\nx", ada), accepted) })
	}
	inParallel(jobs...)
	m.equal("connections", m.upstream.greetings.Load(), 1)
	m.contains("a refusal", m.connect("shop").send("orders", "\r\nx", m.person("Gone", "")), "554")
	inParallel(jobs...)
	m.equal("connections after it", m.upstream.greetings.Load(), 2)
	upuser.Until(t, "the log has the reason", func() bool { return strings.Contains(m.relay.Log.String(), "... does not exist") })
}
