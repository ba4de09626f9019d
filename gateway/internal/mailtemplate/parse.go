// Package mailtemplate parses a mail with markers once, and writes it for each recipient with names in their place.
//
// It keeps only the headers that cannot carry an address back to the sender, and fills no URL, attribute or attachment.
// A [Template] holds no name, and is safe for concurrent use. No error quotes the mail.
package mailtemplate

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"mime"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/emersion/go-message"
	"github.com/emersion/go-message/textproto"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"

	"cloakroom"
)

const (
	maxDepth  = 20
	maxParts  = 1000
	maxHeader = 128 << 10
)

// Refusal says why a mail can never be sent.
type Refusal string

func (r Refusal) Error() string { return string(r) }

const (
	errMalformed = Refusal("A header or the MIME structure of the mail is malformed")
	errNested    = Refusal("The mail has more than 20 levels or 1000 parts of MIME")
	errHeader    = Refusal("The headers of the mail or of a part are over 128 KiB")
	errSubject   = Refusal("The subject or a display name is over 4 KiB")
	errSigned    = Refusal("The mail is signed or encrypted, so the relay cannot fill it in")
	errEncoding  = Refusal("A text of the mail does not fit its transfer encoding or charset, or they are unknown")
	errBareCR    = Refusal("The mail has a carriage return without a line feed, or a zero byte: encode binary data in base64")
)

// Template is a parsed mail.
type Template struct {
	subject, fromName text
	toNames           map[string]text // by address, in lower case
	header            textproto.Header
	body              *part
	people            []cloakroom.Pseudonym
}

// part is a multipart, a text with markers, or else bytes that pass unchanged.
type part struct {
	header textproto.Header
	parts  []*part
	raw    []byte

	text text

	mediaType  string
	parameters map[string]string
}

// People returns the people whose markers would be filled, each once, in the order of the mail.
func (t *Template) People() []cloakroom.Pseudonym { return t.people }

// Parse reads a mail to its end. The error is a [Refusal], or else one of r.
func Parse(r io.Reader) (*Template, error) {
	p := &parser{in: input{r: r}, seen: map[cloakroom.Pseudonym]bool{}}
	err := p.parse()
	if err == nil {
		_, _ = io.Copy(io.Discard, &p.in) // the epilogue; in.err has any error
	}
	if p.in.err != nil {
		return nil, p.in.err // the cause of whatever the parser has reported
	}
	if err != nil {
		return nil, err
	}
	return &p.Template, nil
}

type parser struct {
	Template
	in    input
	parts int
	seen  map[cloakroom.Pseudonym]bool
}

func (p *parser) parse() (err error) {
	body := bufio.NewReader(&p.in)
	p.in.inHeader(true)
	header, err := textproto.ReadHeader(body)
	p.in.inHeader(false)
	if err != nil {
		return errMalformed
	}
	if err := p.parseHeader(header); err != nil {
		return err
	}
	p.body, err = p.parsePart(header, body, "text/plain", 1)
	return err
}

// note adds the people of a text to the template.
func (p *parser) note(t text) text {
	for _, m := range t.markers {
		if !p.seen[m.id] && !m.onlyLabel {
			p.seen[m.id], p.people = true, append(p.people, m.id)
		}
	}
	return t
}

var signedTypes = []string{"multipart/signed", "multipart/encrypted", "application/pkcs7-mime", "application/x-pkcs7-mime"}

func (p *parser) parsePart(header textproto.Header, body io.Reader, defaultType string, depth int) (_ *part, err error) {
	p.parts++
	result := &part{header: keep(header, partHeaders)}
	result.mediaType, result.parameters = parseType(cmp.Or(header.Get("Content-Type"), defaultType))
	disposition, about := parseType(header.Get("Content-Disposition"))
	attached := disposition == "attachment" || about["filename"] != "" || result.parameters["name"] != ""
	switch {
	case depth > maxDepth || p.parts > maxParts:
		return nil, errNested
	case slices.Contains(signedTypes, result.mediaType) && (depth == 1 || !attached):
		return nil, errSigned
	case strings.HasPrefix(result.mediaType, "multipart/") && !attached:
		return result, p.parseMultipart(result, body, depth)
	}
	if result.raw, err = io.ReadAll(body); err != nil {
		return nil, errMalformed
	}
	if attached || result.mediaType != "text/plain" && result.mediaType != "text/html" {
		return result, nil
	}
	decoded, err := decodeText(result)
	if err != nil {
		return nil, errEncoding
	}
	if strings.Contains(decoded, "-----BEGIN PGP MESSAGE-----") || strings.HasPrefix(decoded, "-----BEGIN PGP SIGNED MESSAGE-----") {
		return nil, errSigned
	}
	decoded = result.displayedLines(decoded)
	if result.mediaType == "text/html" {
		result.text = parseHTML(decoded)
	} else {
		result.text = parseText(decoded)
	}
	if len(p.note(result.text).markers) == 0 {
		result.text = text{}
		return result, nil
	}
	if !utf8.ValidString(decoded) {
		return nil, errEncoding
	}
	result.raw = nil
	return result, nil
}

func (p *parser) parseMultipart(result *part, body io.Reader, depth int) error {
	defaultType := "text/plain"
	if result.mediaType == "multipart/digest" {
		defaultType = "message/rfc822"
	}
	for parts := textproto.NewMultipartReader(body, result.parameters["boundary"]); ; {
		p.in.inHeader(true)
		next, err := parts.NextPart()
		p.in.inHeader(false)
		if errors.Is(err, io.EOF) && len(result.parts) > 0 {
			return nil
		} else if err != nil {
			return errMalformed
		}
		child, err := p.parsePart(next.Header, next, defaultType, depth+1)
		if err != nil {
			return err
		}
		result.parts = append(result.parts, child)
	}
}

// parseType returns the value of Content-Type or Content-Disposition, also if its parameters are malformed.
func parseType(header string) (value string, parameters map[string]string) {
	value, _, _ = strings.Cut(header, ";")
	_, parameters, _ = mime.ParseMediaType(header)
	return strings.ToLower(strings.TrimSpace(value)), parameters
}

func decodeText(p *part) (string, error) {
	var header message.Header // without the charset, which the library would decode only through a global
	header.Set("Content-Transfer-Encoding", p.header.Get("Content-Transfer-Encoding"))
	entity, err := message.New(header, p.rawReader())
	if err != nil {
		return "", err
	}
	decoder, err := charsetReader(p.parameters["charset"], entity.Body)
	if err != nil {
		return "", err
	}
	var decoded strings.Builder
	decoded.Grow(len(p.raw))
	_, err = io.Copy(&decoded, decoder)
	return decoded.String(), err
}

// charsetAliases has names that Python and Windows use, and that the Encoding Standard lacks.
var charsetAliases = map[string]string{"latin-1": "latin1", "cp932": "shift_jis", "cp936": "gbk", "cp949": "euc-kr", "cp950": "big5"}

// charsetReader decodes as mail programs do, so Latin-1 means Windows-1252.
func charsetReader(charset string, r io.Reader) (io.Reader, error) {
	if slices.Contains([]string{"", "us-ascii", "utf-8"}, strings.ToLower(charset)) {
		return r, nil
	}
	known, err := htmlindex.Get(cmp.Or(charsetAliases[strings.ReplaceAll(strings.ToLower(charset), "_", "-")], charset))
	if err != nil || known == encoding.Replacement { // which turns any text into one character
		return nil, errEncoding
	}
	return known.NewDecoder().Reader(r), nil
}

// input remembers its first error, which the parsers above it would hide. It limits the size of headers,
// and refuses byte sequences that some servers mistake for the end of the data in the middle of a mail.
type input struct {
	r          io.Reader
	err        error
	afterCR    bool
	headerLeft int // 0 outside of a header
}

func (in *input) inHeader(yes bool) {
	in.headerLeft = 0
	if yes {
		in.headerLeft = maxHeader
	}
}

func (in *input) Read(b []byte) (n int, err error) {
	if in.err != nil {
		return 0, in.err
	}
	n, err = in.r.Read(b)
	for _, c := range b[:n] {
		if c == 0 || in.afterCR && c != '\n' {
			err = errBareCR
		}
		in.afterCR = c == '\r'
	}
	if in.headerLeft > n {
		in.headerLeft -= n
	} else if in.headerLeft > 0 {
		err = errHeader
	}
	if errors.Is(err, io.EOF) && in.afterCR {
		err = errBareCR
	}
	if !errors.Is(err, io.EOF) {
		in.err = err
	}
	return n, err
}
