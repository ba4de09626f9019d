// Package bearer keeps bearer tokens out of the memory that net/http leaves behind.
//
// net/http copies a header into a string. It also copies a line that arrives in
// pieces into a pooled buffer, and it drops a malformed request without calling a
// handler. Nobody can wipe those copies. So a [Guard] replaces the value of the
// Authorization header before net/http reads it, and puts it back for the handler.
// Lengths, white space and control characters stay, so net/http accepts the same requests.
package bearer

import (
	"bytes"
	"net/http"

	"cloakroom/securemem"
)

const (
	name = "authorization:"
	// mask stands for a hidden byte. It is valid in a header (RFC 9110, 5.5: obs-text),
	// and no token has it.
	mask = 0xff
	// maxHidden has room for the scheme and the longest token.
	maxHidden = 576
)

// position is where a Guard is within a header.
type position uint8

const (
	atStart   position = iota // of the first line that the Guard sees
	atLine                    // at the start of a later line
	inName                    // the line begins like name so far
	inValue                   // of Authorization
	inOther                   // in any other line
	afterHead                 // the header is over
)

// Guard hides the tokens of one connection, and belongs to the goroutine that serves
// it. The zero Guard expects a request.
//
// A Guard does not know where a body ends. It therefore leaves alone what a client
// pipelines behind a request. [Wipe] clears such a token all the same.
type Guard struct {
	at      position
	matched int // bytes of name
	count   int // bytes in hidden
	hidden  [maxHidden]byte
}

// Hide masks the token in p, the next bytes that net/http will read.
func (g *Guard) Hide(p []byte) {
	for i := 0; i < len(p) && g.at != afterHead; i++ {
		c, empty := p[i], g.at == atStart || g.at == atLine
		switch {
		case c == '\n' && empty:
			g.at = afterHead
		case c == '\n':
			g.at, g.matched = atLine, 0
		case c == '\r' && empty:
		case g.at == inValue:
			if c > ' ' && c != 0x7f && g.count < maxHidden {
				g.hidden[g.count], p[i] = c, mask
				g.count++
			}
		case (g.at == atLine || g.at == inName) && c > ' ' && c|0x20 == name[g.matched]:
			g.at = inName
			if g.matched++; g.matched == len(name) {
				g.at = inValue
			}
		default:
			g.at = inOther
			end := bytes.IndexByte(p[i:], '\n')
			if end < 0 {
				return
			}
			i += end - 1
		}
	}
}

// Reveal moves the token back into h, which net/http has parsed from the connection.
// The handler calls it first, and [Wipe] last. Nothing more is hidden until Reset.
func (g *Guard) Reveal(h http.Header) {
	hidden := g.hidden[:g.count]
	for _, value := range h["Authorization"] {
		text := securemem.OwnString(value)
		for i, c := range text {
			if c == mask && len(hidden) > 0 {
				text[i], hidden = hidden[0], hidden[1:]
			}
		}
	}
	g.Reset()
	g.at = afterHead
}

// Reset wipes what is hidden, and expects the next request. Call it when the
// connection turns idle and when it has closed.
func (g *Guard) Reset() {
	clear(g.hidden[:g.count])
	g.at, g.count = atStart, 0
}

// Wipe clears the tokens in h, which net/http has parsed from a connection.
func Wipe(h http.Header) {
	for _, value := range h["Authorization"] {
		clear(securemem.OwnString(value))
	}
}
