package gateway

import (
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/publicsuffix"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
)

const (
	wantName = "want a name of a-z, 0-9, _, - and . that begins with a letter"
	wantURL  = "want an https address without a login or a fragment; http is only for loopback and *.localhost"

	// maxGroupBytes keeps a cookie and a code, which carry the names of groups, under 4 kB.
	maxGroupBytes = 2000
)

var (
	notInName     = regexp.MustCompile(`[^a-z0-9_.-]+`)
	applicationID = regexp.MustCompile(`^[\w.-]{1,64}$`) // it is part of a cookie's name
	hostName      = regexp.MustCompile(`^[a-z0-9-]+(\.[a-z0-9-]+)+$`)
	callbackPath  = regexp.MustCompile(`^/callback(/[\w-]+)?$`)
)

// require records a fault unless ok, and returns ok.
func (c *Config) require(ok bool, key, format string, args ...any) bool {
	if !ok {
		c.fault(key, format, args...)
	}
	return ok
}

// check records every setting that cannot work or is unsafe.
func (c *Config) check() {
	c.require(cloakroom.ValidName(c.Name), "name", wantName)
	c.require(hostName.MatchString(c.AliasDomain), "alias_domain", "want a domain name, such as people.invalid")
	c.require(slices.Contains([]string{"", "true", "false"}, c.SelfErasure), "self_erasure", "want true or false")
	c.sessionTTL, _ = dates.ParseDuration(c.SessionTTL)
	c.require(c.sessionTTL >= time.Minute && c.sessionTTL <= 30*dates.Day, "session_ttl", "want a duration from 1m to 30d")
	if c.require(len(c.Cloakroom.Addresses) > 0, "cloakroom.addresses", "want the API addresses of the nodes") {
		_, err := client.New(client.Config{Addr: strings.Join(c.Cloakroom.Addresses, ",")})
		c.require(err == nil, "cloakroom.addresses", "%v", err)
	}
	c.checkListeners()
	c.require(len(c.Applications) > 0, "applications", "want at least one")
	for i, p := range c.Providers {
		c.checkProvider(fmt.Sprintf("providers[%d].", i), p)
	}
	for i, a := range c.Applications {
		c.checkApplication(fmt.Sprintf("applications[%d].", i), a)
	}
	groupBytes := 0
	for i, r := range c.Readers {
		c.checkReader(fmt.Sprintf("readers[%d].", i), r)
		groupBytes += len(r.Who.Group) + 3
	}
	c.require(groupBytes <= maxGroupBytes, "readers", "the names of the groups must fit in %d bytes", maxGroupBytes)
	if c.Mail != nil {
		c.checkMail(c.Mail)
	}
	if c.err() != nil {
		return
	}
	seen := map[string]bool{}
	for _, p := range c.Principals() {
		c.require(len(p.Grant.Name) <= cloakroom.MaxNameBytes-4 && !seen[p.Grant.Name], p.key,
			"the name of the principal %s is too long or taken: set another with `name`", p.Grant.Name)
		seen[p.Grant.Name] = true
	}
}

func (c *Config) checkListeners() {
	c.url = parseURL(c.URL)
	if (len(c.Providers) > 0 || c.URL != "") && c.require(c.url != nil, "url", wantURL) {
		c.require(c.URL == originOf(c.url), "url", "want only the origin, as in %s", originOf(c.url))
		c.require(c.TLS.Cert == "" || c.url.Scheme == "https", "url", "want https, because tls names a certificate")
	}
	c.require(c.MetricsListen == "" || isHostPort(c.MetricsListen), "metrics_listen", "want HOST:PORT")
	c.checkListener("", c.Listen, c.TLS)
}

func (c *Config) checkListener(section, listen string, tls TLS) {
	c.require((tls.Word == "" || tls.Word == "off") && (tls.Cert == "") == (tls.Key == ""), section+"tls", "want { cert: FILE, key: FILE } or off")
	if host, _, _ := net.SplitHostPort(listen); c.require(isHostPort(listen), section+"listen", "want HOST:PORT") {
		c.require(isLocal(host) || tls != TLS{}, section+"listen", "other machines reach this address: set tls, or `tls: off` if a proxy in front ends TLS")
	}
}

func (c *Config) checkProvider(path string, p *Provider) {
	c.require(cloakroom.ValidName(p.Name), path+"name", wantName)
	c.require(c.provider(p.Name) == p, path+"name", "another provider has this name")
	if c.require(parseURL(p.Issuer) != nil && len(p.Issuer) <= cloakroom.MaxIssuerBytes, path+"issuer", wantURL) {
		c.require(!strings.Contains(p.Issuer, "/.well-known/"), path+"issuer", "want the issuer, not the address of its discovery document")
		c.require(strings.TrimSuffix(p.Issuer, "/") != c.URL, path+"issuer", "is the gateway itself")
	}
	c.require(p.ClientID != "", path+"client_id", "want the id under which the provider knows the gateway")
	c.require(p.SecretFile != "", path+"client_secret_file", "want the file with the secret from the provider")
	c.require(len(p.Scopes) == 0 || slices.Contains(p.Scopes, "openid"), path+"scopes", "want a list that has openid")
	c.require(callbackPath.MatchString(p.Callback), path+"callback_path", "want /callback or /callback/NAME")
	c.require(p.Admit.Word == "anybody" || p.Admit.Claim != "" && len(p.Admit.Values) > 0 && !slices.Contains(p.Admit.Values, ""), path+"admit",
		"say who may sign in: { claim: groups, values: [employees] }, or anybody")
	for key, value := range map[string]*string{"assume_email_verified": &p.AssumeVerified, "store_unverified_email": &p.StoreUnverified,
		"userinfo": &p.Userinfo, "end_session": &p.EndSession} {
		*value = strings.ToLower(*value)
		c.require(slices.Contains([]string{"", "true", "false"}, *value), path+key, "want true or false")
	}
	for field, claim := range p.Fields {
		c.require(cloakroom.ValidName(field) && field != signInField && claim != "", path+"fields."+field, "want FIELD: CLAIM, as in display_name: name")
	}
}

func (c *Config) checkApplication(path string, a *Application) {
	c.require(applicationID.MatchString(a.ID), path+"id", "want 1 to 64 letters, digits, _, - and .")
	c.require(c.application(a.ID) == a, path+"id", "another application has this id")
	c.require(a.SecretFile != "", path+"secret_file", "want the file with the application's secret, which `gateway init` can write")
	c.require(cloakroom.ValidName(a.Domain), path+"domain", wantName)
	c.require(slices.Contains([]string{"", "true", "false"}, a.FamilyName), path+"family_name", "want true or false")
	sends := c.Mail != nil && slices.ContainsFunc(c.Mail.Senders, func(s *Sender) bool { return s.Application == a.ID })
	if sends && a.Provider == "" && len(a.RedirectURIs) == 0 && len(a.LogoutURIs) == 0 && len(a.Origins) == 0 && len(a.Groups) == 0 {
		return
	}
	c.require(c.provider(a.Provider) != nil, path+"provider", "want the name of one of the providers")
	c.require(len(a.RedirectURIs) > 0, path+"redirect_uris", "want the addresses to which a visitor may return")
	c.require(len(strings.Join(a.Groups, `","`)) <= maxGroupBytes, path+"groups", "the names must fit in %d bytes", maxGroupBytes)
	for key, list := range map[string][]string{"redirect_uris": a.RedirectURIs, "post_logout_redirect_uris": a.LogoutURIs, "origins": a.Origins} {
		for i, text := range list {
			c.checkApplicationURL(fmt.Sprintf("%s%s[%d]", path, key, i), a, text, key == "origins")
		}
	}
}

func (c *Config) checkApplicationURL(key string, a *Application, text string, isOrigin bool) {
	u := parseURL(text)
	switch {
	case !c.require(u != nil, key, wantURL) || c.url == nil:
	case strings.Contains(text, "*"):
		c.fault(key, "is compared exactly, so it cannot have a wildcard")
	case strings.EqualFold(u.Hostname(), c.url.Hostname()):
		c.fault(key, "has the host name of url, so the application would get the gateway's cookies, which ignore ports")
	case !isOrigin:
	case text != originOf(u):
		c.fault(key, "want only the origin, as in %s", originOf(u))
	case siteOf(u) != siteOf(c.url):
		c.fault(key, "is not on the site of url, so browsers would not send the cookie: use names such as id.shop.example and www.shop.example, or id.shop.localhost and www.shop.localhost")
	case c.applicationAt(text) != a:
		c.fault(key, "another application has this origin")
	}
}

func (c *Config) checkReader(path string, r *Reader) {
	if c.require(r.isSelf() || r.Who.Word == "signed-in" || c.provider(r.Who.Provider) != nil, path+"who",
		"want self, signed-in, or { provider: NAME, group: GROUP } with the name of one of the providers") {
		c.require(cloakroom.ValidName(r.Name), path+"name", wantName)
	}
	c.require(!c.has(path+"who.group") || r.Who.Group != "", path+"who.group", "is empty: name a group, or leave the key out to mean everybody of the provider")
	c.require(cloakroom.ValidName(r.Purpose), path+"purpose", wantName)
	c.require(len(r.Fields) > 0, path+"fields", "want the fields that these readers may see")
	for i, field := range r.Fields {
		c.require(cloakroom.ValidName(field) && field != signInField, fmt.Sprintf("%sfields[%d]", path, i), "want the name of a field of the schema, other than "+signInField)
	}
	c.require(!r.isSelf() || len(r.Budget) == 0, path+"budget", "the rule self shows one person, so it takes no budget")
	c.checkEdit(path+"edit", r)
	c.checkSearch(path+"search", r)
	c.checkBudget(path+"budget", r.Budget)
	c.checkBudget(path+"total_budget", r.TotalBudget)
}

func (c *Config) checkBudget(key string, budget []string) {
	_, err := directory.ParseBudgets(budget)
	c.require(err == nil, key, "%v", err)
}

func isHostPort(listen string) bool {
	_, port, err := net.SplitHostPort(listen)
	_, badPort := strconv.ParseUint(port, 10, 16)
	return err == nil && badPort == nil
}

// isLocal reports whether a host is this machine (RFC 6761, section 6.3).
func isLocal(host string) bool {
	return strings.HasSuffix("."+strings.ToLower(host), ".localhost") || net.ParseIP(host).IsLoopback()
}

// parseURL returns nil unless text is a URL that may receive a secret: https, or http on this machine, with no user or fragment.
func parseURL(text string) *url.URL {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User != nil || strings.ContainsFunc(text, func(r rune) bool { return r == '#' || r <= ' ' || r > '~' }) {
		return nil
	}
	if u.Scheme == "https" || u.Scheme == "http" && isLocal(u.Hostname()) {
		return u
	}
	return nil
}

// originOf returns the origin as a browser sends it.
func originOf(u *url.URL) string {
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return u.Scheme + "://" + strings.TrimSuffix(lowerASCII(u.Host), defaultPort)
}

// lowerASCII changes only A to Z. strings.ToLower would turn U+0130 into i, and so one domain into another.
func lowerASCII(s string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, s)
}

// siteOf returns the scheme and the registrable domain, which browsers compare for SameSite.
func siteOf(u *url.URL) string {
	site, err := publicsuffix.EffectiveTLDPlusOne(u.Hostname())
	if err != nil {
		site = u.Hostname() // an IP address or a top-level domain
	}
	return u.Scheme + "://" + site
}
