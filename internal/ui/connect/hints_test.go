package connect

import (
	"crypto/x509"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"cloakroom/client"
)

// The hint for an unreachable server names the kind of port that the command needs.
func TestHintForAnUnreachableServerNamesThePortTheCommandNeeds(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "") // the tests may run in a pod
	nobody := &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	for _, test := range []struct {
		to         portKind
		host       string
		want, lack string
	}{
		{operatorPort, "127.0.0.1:28201", "CLOAKROOM_OPERATOR_ADDR", "cloakroom dev"},
		{operatorOrDevPort, "127.0.0.1:28201", "`cloakroom dev` answers this command, too", "CLOAKROOM_ADDR"},
		{apiPort, "127.0.0.1:8201", "CLOAKROOM_ADDR", "operator"},
		{operatorPort, "n1", "has no port, .* port is 8201: --addr n1:8201", "running"},
		{apiPort, "[::1]", "port is 8200: --addr [::1]:8200", "running"},
		{operatorPort, "unix:/run/cloakroom", "systemctl status cloakroom", "port"},
		{operatorOrDevPort, "n1:8201", "systemctl status cloakroom.*--addr", "cloakroom dev"},
		{apiPort, "n1:8200", "systemctl status cloakroom.*--addr", "cloakroom dev"},
	} {
		hint := test.to.unreachableHint(&client.UnreachableError{Host: test.host, Err: nobody})
		for _, want := range strings.Split(test.want, ".*") {
			if !strings.Contains(hint, want) || strings.Contains(hint, test.lack) {
				t.Errorf("%s at %q: %s", test.host, test.to, hint)
			}
		}
	}
}

func TestHintForAnUnreachableServerInAPodNamesKubectl(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "192.0.2.1")
	nobody := &client.UnreachableError{Host: "127.0.0.1:8201", Err: &net.OpError{Op: "dial", Err: errors.New("connection refused")}}
	for _, to := range []portKind{apiPort, operatorPort, operatorOrDevPort} {
		if hint := to.unreachableHint(nobody); strings.Contains(hint, "systemctl") || !strings.Contains(hint, "kubectl logs") {
			t.Errorf("%q: %s", to, hint)
		}
	}
}

func TestHintsForACertificateWithOtherNames(t *testing.T) {
	for want, names := range map[string][]string{"admitted": nil, "api.names": {"n1"}} {
		wantParts(t, certificateHint(&client.UnreachableError{Err: x509.HostnameError{Certificate: &x509.Certificate{DNSNames: names}}}), want)
	}
}

func TestHintForACertificateThatIsNotYetValid(t *testing.T) {
	c := &x509.Certificate{NotBefore: time.Now().AddDate(0, 0, 99), NotAfter: time.Now().AddDate(1, 0, 0)}
	c.Subject.CommonName = "n1"
	got := certificateHint(x509.CertificateInvalidError{Cert: c, Reason: x509.Expired})
	if !strings.Contains(got, `"n1" begins on`) || !strings.Contains(got, "in 99 days by this machine's clock") {
		t.Error(got)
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
