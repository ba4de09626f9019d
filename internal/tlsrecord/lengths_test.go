package tlsrecord

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"math/big"
	mathrand "math/rand/v2"
	"net"
	"runtime"
	"testing"
	"time"
)

// TestMoreReturnsASmallPaddingThatMakesEveryLengthSafe checks for every length that More adds enough padding to make it safe, and no
// more than a header can hold.
func TestMoreReturnsASmallPaddingThatMakesEveryLengthSafe(t *testing.T) {
	const least = 11
	longer := 0
	for n := range 2 * MaxPlaintext {
		k := More(n, least)
		if !Safe(n+k) || k != 0 && k < least || Safe(n) != (k == 0) {
			t.Fatalf("%d bytes: %d more", n, k)
		}
		if n > 600 && k > 80 {
			t.Errorf("%d bytes: %d more are many", n, k)
		}
		if n > 2048 && k > 0 {
			longer++
		}
	}
	if longer > MaxPlaintext/6 {
		t.Errorf("%d lengths need more", longer)
	}
}

// buffers are those that crypto/tls has written from.
type buffers map[*byte][]byte

// hold reports whether one of the buffers contains value.
func (b buffers) hold(value []byte) bool {
	for _, buffer := range b {
		if bytes.Contains(buffer, value) {
			return true
		}
	}
	return false
}

// spy is the connection underneath TLS. It records the buffers that TLS writes from.
type spy struct {
	net.Conn
	seen *buffers
}

func (s spy) Write(p []byte) (int, error) {
	(*s.seen)[&p[0]] = p[:cap(p)]
	return s.Conn.Write(p)
}

// connect returns the serving end of a connection whose other end reads all.
func connect(t *testing.T, server *tls.Config, version uint16, seen *buffers) *tls.Conn {
	t.Helper()
	near, far := net.Pipe()
	client := tls.Client(far, &tls.Config{InsecureSkipVerify: true, MaxVersion: version})
	done := make(chan struct{})
	go func() { defer close(done); io.Copy(io.Discard, client) }() // until near is closed
	t.Cleanup(func() { near.Close(); <-done })
	conn := tls.Server(spy{near, seen}, server)
	if err := conn.Handshake(); err != nil {
		t.Fatal(err)
	}
	return conn
}

func selfSigned(t *testing.T) *tls.Config {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, DynamicRecordSizingDisabled: true}
}

// TestNothingIsLeftBehind writes with and without values on connections that
// share the pool of crypto/tls, in any order and of any length.
func TestNothingIsLeftBehind(t *testing.T) {
	rounds := 150
	if testing.Short() {
		rounds = 15
	}
	seed := mathrand.Uint64()
	t.Logf("seed %d", seed)
	random := mathrand.New(mathrand.NewPCG(seed, 0))
	config, seen := selfSigned(t), new(buffers)
	*seen = buffers{}
	old, other := connect(t, config, tls.VersionTLS12, seen), connect(t, config, tls.VersionTLS13, seen)
	values := connect(t, config, tls.VersionTLS13, seen)
	zeros, text := make([]byte, 2*MaxPlaintext), bytes.Repeat([]byte("v"), 2*MaxPlaintext)
	classes := safeLengths().classes
	for range rounds {
		runtime.GC()
		runtime.GC() // then the pool is empty
		*seen = buffers{}
		// Buffers only grow, so the lengths grow too, from just below a random size class.
		class := classes[len(classes)-1-random.IntN(36)]
		for n := class - 60; n < class+90; n += 1 + random.IntN(16) {
			var err error
			switch random.IntN(6) {
			case 0:
				_, err = WriteOld(old, zeros[:n])
			case 1:
				_, err = values.Write(text[:n+More(n, 11)])
			default:
				_, err = Write(other, zeros[:n])
			}
			if err != nil {
				t.Fatal(err)
			}
			if seen.hold(text[:32]) {
				t.Fatalf("%d bytes were left behind in clear", n+More(n, 11))
			}
		}
	}
}
