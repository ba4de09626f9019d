package operator

import (
	"bytes"
	"errors"
	"io"

	"cloakroom"
	"cloakroom/internal/httpspec"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
)

// maxShare bounds the text of a share.
const maxShare = 4 << 10

// withShare reads one share from the body into guarded memory, parses it in place, and calls use while share points to it.
// Before that it wipes the copies in net/http and crypto/tls, and stops reading from the connection.
func (x *exchange) withShare(share *sysapi.Share, use func() (any, error)) (any, error) {
	length := x.r.ContentLength
	switch {
	case length < 0:
		return nil, problem.Malformed("the length of the body is missing: send Content-Length")
	case length > maxShare:
		return nil, cloakroom.ErrTooLarge
	}
	memory, release, err := x.server.cfg.Allocate(int(length))
	if err != nil {
		return nil, err
	}
	defer release()
	body := memory[:length]
	_, err = io.ReadFull(x.r.Body, body)
	x.w.Header().Set("Connection", "close")
	x.conn.stopReading()
	if err != nil {
		return nil, problem.Malformed("the body is incomplete")
	}
	if err := x.recheck(); err != nil {
		return nil, err
	}
	if *share, err = shareIn(httpspec.TrimBOM(body)); err != nil {
		return nil, err
	}
	return use()
}

var errShareBody = errors.New(`want {"share":"…"} and nothing else`)

// shareIn returns the share in {"share":"…"} without copying it. A share is plain ASCII, so escapes
// are refused.
func shareIn(body []byte) ([]byte, error) {
	rest := bytes.TrimSpace(body)
	for _, token := range [...]string{"{", `"share"`, ":", `"`} {
		if !bytes.HasPrefix(rest, []byte(token)) {
			return nil, problem.Malformed(errShareBody.Error())
		}
		rest = rest[len(token):]
		if token != `"` {
			rest = bytes.TrimLeft(rest, " \t\r\n")
		}
	}
	end := bytes.IndexByte(rest, '"')
	if end < 0 {
		return nil, problem.Malformed(errShareBody.Error())
	}
	share, tail := rest[:end], bytes.TrimSpace(rest[end+1:])
	if len(tail) != 1 || tail[0] != '}' {
		return nil, problem.Malformed(errShareBody.Error())
	}
	for _, c := range share {
		if c < ' ' || c > '~' || c == '\\' {
			return nil, problem.Malformed("the share holds an invalid character")
		}
	}
	return share, nil
}
