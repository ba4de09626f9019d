package httpspec

import (
	"crypto/tls"
	"log"
	"log/slog"
	"net/http"
)

// NewServer returns a server that speaks only HTTP/1.1, because the buffers of HTTP/2 cannot be wiped. The
// caller adds timeouts and connection hooks.
func NewServer(handler http.Handler, logger *slog.Logger) *http.Server {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	return &http.Server{
		Handler:                      handler,
		DisableGeneralOptionsHandler: true,
		Protocols:                    protocols,
		TLSNextProto:                 map[string]func(*http.Server, *tls.Conn, http.Handler){},
		MaxHeaderBytes:               8 << 10,
		ErrorLog:                     log.New(redactedLog{logger}, "", 0),
	}
}

// redactedLog receives net/http's log. Those messages may quote the client, so it logs only that there was one.
type redactedLog struct{ logger *slog.Logger }

func (l redactedLog) Write(p []byte) (int, error) {
	l.logger.Debug("connection failed")
	return len(p), nil
}

// IsBackgroundRead reports whether p is the one byte that net/http reads during a handler to detect a closed
// connection. reader is net/http's read buffer, and a read into its last byte is an ordinary read.
//
// Both ports return no data to such a read. That saves a system call and a wake-up, and no buffer is written
// while it is being wiped. The request's deadline limits the handler instead.
func IsBackgroundRead(p, reader []byte) bool {
	return len(p) == 1 && cap(p) == 1 && &p[0] != &reader[len(reader)-1]
}
