package mailtemplate

import (
	"cmp"
	"crypto/rand"
	"html"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"strings"
	"time"

	"github.com/emersion/go-message/textproto"

	"cloakroom"
)

// Copy says how to write a mail for one recipient.
type Copy struct {
	From  mail.Address // its name is used if the mail has none
	To    string       // the real address
	Alias string       // the address to which the application wrote
	Names map[cloakroom.Pseudonym]string
	Label func(cloakroom.Pseudonym) string // the placeholder for anybody else
	Now   time.Time

	Headers  map[string]string // further ones, in ASCII
	SevenBit bool              // the server lacks 8BITMIME (RFC 6152)
}

// Write writes the mail for one recipient. It fails only if w does.
func (t *Template) Write(w io.Writer, c Copy) error {
	header := t.header.Copy()
	header.Set("From", formatAddress(cmp.Or(t.fromName.fill(c), c.From.Name), c.From.Address))
	header.Set("To", formatAddress(t.toNames[strings.ToLower(c.Alias)].fill(c), c.To))
	header.Set("Subject", encodeWords(t.subject.fill(c)))
	header.Set("MIME-Version", "1.0")
	header.Set("X-Auto-Response-Suppress", "All")
	for name, value := range c.Headers {
		header.Set(name, value)
	}
	if !header.Has("Date") {
		header.Set("Date", c.Now.Format(time.RFC1123Z))
	}
	if !header.Has("Message-Id") {
		header.Set("Message-Id", "<"+rand.Text()+c.From.Address[strings.LastIndexByte(c.From.Address, '@'):]+">")
	}
	return t.body.write(c, func(own textproto.Header) (io.Writer, error) {
		for fields := own.Fields(); fields.Next(); {
			raw, _ := fields.Raw() // it was parsed, or formatted by package mime
			header.AddRaw(raw)
		}
		return w, textproto.WriteHeader(w, header)
	})
}

// write calls begin with the part's header, and writes the body to its result.
func (p *part) write(c Copy, begin func(textproto.Header) (io.Writer, error)) error {
	header, boundary := p.header.Copy(), ""
	encode := hasLongLine(p.raw) || c.SevenBit && has8Bit(p.raw) || p.encoding() == "binary"
	switch {
	case len(p.parts) > 0:
		boundary = "=_" + rand.Text() // quoted-printable never has "=_", so no name can end a part
		parameters := map[string]string{"boundary": boundary}
		for _, name := range []string{"type", "start", "report-type"} {
			if value := p.parameters[name]; value != "" {
				parameters[name] = value
			}
		}
		header.Set("Content-Type", cmp.Or(mime.FormatMediaType(p.mediaType, parameters), mime.FormatMediaType("multipart/mixed", parameters)))
		if c.SevenBit || encode {
			header.Del("Content-Transfer-Encoding")
		}
	case len(p.text.markers) > 0:
		header.Set("Content-Type", p.mediaType+"; charset=utf-8") // flowed lines are joined by now
		header.Set("Content-Transfer-Encoding", "quoted-printable")
	case encode:
		return p.writeBase64(header, begin)
	}
	w, err := begin(header)
	switch {
	case err != nil:
	case len(p.parts) > 0:
		err = p.writeParts(w, c, boundary)
	case len(p.text.markers) > 0:
		err = p.writeText(w, c)
	default:
		_, err = w.Write(p.raw)
	}
	return err
}

func (p *part) writeParts(w io.Writer, c Copy, boundary string) error {
	parts := textproto.NewMultipartWriter(w)
	if err := parts.SetBoundary(boundary); err != nil {
		return err
	}
	for _, child := range p.parts {
		if err := child.write(c, parts.CreatePart); err != nil {
			return err
		}
	}
	return parts.Close()
}

func (p *part) writeText(w io.Writer, c Copy) error {
	escape := asIs
	if p.mediaType == "text/html" {
		escape = html.EscapeString
	}
	encoder := quotedprintable.NewWriter(w)
	if err := p.text.write(encoder, c, escape); err != nil {
		return err
	}
	return encoder.Close()
}
