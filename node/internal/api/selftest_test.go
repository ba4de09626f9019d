package api

import (
	"crypto/tls"
	"errors"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"
)

func TestSelfTestPassesWithOrWithoutTLSAndFailsIfTLSIsBroken(t *testing.T) {
	secure, _ := testTLS(t)
	for name, conf := range map[string]*tls.Config{
		"plain":               nil,
		"TLS 1.3":             secure,
		"TLS 1.2":             {Certificates: secure.Certificates, MaxVersion: tls.VersionTLS12},
		"one curve":           {Certificates: secure.Certificates, CurvePreferences: []tls.CurveID{tls.CurveP384}},
		"client certificates": {Certificates: secure.Certificates, ClientAuth: tls.RequireAnyClientCert},
		"broken":              {GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return nil, errors.New("none") }},
	} {
		cfg := Config{Callers: new(fakeService), Monitor: new(fakeService), Routes: new(Routes),
			Pool: testPool(t), Listener: new(net.TCPListener), TLS: conf,
			Observe: func(call string, _ int, _ time.Duration) { t.Errorf("%s: %s was counted", name, call) }}
		err := SelfTest(cfg)
		if (err != nil) != (name == "broken") || err != nil && !strings.Contains(err.Error(), runtime.Version()) {
			t.Errorf("%s: got %v", name, err)
		}
		if used := cfg.Pool.Stats().InUse; used != 0 {
			t.Errorf("%s: %d bytes of guarded memory are in use", name, used)
		}
	}
}

func TestTheSelfTestTakesBothPaths(t *testing.T) {
	f := startServer(t, new(fakeService), func(cfg *Config) {
		cfg.Fixed = func(_, _ string) []byte { return []byte(liveReply) }
	})
	c, err := net.Dial("tcp", f.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := sendSelfTest(c); err != nil || f.handled.Load() != 1 {
		t.Errorf("net/http has served %d of the two requests: %v", f.handled.Load(), err)
	}
}
