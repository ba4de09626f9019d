package membership

import (
	"crypto/x509"
	"testing"

	"cloakroom/internal/test/golden"
)

func TestTheCertificateRequestOfRelease0100StatesLevel8(t *testing.T) {
	request, err := x509.ParseCertificateRequest(golden.Read(t, "testdata/request-level-8.golden"))
	if err != nil {
		t.Fatal(err)
	}
	level := statedLevel(&x509.Certificate{Subject: request.Subject})
	if level == nil || *level != 8 {
		t.Errorf("the subject %q does not state level 8", request.Subject)
	}
}
