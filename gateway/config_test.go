package gateway

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/nodefile"
)

const sample = `url: https://id.shop.example
cloakroom: { addresses: [http://127.0.0.1:8200] }
providers:
  - { name: staff, issuer: https://login.example.org, client_id: 0123, client_secret_file: staff.secret,
      admit: { claim: groups, values: [employees] } }
applications:
  - id: gitea
    secret_file: gitea.secret
    redirect_uris: [https://git.shop.example/back]
    origins: [https://git.shop.example]
readers:
  - { who: self, fields: [display_name] }
  - { who: { provider: staff, group: /Support/Level 1 }, fields: email, budget: [10/1m, 200/24h] }
`

func faultsOf(err error) string {
	faults, _ := errors.AsType[nodefile.Faults](err)
	return strings.Join(faults.Lines(), "\n")
}

func TestAConfigParsesTheSameWithWindowsLineEndsAndEncodings(t *testing.T) {
	want, err := parseConfig("gateway.yaml", []byte(sample))
	if err != nil || want.Providers[0].ClientID != "0123" || want.Readers[1].Name != "staff.support-level-1" {
		t.Fatalf("got %+v, %s", want, faultsOf(err))
	}
	if c, _ := parseConfig("gateway.yaml", []byte(sample+"self_erasure: True")); c.SelfErasure != "true" {
		t.Errorf("True became %q", c.SelfErasure)
	}
	utf16 := "\xff\xfe" + strings.Join(strings.Split(sample, ""), "\x00") + "\x00"
	for _, text := range []string{strings.ReplaceAll(sample, "\n", "\r\n"), "\ufeff" + sample, utf16, strings.Replace(sample, ".example\n", ".example/\n", 1)} {
		if got, err := parseConfig("gateway.yaml", []byte(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%.30q: got %+v, %s", text, got, faultsOf(err))
		}
	}
}

func TestThePublicCannotSearch(t *testing.T) {
	for _, who := range []string{"signed-in", "{ provider: staff }"} {
		text := strings.NewReplacer("{ claim: groups, values: [employees] }", "anybody", "self", who+", search: true").Replace(sample)
		if _, err := parseConfig("gateway.yaml", []byte(text)); !strings.Contains(faultsOf(err), "would let anybody list") {
			t.Errorf("%s: got %v", who, err)
		}
	}
}

func TestTheSampleOfTheManualIsValid(t *testing.T) {
	page, err := os.ReadFile("../docs/operate/gateway.md")
	if err != nil {
		t.Fatal(err)
	}
	_, block, _ := strings.Cut(string(page), "```yaml\n")
	block, _, _ = strings.Cut(block, "```")
	if _, err := parseConfig("gateway.yaml", []byte(block)); err != nil {
		t.Error(faultsOf(err))
	}
}

func TestAFileThatCannotWorkOrIsUnsafeIsRefusedWithItsLine(t *testing.T) {
	const first = "url: https://id.shop.example\n"
	for _, c := range []struct{ old, new, want string }{
		{first, "", "url: want an https address"},
		{first, "url: http://id.shop.example\n", "line 1: url: want an https address"},
		{first, "url: https://id.shop.example/login\n", "line 1: url: want only the origin, as in https://id.shop.example"},
		{first, first + "listen: :8300\n", "line 2: listen: other machines reach this address"},
		{first, first + "listen: 8300\n", "line 2: listen: want HOST:PORT"},
		{first, first + "tls: { cert: c.pem }\n", "line 2: tls: want { cert: FILE, key: FILE } or off"},
		{first, first + "session_ttl: 12\n", "line 2: session_ttl: want a duration"},
		{first, first + "self_erasure: yes\n", "line 2: self_erasure: want true or false"},
		{first, first + "alias_domain: a@b\n", "line 2: alias_domain"},
		{first, first + first, "line 2: url: is there twice"},
		{first, first + "readerz: []\n", "line 2: readerz: unknown key: did you mean readers?"},
		{first, first + "name: !env x\n", "line 2: this tag is not supported"},
		{first, first + "\tname: x\n", "line 2: this is not YAML"},
		{"readers:", "---\nreaders:", "a second document"},
		{"127.0.0.1:8200", "10.0.0.1:8200", "line 2: cloakroom.addresses"},
		{"https://login", "http://login", "line 4: providers[0].issuer: want an https address"},
		{"example.org,", "example.org/.well-known/openid-configuration,", "line 4: providers[0].issuer: want the issuer"},
		{"client_secret_file: staff.secret", "client_secret: hunter2", "line 4: providers[0].client_secret: unknown key"},
		{"client_secret_file: staff.secret", "client_secret:hunter2", "line 4: want a plain key"},
		{"client_secret_file: staff.secret", "client_secret: *hunter2", "line 4: aliases are not supported"},
		{"admit: { claim: groups, values: [employees] }", "", "line 4: providers[0].admit: say who may sign in"},
		{"{ claim: groups, values: [employees] }", "everybody", "line 5: providers[0].admit"},
		{"admit:", "fields: { sign_in: name }, admit:", "line 5: providers[0].fields.sign_in"},
		{"id: gitea", "id: gitea\n    family_name: Smith", "line 8: applications[0].family_name: want true or false"},
		{"id: gitea", "id: git ea", "line 7: applications[0].id"},
		{"id: gitea", "id: gitea\n    provider: google", "line 8: applications[0].provider"},
		{"git.shop.example/back", "id.shop.example:3000/back", "line 9: applications[0].redirect_uris[0]: has the host name of url"},
		{"https://git.shop.example/back", "https://*.shop.example/back", "line 9: applications[0].redirect_uris[0]: is compared exactly"},
		{"/back", "/back#x", "line 9: applications[0].redirect_uris[0]: want an https address"},
		{"git.shop.example]", "git.shop.example/]", "line 10: applications[0].origins[0]: want only the origin"},
		{"git.shop.example]", "git.other.example]", "line 10: applications[0].origins[0]: is not on the site of url"},
		{"shop.example", "co.uk", "line 10: applications[0].origins[0]: is not on the site of url"},
		{"shop.example", "localhost", "line 10: applications[0].origins[0]: is not on the site of url"},
		{"readers:", "  - { id: wiki, secret_file: w, redirect_uris: https://w.example/, origins: https://git.shop.example }\nreaders:", "line 11: applications[1].origins[0]: another application"},
		{"readers:", "  -\nreaders:", "line 11: applications[1].id"},
		{"who: self", "who: self, search: true", "readers[0].search: the rule self"},
		{"fields: email", "fields: email, search: phone", "readers[1].search: want true, false"},
		{"fields: email", "fields: phone, edit: phone", "readers[1].edit: want fields of this rule"},
		{"who: self", "who: self, edit: display_name", "readers[0].edit: a provider supplies"},
		{"who: self", "who: everybody", "line 12: readers[0].who"},
		{"who: self", "who: self, budget: 1/1h", "line 12: readers[0].budget"},
		{"who: self", "who: self, name: session", "line 12: readers[0]: the name of the principal gateway-session is too long or taken"},
		{"group: /Support/Level 1", "group: ", "line 13: readers[1].who.group: is empty"},
		{"provider: staff, ", "", "line 13: readers[1].who"},
		{"10/1m", "10", "line 13: readers[1].budget: a budget is people/window"},
	} {
		_, err := parseConfig("gateway.yaml", []byte(strings.ReplaceAll(sample, c.old, c.new)))
		if got := faultsOf(err); !strings.Contains(got, c.want) || strings.Contains(got, "hunter2") {
			t.Errorf("%q: got %q, want %q", c.new, got, c.want)
		}
	}
}

const mailSample = `cloakroom: { addresses: [http://127.0.0.1:8200] }
applications: [{ id: shop, secret_file: shop.secret }]
mail:
  upstream: { address: smtp.example.org:587, username: shop, password_file: smtp.password }
  senders:
    - { application: shop, from: Shop <shop@bücher.example> }
`

func TestInvalidMailSettingsAreRefusedWithTheirKey(t *testing.T) {
	c, err := parseConfig("gateway.yaml", []byte(strings.Replace(mailSample, ":587", ":465", 1)))
	if err != nil || c.Mail.Upstream.TLS != "implicit" || c.Mail.Senders[0].bounces.Address != "shop@xn--bcher-kva.example" {
		t.Fatalf("got %+v, %s", c, faultsOf(err))
	}
	for _, c := range []struct{ old, new, want string }{
		{"mail:\n", "mail:\n  listen: :2525\n", "line 4: mail.listen: other machines reach this address"},
		{"mail:\n", "mail:\n  name_field: email\n", "line 4: mail.name_field"},
		{":587", "", "line 4: mail.upstream.address"},
		{":587", ":587, tls: off", "line 4: mail.upstream.tls: want starttls or implicit; off is only for loopback"},
		{"username: shop, ", "", "line 4: mail.upstream: want both"},
		{"password_file: smtp.password", "password: hunter2", "line 4: mail.upstream.password: unknown key"},
		{"application: shop", "application: wiki", "line 6: mail.senders[0].application"},
		{"Shop <shop@bücher.example>", "shop", "line 6: mail.senders[0].from: want an address"},
		{"from:", "rate: 10, from:", "line 6: mail.senders[0].rate"},
		{"from:", "other_people: true, from:", "line 6: mail.senders[0].other_people: needs a rule in readers"},
		{"senders:\n", "senders:\n    - { application: shop, from: news@shop.example }\n", "line 7: mail.senders[1]: the senders of one application must differ"},
		{"senders:\n", "senders:\n    -\n", "mail.senders[0].application"},
	} {
		_, err := parseConfig("gateway.yaml", []byte(strings.Replace(mailSample, c.old, c.new, 1)))
		if got := faultsOf(err); !strings.Contains(got, c.want) || strings.Contains(got, "hunter2") {
			t.Errorf("%q: got %q, want %q", c.new, got, c.want)
		}
	}
}

func TestAMissingMalformedOrReusedSecretIsRefused(t *testing.T) {
	for secret, want := range map[string]string{
		"":                      "line 8: applications[0].secret_file: read the file: no such file",
		"short":                 "line 8: applications[0].secret_file: want a file with one line of 16",
		"a long secret\nor two": "line 8: applications[0].secret_file: want a file with one line",
		"the provider's secret": "line 8: applications[0].secret_file: holds a provider's secret",
	} {
		dir := t.TempDir()
		c, _ := parseConfig(filepath.Join(dir, "gateway.yaml"), []byte(sample))
		err := os.WriteFile(c.Providers[0].SecretFile, []byte("\ufeffthe provider's secret\r\n"), 0o600)
		if secret != "" {
			err = errors.Join(err, os.WriteFile(c.Applications[0].SecretFile, []byte(secret), 0o600))
		}
		if got := faultsOf(c.ReadSecrets()); err != nil || !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %q, %v, want %q", secret, got, err, want)
		}
	}
}

// testdata/keys.json and the cookie never change: sessions must outlast an upgrade.
func TestKeysAndCookiesOfFormat1Open(t *testing.T) {
	keys := &keyring{cfg: &Config{Data: "testdata"}, log: slog.Default(), now: func() time.Time { return time.Unix(1_800_000_000, 0) }}
	cookie, err := os.ReadFile("testdata/session.jwt")
	var got session
	if err != nil || !keys.decrypt(useSession, string(cookie), &got) {
		t.Fatalf("the cookie does not open: %v", err)
	}
	want := session{ID: "ABCDEFGHIJ", App: "gitea", Provider: "staff", Person: got.Person, Groups: []string{"support"}, Started: 1_799_999_000, AuthTime: 1_799_998_000}
	if !reflect.DeepEqual(got, want) || got.Person.Marker() != "ckbnob6pukjvhg7gzkpsgz4dy2fm" {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func FuzzParseConfig(f *testing.F) {
	f.Add([]byte(sample))
	f.Add([]byte(mailSample))
	f.Fuzz(func(t *testing.T, text []byte) {
		c, err := parseConfig("gateway.yaml", text)
		if err != nil && faultsOf(err) == "" {
			t.Errorf("an error without faults: %v", err)
		}
		if err == nil && (len(c.Principals()) < 2 || len(c.Fields()) == 0) {
			t.Error("a valid file needs no principals or fields")
		}
	})
}

func TestARememberedCookieEndsWithItsTimeAndItsKey(t *testing.T) {
	now, cfg := time.Now(), &Config{Data: t.TempDir()}
	keys := &keyring{cfg: cfg, log: slog.Default(), now: func() time.Time { return now }}
	newKey := func() {
		if err := cfg.AddKey(now, true); err != nil {
			t.Fatal(err)
		}
	}
	want := func(cookie, id string) {
		t.Helper()
		for range 2 {
			if got, ok := keys.decryptSession(cookie); ok != (id != "") || ok && got.ID != id {
				t.Errorf("got %q, %t, want %q", got.ID, ok, id)
			}
		}
	}
	newKey()
	short, long := keys.encrypt(useSession, time.Minute, map[string]any{"id": "a"}), keys.encrypt(useSession, time.Hour, map[string]any{"id": "b"})
	want(short, "a")
	o := keys.sessions[0].Load()
	for i := 1; o == nil; i++ {
		o = keys.sessions[i].Load()
	}
	for i := range keys.sessions { // as if every cookie had that slot
		keys.sessions[i].Store(o)
	}
	want(long, "b")
	want(keys.encrypt(useCode, time.Hour, map[string]any{"id": "c"}), "")
	now = now.Add(time.Minute)
	want(short, "")
	want(long, "b")
	newKey()
	want(long, "")
}
