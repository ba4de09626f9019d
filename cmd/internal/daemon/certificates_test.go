package daemon

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/dates"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// A certificate that clients refuse must not take the place of one that works.
func TestACertificateWithInvalidDatesIsReported(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	for _, test := range []struct {
		from, to time.Time
		want     string
	}{
		{now.Add(-time.Hour), now.Add(time.Hour), ""},
		{now.Add(-48 * time.Hour), now.Add(-24 * time.Hour), "expired on " + now.Add(-24*time.Hour).UTC().Format(time.DateOnly)},
		{now.Add(24 * time.Hour), now.Add(48 * time.Hour), "begins on " + now.Add(24*time.Hour).UTC().Format(time.DateOnly)},
	} {
		template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: test.from, NotAfter: test.to}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		folder := t.TempDir()
		c := &certReloader{cert: filepath.Join(folder, "c.pem"), key: filepath.Join(folder, "k.pem")}
		for path, block := range map[string]*pem.Block{c.cert: {Type: "CERTIFICATE", Bytes: der}, c.key: {Type: "PRIVATE KEY", Bytes: private}} {
			if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.load(); err != nil {
			t.Fatal(err)
		}
		if err := c.check(); (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("got %v, want %q", err, test.want)
		}
	}
}

// writeChain writes tls.key and tls.crt into a new folder. Each certificate was made for 90
// days, and has that many left.
func writeChain(t *testing.T, daysLeft ...int) string {
	t.Helper()
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	private, _ := x509.MarshalPKCS8PrivateKey(key)
	var chain []byte
	for _, days := range daysLeft {
		end := time.Now().UTC().AddDate(0, 0, days)
		template := &x509.Certificate{NotBefore: end.AddDate(0, 0, -90), NotAfter: end}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	folder := t.TempDir()
	for name, text := range map[string][]byte{"tls.crt": chain, "tls.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})} {
		if err := os.WriteFile(filepath.Join(folder, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return folder
}

func TestACertificateThatEndsSoonIsNamedByCheckConfigAndAReload(t *testing.T) {
	for want, days := range map[string][]int{"": {30, 80}, "the certificate expires on": {1, 80}, "the issuer's certificate": {80, 20}, "expired on": {80, -1}} {
		folder := writeChain(t, days...)
		var f nodefile.File
		f.Node.Data, f.API.Cert, f.API.Key = t.TempDir(), folder+"/tls.crt", folder+"/tls.key"
		var checked, logged strings.Builder
		for _, w := range startWarnings(t.Context(), new(cli.Env), &f, &node.Budget{}) {
			if w.Key == "api.tls" {
				checked.WriteString(w.Text)
			}
		}
		c := &certReloader{cert: f.API.Cert, key: f.API.Key}
		if err := c.load(); err != nil {
			t.Fatal(err)
		}
		if _, err := c.replace(slog.New(slog.NewTextHandler(&logged, nil))); err != nil {
			t.Fatal(err)
		}
		for _, got := range []string{checked.String(), logged.String()} {
			if !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("%v days left: got %q, want %q", days, got, want)
			}
		}
	}
}

func TestRenewedCertificateFilesNeedNoSignal(t *testing.T) {
	live := t.TempDir()
	link := func(folder string, names ...string) {
		for _, name := range names {
			if os.Symlink(filepath.Join(folder, name), live+"/new") != nil || os.Rename(live+"/new", filepath.Join(live, name)) != nil {
				t.Fatal("no link")
			}
		}
	}
	link(writeChain(t, 30), "tls.crt", "tls.key")
	c := &certReloader{cert: live + "/tls.crt", key: live + "/tls.key"}
	if err := c.load(); err != nil {
		t.Fatal(err)
	}
	var logged strings.Builder
	after := func(looks int, days string, errors int) {
		t.Helper()
		for range looks {
			c.reloadIfChanged(slog.New(slog.NewTextHandler(&logged, nil)))
		}
		if got := dates.Amount(time.Until(c.now.Load().Leaf.NotAfter)); got != days || strings.Count(logged.String(), "ERROR") != errors {
			t.Fatalf("%s left, want %s and %d errors:\n%s", got, days, errors, &logged)
		}
	}
	renewed := writeChain(t, 80)
	link(renewed, "tls.key")
	after(5, "30 days", 0)
	link(renewed, "tls.crt")
	after(1, "30 days", 0)
	after(1, "80 days", 0)
	link(writeChain(t, -1), "tls.crt", "tls.key")
	after(3*maxCertFailures, "80 days", 1)
	link(t.TempDir(), "tls.crt")
	after(5, "80 days", 1)
	link(writeChain(t, 85), "tls.crt", "tls.key")
	after(2, "85 days", 1)
}

func TestCheckConfigWarnsOfTheBrowserCertificate(t *testing.T) {
	folder := writeChain(t, 1, 80)
	var f nodefile.File
	f.Node.Data, f.Browser.Cert, f.Browser.Key = t.TempDir(), folder+"/tls.crt", folder+"/tls.key"
	must(t, os.Chmod(f.Browser.Key, 0o644))
	got := fmt.Sprint(startWarnings(t.Context(), new(cli.Env), &f, &node.Budget{}), permissionWarnings(&f, &Options{}))
	for _, want := range []string{"browser.tls", "the certificate expires on", f.Browser.Key} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in:\n%s", part, text)
		}
	}
}
