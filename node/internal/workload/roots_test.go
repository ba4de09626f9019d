//go:build linux

package workload

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/x509roots/fallback/bundle"

	"cloakroom/cluster/directory"
	"cloakroom/internal/test/jwttest"
)

// A process reads its machine's CAs once, so each case runs in a child.
func TestPublicCAsCountOnlyForKeysAndOnlyWithoutOthers(t *testing.T) {
	if url := os.Getenv("KEYS_URL"); url != "" {
		_, err := fetchKeys(t.Context(), &directory.Platform{KeysURL: url}, nil)
		rootsOf := func(ca string) *x509.CertPool { return newTransport(ca, nil).TLSClientConfig.RootCAs }
		fmt.Printf("fetched %v; public CAs: fetch %v, entry with a CA %v, process %v\n",
			err == nil, trustsPublicCA(rootsOf("")), trustsPublicCA(rootsOf(os.Getenv("KEYS_CA"))), trustsPublicCA(nil))
		return
	}
	keys := jwttest.Set(jwttest.NewKey("a"))
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, keys) }))
	defer server.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	folder := t.TempDir()
	if err := os.WriteFile(filepath.Join(folder, "own"), ca, 0o600); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		"missing": "fetched false; public CAs: fetch true, entry with a CA false, process false",
		"own":     "fetched true; public CAs: fetch false, entry with a CA false, process false",
		".":       "fetched false; public CAs: fetch false, entry with a CA false, process false", // cannot be read
	} {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "KEYS_URL="+server.URL, "KEYS_CA="+string(ca),
			"SSL_CERT_FILE="+filepath.Join(folder, file), "SSL_CERT_DIR="+filepath.Join(folder, "missing"))
		if said, err := child.CombinedOutput(); err != nil || !strings.Contains(string(said), want) {
			t.Errorf("%s: got %v and %s", file, err, said)
		}
	}
}

// trustsPublicCA reports whether roots has one of Mozilla's. nil stands for the roots of the process.
func trustsPublicCA(roots *x509.CertPool) bool {
	for root := range bundle.Roots() {
		certificate, err := x509.ParseCertificate(root.Certificate)
		if err == nil {
			_, err = certificate.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: certificate.NotBefore})
		}
		if err == nil {
			return true
		}
	}
	return false
}
