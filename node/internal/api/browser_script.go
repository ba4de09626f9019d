package api

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
)

// cachedScript is the script of the elements, ready to be sent.
type cachedScript struct {
	plain, packed []byte
	tag           string
}

func newScript(text string) *cachedScript {
	var packed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&packed, gzip.BestCompression) // the level exists
	_, _ = w.Write([]byte(text))                               // a buffer takes everything
	_ = w.Close()
	sum := sha256.Sum256([]byte(text)) // not secret: a script
	return &cachedScript{[]byte(text), packed.Bytes(), fmt.Sprintf(`W/"%x"`, sum[:12])}
}

// handleScript serves GET /cloakroom.js. A page may load it with CORS, as integrity checks and modules do.
func handleScript(x *exchange) error {
	s, h := x.server.browser.script, x.header()
	if x.hasOrigin() {
		x.allowOrigin()
	}
	h.Set("Vary", "Origin, Accept-Encoding")
	h.Set("Cache-Control", "public, max-age=3600")
	h.Set("Cross-Origin-Resource-Policy", "cross-origin")
	h.Set("Etag", s.tag)
	h["X-Content-Type-Options"] = noSniff
	if strings.Contains(x.r.Header.Get("If-None-Match"), s.tag) {
		return x.send(http.StatusNotModified, nil, x.begin())
	}
	body := s.plain
	if accepted := x.r.Header.Get("Accept-Encoding"); strings.Contains(accepted, "gzip") && !strings.Contains(accepted, "q=0") {
		body = s.packed
		h.Set("Content-Encoding", "gzip")
	}
	return x.sendPlain(http.StatusOK, []string{"text/javascript; charset=utf-8"}, append(x.begin(), body...))
}
