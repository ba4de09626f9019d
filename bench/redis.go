package bench

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"cloakroom/bench/internal/load"
	"cloakroom/bench/internal/server"
	"cloakroom/internal/people"
	"cloakroom/internal/test/ports"
)

// redisProtocol speaks RESP 2. Keys are the text form of the id, as a program
// that caches names would use them.
type redisProtocol struct {
	population *people.People
}

func (p *redisProtocol) frame(reply []byte) (int, error) { return load.RESP(reply) }

func (p *redisProtocol) resolve(dst []byte, who []uint32) []byte {
	command := "MGET"
	if len(who) == 1 {
		command = "GET"
	}
	dst = appendArray(dst, 1+len(who))
	dst = appendBulk(dst, []byte(command))
	for _, one := range who {
		dst = p.appendKey(dst, one)
	}
	return dst
}

func (p *redisProtocol) checkResolve(who []uint32, reply []byte) error {
	want := []byte(nil)
	if len(who) > 1 {
		want = appendArray(want, len(who))
	}
	for _, one := range who {
		want = p.appendName(want, int(one))
	}
	if !bytes.Equal(reply, want) {
		return errWrongName
	}
	return nil
}

func (p *redisProtocol) store(dst []byte, from, n int) []byte {
	command := "MSET"
	if n == 1 {
		command = "SET"
	}
	dst = appendArray(dst, 1+2*n)
	dst = appendBulk(dst, []byte(command))
	for i := range n {
		dst = p.appendKey(dst, uint32(from+i))
		dst = p.appendName(dst, from+i)
	}
	return dst
}

func (p *redisProtocol) checkDeposit(_ int, reply []byte) error {
	if string(reply) != "+OK\r\n" {
		return fmt.Errorf("got %d bytes, want +OK", len(reply))
	}
	return nil
}

func (p *redisProtocol) appendKey(dst []byte, one uint32) []byte {
	dst = append(dst, "$36\r\n"...)
	dst = p.population.ID(uint64(one)).AppendText(dst)
	return append(dst, "\r\n"...)
}

func (p *redisProtocol) appendName(dst []byte, i int) []byte {
	var name [people.MaxNameBytes]byte
	return appendBulk(dst, p.population.AppendName(name[:0], uint64(i)))
}

func appendArray(dst []byte, n int) []byte {
	dst = strconv.AppendInt(append(dst, '*'), int64(n), 10)
	return append(dst, "\r\n"...)
}

func appendBulk(dst, b []byte) []byte {
	dst = strconv.AppendInt(append(dst, '$'), int64(len(b)), 10)
	dst = append(dst, "\r\n"...)
	dst = append(dst, b...)
	return append(dst, "\r\n"...)
}

// startPeer starts an empty peer without persistence. more overrides its arguments.
func (r *run) startPeer(ctx context.Context, secure bool, more ...string) (*target, error) {
	addrs, err := ports.Free(1)
	if err != nil {
		return nil, err
	}
	dir, err := r.tempDir() // it would load a dump that lies in the current folder
	if err != nil {
		return nil, err
	}
	host, port, _ := net.SplitHostPort(addrs[0])
	command := []string{r.Peer, "--bind", host, "--port", port, "--dir", dir, "--save", "", "--appendonly", "no"}
	dial := load.Config{Addr: addrs[0], Connections: r.Connections}
	if secure {
		file := filepath.Join(dir, "tls.pem")
		if err := writeCertificate(file); err != nil {
			return nil, err
		}
		command = append(command, "--port", "0", "--tls-port", port, "--tls-cert-file", file, "--tls-key-file", file, "--tls-auth-clients", "no")
		dial.TLS = clientTLS
	}
	s, err := r.launch(ctx, server.Config{Name: r.part.Setting.Peer, Command: append(command, more...), ReadyTimeout: startTimeout})
	if err != nil {
		return nil, err
	}
	p := &redisProtocol{population: r.population}
	return &target{name: s.Name(), reader: p, writer: p, servers: []*server.Server{s}, dial: dial}, nil
}

// writeCertificate writes a new key and its self-signed certificate.
func writeCertificate(file string) error {
	public, key, _ := ed25519.GenerateKey(nil) // crypto/rand never fails
	template := &x509.Certificate{NotAfter: time.Now().Add(24 * time.Hour)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	private, keyErr := x509.MarshalPKCS8PrivateKey(key)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	return errors.Join(err, keyErr, os.WriteFile(file, text, 0o600))
}
