// Package plainhttp answers a client that sends plain HTTP to a TLS port.
package plainhttp

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"time"
)

// refusal is the answer to a plain HTTP request on a TLS port.
var refusal = func() string {
	const body = `{"type":"/problems/malformed","title":"malformed request","status":400,"detail":"this port speaks TLS: use https://; nothing was done"}` + "\n"
	return fmt.Sprintf("HTTP/1.1 400 Bad Request\r\nContent-Type: application/problem+json\r\nCache-Control: no-store\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}()

// Refuse answers a client whose TLS handshake failed with err because it speaks
// plain HTTP. It sends nothing after any other failure.
func Refuse(err error) {
	var header tls.RecordHeaderError
	if !errors.As(err, &header) || header.Conn == nil {
		return
	}
	methods := []string{"GET /", "HEAD ", "POST ", "PUT /", "PATCH", "DELET", "OPTIO"}
	if !slices.Contains(methods, string(header.RecordHeader[:])) {
		return
	}
	conn := header.Conn
	if conn.SetDeadline(time.Now().Add(time.Second)) != nil {
		return
	}
	if _, err := conn.Write([]byte(refusal)); err != nil {
		return
	}
	// Closing with unread input resets the connection, and the client would lose
	// the answer (RFC 9112, 9.6). The input may hold values, so it is wiped.
	var drop [4 << 10]byte
	for range 16 {
		n, err := conn.Read(drop[:])
		clear(drop[:n])
		if err != nil {
			return
		}
	}
}
