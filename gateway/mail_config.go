package gateway

import (
	"cmp"
	"fmt"
	"net"
	"net/mail"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
)

// extraHeader matches a name, a line feed and a value. A count of 900 in the pattern would add 2 ms to every start of the program.
var extraHeader = regexp.MustCompile(`^[Xx]-[\w-]{1,70}\n[ -~]+$`)

// Mail is the section of the SMTP relay. docs/use/mail.md describes every key.
type Mail struct {
	Listen       string    `key:"listen"`
	TLS          TLS       `key:"tls"`
	AddressField string    `key:"address_field"`
	NameField    string    `key:"name_field"`
	Label        string    `key:"label"`
	Upstream     Upstream  `key:"upstream"`
	Senders      []*Sender `key:"senders"`
}

// Upstream is the mail server that gets the filled mails.
type Upstream struct {
	Address        string `key:"address"`
	TLS            string `key:"tls"`
	Username       string `key:"username"`
	PasswordFile   string `key:"password_file"`
	Timeout        string `key:"timeout"`
	Hello          string `key:"hello"`
	MaxConnections string `key:"max_connections"`

	password       string
	timeout        time.Duration
	maxConnections int
}

// Sender is an address from which an application writes, for one purpose.
type Sender struct {
	Application string `key:"application"`
	From        string `key:"from"`
	Bounces     string `key:"bounces"`
	Purpose     string `key:"purpose"`
	Rate        string `key:"rate"`
	OtherPeople string `key:"other_people"`

	Headers map[string]string `key:"headers"`

	from, bounces mail.Address
	rate          directory.Budget
}

// role returns the role of the principal that reads a sender's recipients.
func (s *Sender) role() string { return mailRole(s.Application) + "." + s.Purpose }

// mailRole returns the role of the principal that reads the other people in an application's mails.
func mailRole(app string) string { return "mail." + strings.ToLower(app) }

// setDefaults returns the paths in the section.
func (m *Mail) setDefaults() []*string {
	m.Listen, m.Label = cmp.Or(m.Listen, "127.0.0.1:2525"), cmp.Or(m.Label, "Person")
	m.AddressField, m.NameField = cmp.Or(m.AddressField, "email"), cmp.Or(m.NameField, "display_name")
	u := &m.Upstream
	if strings.HasSuffix(u.Address, ":465") {
		u.TLS = cmp.Or(u.TLS, "implicit")
	}
	if strings.HasPrefix(u.Address, "smtp.office365.com:") { // it refuses a fourth connection
		u.MaxConnections = cmp.Or(u.MaxConnections, "3")
	}
	u.MaxConnections = cmp.Or(u.MaxConnections, strconv.Itoa(maxConnections))
	u.TLS, u.Timeout = cmp.Or(u.TLS, "starttls"), cmp.Or(u.Timeout, "30s")
	for _, s := range m.Senders {
		s.Purpose, s.Rate, s.OtherPeople = cmp.Or(s.Purpose, "contact"), cmp.Or(s.Rate, "10000/1h"), strings.ToLower(s.OtherPeople)
		s.Bounces = cmp.Or(s.Bounces, s.From)
	}
	return []*string{&m.TLS.Cert, &m.TLS.Key, &u.PasswordFile}
}

func (c *Config) checkMail(m *Mail) {
	c.checkListener("mail.", m.Listen, m.TLS)
	c.require(cloakroom.ValidName(m.AddressField), "mail.address_field", wantName)
	c.require(cloakroom.ValidName(m.NameField) && m.NameField != m.AddressField, "mail.name_field", "want the name of a field, other than address_field")
	u := &m.Upstream
	host, _, _ := net.SplitHostPort(u.Address)
	c.require(isHostPort(u.Address) && host != "" && u.Address != m.Listen, "mail.upstream.address", "want HOST:PORT of your mail server")
	c.require(u.TLS == "starttls" || u.TLS == "implicit" || u.TLS == "off" && isLocal(host), "mail.upstream.tls", "want starttls or implicit; off is only for loopback")
	c.require((u.Username == "") == (u.PasswordFile == ""), "mail.upstream", "want both username and password_file, or neither")
	u.timeout, _ = dates.ParseDuration(u.Timeout)
	c.require(u.timeout >= time.Second && u.timeout <= 10*time.Minute, "mail.upstream.timeout", "want a duration from 1s to 10m0s")
	u.maxConnections, _ = strconv.Atoi(u.MaxConnections)
	c.require(u.maxConnections >= 1 && u.maxConnections <= maxConnections, "mail.upstream.max_connections", "want a number from 1 to %d", maxConnections)
	c.require(u.Hello == "" || hostName.MatchString(strings.ToLower(u.Hello)), "mail.upstream.hello", "want a host name, such as id.shop.example")
	c.require(len(m.Senders) > 0, "mail.senders", "want at least one")
	for i, s := range m.Senders {
		c.checkSender(fmt.Sprintf("mail.senders[%d].", i), s)
		for _, other := range m.Senders[:i] {
			c.require(other.Application != s.Application || other.Purpose != s.Purpose && !strings.EqualFold(other.from.Address, s.from.Address),
				fmt.Sprintf("mail.senders[%d]", i), "the senders of one application must differ in from and in purpose")
		}
	}
}

func (c *Config) checkSender(at string, s *Sender) {
	c.require(c.application(s.Application) != nil, at+"application", "want the id of one of the applications")
	c.require(cloakroom.ValidName(s.Purpose), at+"purpose", wantName)
	for name, value := range s.Headers {
		c.require(extraHeader.MatchString(name+"\n"+value) && len(value) <= 900, at+"headers."+name, "want a name that begins with X-, and one line of ASCII")
	}
	s.from, s.bounces = c.checkAddress(at+"from", s.From), c.checkAddress(at+"bounces", s.Bounces)
	if rate, err := directory.ParseBudgets([]string{s.Rate}); c.require(err == nil && len(rate) == 1, at+"rate", "want mails/window, such as 1000/1h") {
		s.rate = rate[0]
	}
	c.require(slices.Contains([]string{"", "true", "false"}, s.OtherPeople), at+"other_people", "want true or false")
	c.require(s.OtherPeople != "true" || c.namesRule() != nil, at+"other_people", "needs a rule in readers with `who: signed-in` and the field %s", c.Mail.NameField)
}

func (c *Config) checkAddress(key, text string) mail.Address {
	parsed, err := mail.ParseAddress(text)
	if err == nil {
		parsed.Address, err = asciiDomain(parsed.Address)
	}
	if !c.require(err == nil && isASCII(parsed.Address), key, "want an address, such as shop@shop.example") {
		return mail.Address{}
	}
	return *parsed
}

// namesRule returns the first rule that lets anybody signed in read names, or nil. Rules for groups do not apply to mail.
func (c *Config) namesRule() *Reader {
	return find(c.Readers, func(r *Reader) bool { return r.Who.Word == "signed-in" && slices.Contains(r.Fields, c.Mail.NameField) })
}

// mailPrincipals returns one principal for each sender, and one for each application whose mails name other people.
func (c *Config) mailPrincipals() (list []Principal) {
	if c.Mail == nil {
		return nil
	}
	for i, s := range c.Mail.Senders {
		add := func(role string, grant client.Grant) {
			p := c.principal(principalID{role, c.application(s.Application).Domain}, grant)
			p.key = fmt.Sprintf("mail.senders[%d]", i)
			list = append(list, p)
		}
		// Each gateway enforces s.Rate by itself. As a budget in the cluster, it also holds across gateways and restarts.
		add(s.role(), client.Grant{Actions: []string{"resolve"}, Fields: union(nil, c.Mail.AddressField, c.Mail.NameField), Purposes: []string{s.Purpose},
			Budgets: []string{s.Rate}, RequireActor: true})
		if s == find(c.Mail.Senders, func(other *Sender) bool { return other.Application == s.Application && other.OtherPeople == "true" }) {
			grant := c.namesRule().grant()
			grant.Actions, grant.Fields = []string{"resolve"}, []string{c.Mail.NameField}
			add(mailRole(s.Application), grant)
		}
	}
	return list
}
