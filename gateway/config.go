package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cloakroom/internal/charset"
	"cloakroom/internal/nodefile"
)

// Config is gateway.yaml, checked and with its defaults filled in. docs/operate/gateway.md describes every key.
type Config struct {
	Name          string `key:"name"`
	Listen        string `key:"listen"`
	MetricsListen string `key:"metrics_listen"`
	URL           string `key:"url"`
	TLS           TLS    `key:"tls"`
	Data          string `key:"data"`
	AliasDomain   string `key:"alias_domain"`
	SessionTTL    string `key:"session_ttl"`
	SelfErasure   string `key:"self_erasure"`
	Cloakroom     struct {
		Addresses []string `key:"addresses"`
		CAFile    string   `key:"ca_file"`
	} `key:"cloakroom"`
	Providers    []*Provider    `key:"providers"`
	Applications []*Application `key:"applications"`
	Readers      []*Reader      `key:"readers"`
	Mail         *Mail          `key:"mail"` // nil without a relay

	document
	url        *url.URL
	sessionTTL time.Duration
}

// TLS names the certificate of a listener. Word is "off" if a proxy in front ends TLS.
type TLS struct {
	Word string
	Cert string `key:"cert"`
	Key  string `key:"key"`
}

// Provider is an OpenID Connect provider at which people sign in.
type Provider struct {
	Name       string   `key:"name"`
	Issuer     string   `key:"issuer"`
	ClientID   string   `key:"client_id"`
	SecretFile string   `key:"client_secret_file"`
	Scopes     []string `key:"scopes"`
	Callback   string   `key:"callback_path"`
	Admit      struct {
		Word   string   // "anybody"
		Claim  string   `key:"claim"`
		Values []string `key:"values"`
	} `key:"admit"`
	SubjectClaim string            `key:"subject_claim"`
	GroupsClaim  string            `key:"groups_claim"`
	Fields       map[string]string `key:"fields"` // the JWT claim of each field

	// Each of these is "true", "false" or empty.
	AssumeVerified  string `key:"assume_email_verified"`
	StoreUnverified string `key:"store_unverified_email"`
	Userinfo        string `key:"userinfo"`
	EndSession      string `key:"end_session"`

	secret string
}

// Application is a client of the gateway.
type Application struct {
	ID           string   `key:"id"`
	Provider     string   `key:"provider"`
	SecretFile   string   `key:"secret_file"`
	RedirectURIs []string `key:"redirect_uris"`
	LogoutURIs   []string `key:"post_logout_redirect_uris"`
	Origins      []string `key:"origins"`
	Groups       []string `key:"groups"`
	Domain       string   `key:"domain"`
	FamilyName   string   `key:"family_name"` // "true", "false" or empty

	secret string
}

// Reader is a rule that says who may read which fields.
type Reader struct {
	Name string `key:"name"`
	Who  struct {
		Word     string // "self" or "signed-in"
		Provider string `key:"provider"`
		Group    string `key:"group"`
	} `key:"who"`
	Fields      []string `key:"fields"`
	Purpose     string   `key:"purpose"`
	Budget      []string `key:"budget"`
	TotalBudget []string `key:"total_budget"`
	Search      []string `key:"search"` // "true", "false" or fields
	Edit        []string `key:"edit"`
}

func (r *Reader) isSelf() bool { return r.Who.Word == "self" }

// ReadConfig reads and checks a configuration file, but not the files that it names. If the file is readable and
// invalid, the error is [nodefile.Faults].
func ReadConfig(path string) (*Config, error) {
	if path == "" {
		return nil, errors.New("name the configuration file: --config FILE")
	}
	text, err := nodefile.ReadText(path)
	if err != nil {
		return nil, err
	}
	return parseConfig(path, text)
}

func parseConfig(path string, text []byte) (*Config, error) {
	c := &Config{document: document{path: path, lines: map[string]int{}}}
	c.parse(text, c)
	if c.err() == nil { // a misspelt key would also be reported as missing
		c.setDefaults()
		c.check()
	}
	return c, c.err()
}

func (c *Config) setDefaults() {
	c.Name, c.Listen = cmp.Or(c.Name, "gateway"), cmp.Or(c.Listen, "127.0.0.1:8300")
	c.URL, c.Data = strings.TrimSuffix(c.URL, "/"), cmp.Or(c.Data, "gateway-data")
	c.AliasDomain, c.SessionTTL = strings.ToLower(cmp.Or(c.AliasDomain, "people.invalid")), cmp.Or(c.SessionTTL, "12h")
	c.SelfErasure = strings.ToLower(c.SelfErasure)
	paths := []*string{&c.Data, &c.TLS.Cert, &c.TLS.Key, &c.Cloakroom.CAFile}
	for _, p := range c.Providers {
		p.SubjectClaim, p.GroupsClaim = cmp.Or(p.SubjectClaim, "sub"), cmp.Or(p.GroupsClaim, "groups")
		p.Callback = cmp.Or(p.Callback, "/callback")
		if len(p.Fields) == 0 {
			p.Fields = map[string]string{"display_name": "name", "email": "email"}
		}
		paths = append(paths, &p.SecretFile)
	}
	for _, a := range c.Applications {
		a.Domain, a.FamilyName = cmp.Or(a.Domain, defaultDomain), strings.ToLower(a.FamilyName)
		if len(c.Providers) == 1 && len(a.RedirectURIs) > 0 {
			a.Provider = cmp.Or(a.Provider, c.Providers[0].Name)
		}
		paths = append(paths, &a.SecretFile)
	}
	for _, r := range c.Readers {
		group := strings.Trim(notInName.ReplaceAllString(strings.ToLower(r.Who.Group), "-"), "-")
		r.Name = cmp.Or(r.Name, r.Who.Word, strings.TrimSuffix(r.Who.Provider+"."+group, "."))
		r.Purpose = cmp.Or(r.Purpose, "display")
		if len(r.Budget) == 0 && !r.isSelf() {
			r.Budget = []string{"500/24h"}
		}
		if len(r.TotalBudget) == 0 {
			r.TotalBudget = []string{"500000/1h"}
		}
	}
	if c.Mail != nil {
		paths = append(paths, c.Mail.setDefaults()...)
	}
	for _, path := range paths {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(filepath.Dir(c.path), *path)
		}
	}
}

// minSecret is the length of the shortest secret of an application. Nothing slows down guesses at it.
const minSecret = 16

// ReadSecrets reads the secrets of the providers and applications. The error is [nodefile.Faults].
func (c *Config) ReadSecrets() error {
	for i, p := range c.Providers {
		p.secret = c.readSecret(fmt.Sprintf("providers[%d].client_secret_file", i), p.SecretFile, 1)
	}
	for i, a := range c.Applications {
		key := fmt.Sprintf("applications[%d].secret_file", i)
		a.secret = c.readSecret(key, a.SecretFile, minSecret)
		if a.secret != "" && slices.ContainsFunc(c.Providers, func(p *Provider) bool { return p.secret == a.secret }) {
			c.fault(key, "holds a provider's secret, with which the application could ask the provider for names")
		}
	}
	if c.Mail != nil && c.Mail.Upstream.Username != "" {
		c.Mail.Upstream.password = c.readSecret("mail.upstream.password_file", c.Mail.Upstream.PasswordFile, 1)
		c.require(!slices.ContainsFunc(c.Applications, func(a *Application) bool { return a.secret == c.Mail.Upstream.password && a.secret != "" }),
			"mail.upstream.password_file", "holds an application's secret, with which it could log in at the upstream")
	}
	return c.err()
}

func (c *Config) readSecret(key, path string, minLen int) string {
	raw, err := os.ReadFile(path)
	secret := strings.TrimSpace(string(charset.Decode(raw)))
	if named, ok := errors.AsType[*fs.PathError](err); ok {
		c.fault(key, "read the file: %v", named.Err) // without the path, which may be the secret itself
	} else if len(secret) < minLen || strings.ContainsAny(secret, "\r\n") {
		c.fault(key, "want a file with one line of %d or more characters", minLen)
	}
	return secret
}

func (c *Config) provider(name string) *Provider {
	return find(c.Providers, func(p *Provider) bool { return p.Name == name })
}

func (c *Config) application(id string) *Application {
	return find(c.Applications, func(a *Application) bool { return a.ID == id })
}

// signInApplications leaves out the applications that only send mail.
func (c *Config) signInApplications() []*Application {
	return slices.DeleteFunc(slices.Clone(c.Applications), func(a *Application) bool { return a.Provider == "" })
}

func (c *Config) applicationAt(origin string) *Application {
	return find(c.Applications, func(a *Application) bool { return slices.Contains(a.Origins, origin) })
}

// find returns the first item that matches, or nil.
func find[T any](list []*T, match func(*T) bool) *T {
	if at := slices.IndexFunc(list, match); at >= 0 {
		return list[at]
	}
	return nil
}
