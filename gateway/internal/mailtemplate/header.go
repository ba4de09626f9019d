package mailtemplate

import (
	"encoding/base64"
	"mime"
	"net/mail"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/emersion/go-message/textproto"
)

const maxSubject = 4 << 10

// Only these headers pass. Reply-To, Cc, Disposition-Notification-To and many that providers define would send the
// recipient's address back.
var (
	mailHeaders = []string{"Date", "Message-Id", "In-Reply-To", "References", "Auto-Submitted", "Precedence", "Importance", "X-Priority", "List-Id"}
	partHeaders = []string{"Content-Type", "Content-Transfer-Encoding", "Content-Disposition", "Content-Id", "Content-Description", "Content-Language"}

	webAddress = regexp.MustCompile(`<https?://[!-;=?-~]+>`)
	plainText  = regexp.MustCompile(`^[ -~]*$`)
)

// keep returns the first of each of the named headers, as it was written if SMTP can carry that.
func keep(header textproto.Header, names []string) (kept textproto.Header) {
	for _, name := range names {
		if raw, _ := header.Raw(name); len(raw) > 0 && !hasLongLine(raw) && !has8Bit(raw) {
			kept.AddRaw(raw)
		} else if value := asciiHeader(name, header.Get(name)); value != "" {
			kept.Add(name, value) // the library folds it
		}
	}
	return kept
}

func (p *parser) parseHeader(header textproto.Header) error {
	p.header = keep(header, mailHeaders)
	decoder := &mime.WordDecoder{CharsetReader: charsetReader}
	unsubscribe, err := decoder.DecodeHeader(header.Get("List-Unsubscribe")) // Python encodes a long one
	if err != nil {
		return errEncoding
	}
	unsubscribe = strings.Join(strings.Fields(unsubscribe), "") // a URL may be folded (RFC 2369, section 2)
	// Large mailbox providers demand List-Unsubscribe. A mailto in it would get a mail from the recipient's address.
	if links := webAddress.FindAllString(unsubscribe, -1); len(links) > 0 {
		p.header.Set("List-Unsubscribe", strings.Join(links, ", "))
		if header.Has("List-Unsubscribe-Post") {
			p.header.Set("List-Unsubscribe-Post", "List-Unsubscribe=One-Click")
		}
	}
	subject, err := decoder.DecodeHeader(header.Get("Subject"))
	if err != nil || !utf8.ValidString(subject) {
		return errEncoding
	}
	longest := len(subject)
	p.subject, p.toNames = p.note(parseText(subject)), map[string]text{}
	for _, key := range []string{"From", "To", "Cc"} {
		list, _ := (&mail.AddressParser{WordDecoder: decoder}).ParseList(header.Get(key)) // only display names are lost
		for _, a := range list {
			longest = max(longest, len(a.Name))
			if key == "From" {
				p.fromName = p.note(parseText(a.Name))
			} else {
				p.toNames[strings.ToLower(a.Address)] = parseText(a.Name) // not added to People, because nobody sees the other recipients
			}
		}
	}
	if longest > maxSubject {
		return errSubject
	}
	return nil
}

// encodeWords returns text for a header (RFC 2047). Unlike package mime, it also encodes ASCII that looks like an encoded
// word, which a mail program would decode.
func encodeWords(s string) string {
	if len(s) <= 900 && plainText.MatchString(s) && !strings.Contains(s, "=?") {
		return s
	}
	var words []string
	for s = strings.ToValidUTF8(clean(s), "\ufffd"); s != ""; {
		end := min(39, len(s)) // fits into a line of 76 characters
		for end < len(s) && !utf8.RuneStart(s[end]) {
			end--
		}
		words, s = append(words, "=?utf-8?b?"+base64.StdEncoding.EncodeToString([]byte(s[:end]))+"?="), s[end:]
	}
	return strings.Join(words, " ")
}

func formatAddress(name, address string) string {
	if encoded := encodeWords(name); encoded != name {
		return encoded + " " + (&mail.Address{Address: address}).String()
	}
	return (&mail.Address{Name: name, Address: address}).String()
}
