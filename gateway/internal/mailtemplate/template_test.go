package mailtemplate

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/mail"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-message"
	"golang.org/x/net/html"

	"cloakroom"
)

var ada, bob = pseudonym("0b9f1c52-6c0e-4a57-9d3b-1f6f4c1e8a11"), pseudonym("7e57d004-2b97-4e7a-b45f-5387367791cd")

func pseudonym(text string) (id cloakroom.Pseudonym) {
	if err := id.UnmarshalText([]byte(text)); err != nil {
		panic(err)
	}
	return id
}

// marked replaces ADA and BOB by their markers.
var marked = strings.NewReplacer("ADA", ada.Marker(), "BOB", bob.Marker()).Replace

// written is a mail as its recipient's program reads it.
type written struct {
	raw    string
	header mail.Header
	parts  []string // decoded
}

// fill writes a mail to Ada, whose name is the only one that may be shown.
func fill(source, name string) (got written, err error) {
	template, err := Parse(strings.NewReader(marked(source)))
	if err != nil {
		return got, err
	}
	var out bytes.Buffer
	if err := template.Write(&out, Copy{From: mail.Address{Name: "Shop", Address: "shop@shop.example"}, To: "ada@example.org", Alias: ada.Marker() + "@people.invalid",
		Names: map[cloakroom.Pseudonym]string{ada: name}, Label: func(cloakroom.Pseudonym) string { return "Person" }, Now: time.Unix(0, 0).UTC()}); err != nil {
		return got, err
	}
	got.raw = out.String()
	entity, err := message.Read(&out)
	if entity == nil {
		return got, err
	}
	got.header = entity.Header.Map()
	return got, entity.Walk(func(_ []int, part *message.Entity, _ error) error {
		if part.MultipartReader() == nil {
			body, _ := io.ReadAll(part.Body) // a part that passed unchanged may be malformed
			got.parts = append(got.parts, string(body))
		}
		return nil
	})
}

func mustFill(t *testing.T, source, name string) written {
	t.Helper()
	got, err := fill(source, name)
	if err != nil {
		t.Fatalf("%q: %v", source, err)
	}
	return got
}

func (w written) subject() string {
	subject, _ := new(mime.WordDecoder).DecodeHeader(w.header.Get("Subject"))
	return subject
}

func (w written) address(key string) string {
	list, err := w.header.AddressList(key)
	if len(list) != 1 {
		return fmt.Sprint(list, err)
	}
	return list[0].Name + " at " + list[0].Address
}

func equal(t *testing.T, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s:\n got %q\nwant %q", what, fmt.Sprint(got), fmt.Sprint(want))
	}
}

func TestMarkersAreFilledInEveryEncoding(t *testing.T) {
	m := ada.Marker()
	wrapped := base64.StdEncoding.EncodeToString([]byte("Grüße, " + m + "."))
	for source, want := range map[string]string{
		"Content-Type: text/plain; charset=latin-1\r\n\r\n\xfc ADA":                                            "ü Zoë",
		"Content-Type: text/plain; charset=CP932\r\n\r\nADA\x97\x6c":                                           "Zoë様",
		"Content-Type: text/html\r\n\r\nC" + m[1:]:                                                             "Zoë",
		"\r\nHello ADA, BOB wrote.":                                                                            "Hello Zoë, Person wrote.",
		"Content-Transfer-Encoding: quoted-printable\r\n\r\nGr=C3=BC=C3=9Fe, " + m[:9] + "=\r\n" + m[9:] + ".": "Grüße, Zoë.",
		"Content-Transfer-Encoding: BASE64\r\n\r\n" + wrapped[:20] + "\r\n" + wrapped[20:] + "\r\n":            "Grüße, Zoë.",
		"Content-Type: text/plain; charset=ISO-8859-1\r\n\r\nGr\xfc\xdfe, ADA: 5 \x80":                         "Grüße, Zoë: 5 €",
		"Content-Type: text/plain; charset=\"iso-2022-jp\"\r\n\r\nADA\x1b$BMM\x1b(B":                           "Zoë様",
		"Content-Type: TEXT/PLAIN; charset=utf-8; format=flowed\n\nADA\nADA\n":                                 "Zoë\r\nZoë\r\n",
		"Content-Type: text/html; charset=windows-1252\r\n\r\n<p>\xe9 <b>ADA</b>&nbsp;ADA</p>":                 "<p>é <b>Zoë</b>&nbsp;Zoë</p>",
	} {
		equal(t, source, mustFill(t, source, "Zoë").parts, []string{want})
	}
}

func TestAFilledTextKeepsItsLines(t *testing.T) {
	const (
		quoted = "Content-Transfer-Encoding: quoted-printable\r\n\r\n"
		flowed = "Content-Type: text/plain; format=flowed\r\n\r\n"
		delSp  = "Content-Type: text/plain; format=Flowed; DelSp=Yes\r\n\r\n"
	)
	for _, c := range []struct{ source, want string }{
		{quoted + "ADA,=0D\r\n=0D\r\nbye=0D\r\n", "Zoe,\r\n\r\nbye\r\n"},
		{quoted + "ADA=0D=C3=BC=0Abye", "Zoe\r\nü\r\nbye"},
		{"\r\nADA \r\n bye \r\n", "Zoe \r\n bye \r\n"},
		{flowed + "ADA, one \r\nline\r\n From here\r\n-- \r\nShop", "Zoe, one line\r\nFrom here\r\n-- \r\nShop"},
		{flowed + "> ADA \r\n> wrote \r\n>> deeper \r\nend \r\n-- \r\n", "> Zoe wrote \r\n>> deeper \r\nend \r\n-- \r\n"},
		{flowed + "ADA \r\n\r\nbye\r\n", "Zoe \r\nbye\r\n"},
		{delSp + "ADA,  \r\nhttps://x.example/abc \r\ndef\r\n", "Zoe, https://x.example/abcdef\r\n"},
		{delSp + ada.Marker()[:9] + " \r\n" + ada.Marker()[9:], "Zoe"},
		{delSp + "ADA https://x.example/? \r\nADA", "Zoe https://x.example/?ADA"},
	} {
		equal(t, c.source, mustFill(t, c.source, "Zoe").parts, []string{marked(c.want)})
	}
}

func TestNoNameGetsIntoAURL(t *testing.T) {
	for source, want := range map[string]string{
		"@ADA (ADA) ADA's *ADA* \"ADA\" ADA. ADA様 <ADA>":      "@Zoe (Zoe) Zoe's *Zoe* \"Zoe\" Zoe. Zoe様 <Zoe>",
		"https://x.example/ADA ADA":                           "https://x.example/ADA Zoe",
		"https://x.example/?a=(ADA),ADA;ADA:ADA@ADA":          "",
		"www.x.example/~ADA x.example?+ADA //x/(ADA)":         "",
		"<https://x.example/? ADA >":                          "",
		"ADA@people.invalid ADA.x.example ADA-1.x.de":         "",
		"x.example,\u00a0ADA x.exampleをご利用のADA様。":             "x.example,\u00a0Zoe x.exampleをご利用のZoe様。",
		"x.example/のADA x.exampleの?(ADA) www.xxのADA様。example": "",
		strings.ToUpper(ada.Marker()):                         "Zoe",
		"xADA ADAx /ADA =ADA ADA+x@x.example":                 "",
	} {
		got := mustFill(t, "Subject: "+source+"\r\n\r\n"+source, "Zoe")
		if want == "" {
			want = source
		}
		equal(t, source, []string{got.subject(), got.parts[0]}, []string{marked(want), marked(want)})
	}
	equal(t, "a name that is a URL", mustFill(t, "\r\nADA,ADA", "https://x.example/?").parts[0], "https://x.example/? ,https://x.example/?")
}

func TestOnlyVisibleHTMLIsFilled(t *testing.T) {
	for source, want := range map[string]string{
		`<title>ADA</title><a href="https://x.example/ADA" title="ADA">ADA</a>`:   `<title>Zoe</title><a href="https://x.example/ADA" title="ADA">Zoe</a>`,
		`<img alt=">" src="https://x.example/?n= ADA "> ADA`:                      `<img alt=">" src="https://x.example/?n= ADA "> Zoe`,
		`<style>p{background:url( ADA )}</style><p style="a: ADA ">ADA`:           `<style>p{background:url( ADA )}</style><p style="a: ADA ">Zoe`,
		`<script> ADA </script><!-- ADA --><textarea> ADA </textarea>`:            ``,
		`https://x.example/?<b>ADA</b>&#32;x https:&#47;&#47;x/(ADA)`:             ``,
		`<p>https://x.example/</p><p>ADA</p>`:                                     `<p>https://x.example/</p><p>Zoe</p>`,
		`<!--[if mso]><table><tr><td><![endif]--> ADA`:                            `<!--[if mso]><table><tr><td><![endif]--> Zoe`,
		`ADA <!--[if mso]><img src="https://x.example/?<![endif]--> ADA "`:        `Zoe <!--[if mso]><img src="https://x.example/?<![endif]--> Person "`,
		`<noscript><img src="https://x.example/?</noscript> ADA ">`:               `<noscript><img src="https://x.example/?</noscript> Person ">`,
		`<svg><style><img src="https://x.example/?</style> ADA ">`:                `<svg><style><img src="https://x.example/?</style> Person ">`,
		`<form action="https://x.example/"><select name=n><option> ADA </select>`: `<form action="https://x.example/"><select name=n><option> Person </select>`,
		`<img src="https://x.example/? ADA `:                                      ``,
	} {
		if want == "" {
			want = source
		}
		equal(t, source, mustFill(t, "Content-Type: text/html\r\n\r\n"+source, "Zoe").parts[0], marked(want))
	}
}

const alternatives = "From: ADA <anything@shop.example>\r\nTo: \"ADA\" <ADA@people.invalid>\r\nSubject: For\r\n ADA\r\nContent-Type: multipart/alternative; boundary=b\r\n\r\n" +
	"--b\r\n\r\nADA\r\n--b\r\nContent-Type: text/html\r\n\r\n<p>ADA</p>\r\n--b--\r\n"

func TestANameCannotInjectHeadersHTMLOrMarkers(t *testing.T) {
	for name, want := range map[string]string{
		"Ada\r\nBcc: x@x.example\r\n\r\n.\r\n--b--": "Ada  Bcc: x@x.example    .  --b--",
		`<img src=x> &amp; "Ada" \ (O'Neil), x:y;`:  "",
		"=?utf-8?q?Eve?=":         "",
		bob.Marker():              "",
		"Ada\u202e\u2028\x1b[2J":  "Ada  [2J",
		strings.Repeat("愛", 400):  "",
		strings.Repeat("a", 1200): "",
	} {
		if want == "" {
			want = name
		}
		got := mustFill(t, alternatives, name)
		equal(t, "parts", got.parts, []string{want, "<p>" + html.EscapeString(want) + "</p>"})
		equal(t, "headers", []string{got.subject(), got.address("From"), got.address("To"), got.header.Get("Bcc")},
			[]string{"For " + want, want + " at shop@shop.example", want + " at ada@example.org", ""})
		for line := range strings.Lines(got.raw) {
			if len(line) > 1000 || !isASCII(line) {
				t.Errorf("a line does not fit SMTP: %q", line)
			}
		}
	}
}

func isASCII(s string) bool { return !strings.ContainsFunc(s, func(r rune) bool { return r > '~' }) }

func TestHeadersThatCouldLeakTheRecipientToTheSenderAreDropped(t *testing.T) {
	var source string
	for _, key := range strings.Fields(`Reply-To Cc Bcc Sender Return-Path Errors-To Disposition-Notification-To Return-Receipt-To X-Confirm-Reading-To Mail-Followup-To
		Resent-To List-Post X-SMTPAPI X-Mailgun-Variables Content-Location Content-Base DKIM-Signature`) {
		source += key + ": thief@x.example\r\n"
	}
	got := mustFill(t, source+"From: thief@x.example\r\nTo: thief@x.example, BOB <BOB@people.invalid>\r\nMessage-ID: <1@shop>\r\nIn-Reply-To: <0@shop>\r\nReferences: <a@shop>\r\n <0@shop>\r\n"+
		"List-Unsubscribe: <mailto:thief@x.example>, <https://shop.example/st\r\n op/ADA>\r\nList-Unsubscribe-Post: thief\r\nSubject: =?iso-8859-1?q?F=FCr_"+ada.Marker()[:5]+"?=\r\n =?iso-8859-1?q?"+ada.Marker()[5:]+"?=\r\n\r\n", "Zoë")
	equal(t, "the thief in "+got.raw, strings.Contains(got.raw, "thief") || strings.Contains(got.raw, bob.Marker()), false)
	equal(t, "what is rewritten", []string{got.address("From"), got.address("To"), got.subject()}, []string{"Shop at shop@shop.example", " at ada@example.org", "Für Zoë"})
	for key, want := range map[string]string{"Message-Id": "<1@shop>", "In-Reply-To": "<0@shop>", "References": "<a@shop> <0@shop>", "X-Auto-Response-Suppress": "All",
		"List-Unsubscribe": marked("<https://shop.example/stop/ADA>"), "List-Unsubscribe-Post": "List-Unsubscribe=One-Click", "Date": "Thu, 01 Jan 1970 00:00:00 +0000"} {
		equal(t, key, got.header.Get(key), want)
	}
}

// Python's EmailMessage encodes any header that is too long for a line.
func TestLongHeadersThatPythonEncodesAreDecoded(t *testing.T) {
	got := mustFill(t, "List-Unsubscribe: =?utf-8?q?=3Chttps=3A//shop=2Eexample/stop?=\r\n =?utf-8?q?=3Ftoken=3D1=3E?=\r\nList-Unsubscribe-Post: x\r\n\r\n", "Zoe")
	equal(t, "the headers", []string{got.header.Get("List-Unsubscribe"), got.header.Get("List-Unsubscribe-Post")}, "[<https://shop.example/stop?token=1> List-Unsubscribe=One-Click]")
}

func TestMarkersInAttachmentsAreNotReplaced(t *testing.T) {
	attachments := []string{
		"Content-Disposition: attachment\r\n\r\n ADA \r\n",
		"Content-Type: text/html; name=\"ADA.html\"\r\n\r\n ADA ",
		"Content-Type: message/rfc822\r\n\r\nSubject: ADA\r\n\r\n ADA ",
		"Content-Type: text/csv; charset=x-unknown\r\n\r\n ADA \xff",
		"Content-Type: application/pkcs7-mime; name=signed.p7m\r\n\r\n ADA ",
		"Content-Transfer-Encoding: base64\r\n\r\nbm8gbWFy\r\na2Vy",
	}
	source := marked("Content-Type: multipart/mixed; boundary=b\r\n\r\npreamble\r\n--b\r\n" + strings.Join(attachments, "\r\n--b\r\n") + "\r\n--b\r\n\r\nADA\r\n--b--\r\n")
	got := mustFill(t, source, "Zoe")
	for _, attachment := range attachments {
		equal(t, attachment, strings.Contains(got.raw, "\r\n"+marked(attachment)+"\r\n--"), true)
	}
	equal(t, "names", strings.Count(got.raw, "Zoe"), 1)
}

func TestWhatCannotBeFilledIsRefused(t *testing.T) {
	var nested strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&nested, "Content-Type: multipart/mixed; boundary=b%d.\r\n\r\n--b%[1]d.\r\n", i)
	}
	const multipart = "Content-Type: multipart/mixed; boundary=b\r\n\r\n"
	for source, want := range map[string]Refusal{
		nested.String(): errNested,
		multipart + strings.Repeat("--b\r\n\r\n\r\n", 1001):       errNested,
		strings.Repeat("X: y\r\n", 30000):                         errHeader,
		multipart + "--b\r\n" + strings.Repeat("X: y\r\n", 30000): errHeader,
		"Subject: " + strings.Repeat("ADA ", 200) + "\r\n\r\n":    errSubject,
		"no header\r\n\r\n":                                                        errMalformed,
		multipart + "no part":                                                      errMalformed,
		multipart + "--b\r\n\r\ncut off":                                           errMalformed,
		"Content-Type: multipart/signed; boundary=b\r\n\r\n":                       errSigned,
		"Content-Type: application/pkcs7-mime; name=smime.p7m\r\n\r\n":             errSigned,
		multipart + "--b\r\nContent-Type: multipart/encrypted\r\n\r\n\r\n--b--":    errSigned,
		"\r\n-----BEGIN PGP SIGNED MESSAGE-----\r\nADA":                            errSigned,
		"\r\nHello\r\n-----BEGIN PGP MESSAGE-----\r\n":                             errSigned,
		"Content-Type: text/plain; charset=utf-7\r\n\r\nADA":                       errEncoding,
		"Content-Type: text/plain; charset=iso-2022-kr\r\n\r\nADA":                 errEncoding,
		"Content-Type: text/plain; charset=latin1; charset=koi8-r\r\n\r\nADA \xfc": errEncoding,
		"Content-Transfer-Encoding: x-uuencode\r\n\r\nADA":                         errEncoding,
		"Content-Transfer-Encoding: base64\r\n\r\n*":                               errEncoding,
		"\r\nADA Gr\xfc\xdfe":                                                      errEncoding,
		"Subject: Gr\xfc\xdfe\r\n\r\n":                                             errEncoding,
		"\r\na\r.\rb":                                                              errBareCR,
		"\r\na\r\n\x00.\r\nb":                                                      errBareCR,
	} {
		if _, err := fill(source, "Zoe"); !errors.Is(err, want) {
			t.Errorf("%.90q: got %v, want %v", source, err, want)
		}
	}
}

// FuzzWrite compares with the tree that a browser builds: a name must be in text only.
func FuzzWrite(f *testing.F) {
	f.Add(alternatives)
	for _, body := range []string{`<img alt=">" src="x? ADA "> ADA`, `<svg><style><a href="</style> ADA ">`, `<math><title> ADA <![CDATA[ ADA ]]>`, `<select><xmp><style></xmp> ADA `, `<svg><title><style> ADA </title> ADA`} {
		f.Add("Content-Type: text/html\r\n\r\n" + body)
	}
	f.Fuzz(func(t *testing.T, source string) {
		got, err := fill(source, secretName)
		if _, refused := errors.AsType[Refusal](err); refused || strings.Contains(strings.ToLower(source), "quill") || got.header == nil {
			return
		}
		if hasLongLine([]byte(got.raw)) {
			t.Error("a line does not fit SMTP")
		}
		for key, values := range got.header {
			if strings.Contains(fmt.Sprint(values), secretName) && key != "From" && key != "To" && key != "Subject" {
				t.Errorf("the name is in %s", key)
			}
		}
		if !strings.HasPrefix(got.header.Get("Content-Type"), "text/html") || len(got.parts) == 0 {
			return
		}
		if place := misplacedName(got.parts[0]); place != "" {
			t.Errorf("the name is in %s", place)
		}
	})
}

func TestEveryMailFitsASevenBitServer(t *testing.T) {
	long := strings.Repeat("abc", 2000)
	for source, want := range map[string]string{
		"Content-Type: text/html\r\n\r\n" + long:                                                     long,
		"Content-Transfer-Encoding: 8bit\r\n\r\nGrüße":                                               "Grüße",
		"Content-Transfer-Encoding: quoted-printable\r\n\r\n=3D" + long:                              "=" + long,
		"Content-Transfer-Encoding: base64\r\n\r\n" + strings.Repeat("YWJj", 2000):                   long,
		"Content-Type: message/rfc822\r\n\r\nSubject: ü":                                             "Subject: ü",
		"List-Id: Grüße <a.example>\r\nContent-Disposition: attachment; filename=\"ü.txt\"\r\n\r\nx": "x",
		"References:" + strings.Repeat(" <1@shop>", 300) + "\r\nIn-Reply-To: " + long + "\r\n\r\nx":  "x",
	} {
		template, err := Parse(strings.NewReader(source))
		if err != nil {
			t.Fatalf("%.60q: %v", source, err)
		}
		var out bytes.Buffer
		equal(t, "the error", template.Write(&out, Copy{From: mail.Address{Address: "a@b"}, SevenBit: true, Headers: map[string]string{"X-PM-Message-Stream": "news"}}), nil)
		equal(t, "unfit: "+out.String(), hasLongLine(out.Bytes()) || !isASCII(out.String()), false)
		entity, _ := message.Read(&out)
		body, _ := io.ReadAll(entity.Body)
		equal(t, "the content", []string{string(body), entity.Header.Get("X-PM-Message-Stream")}, []string{want, "news"})
	}
}

func TestAPlaceholderLastNameIsRemovedWithItsSpaceOrComma(t *testing.T) {
	for _, full := range []string{"ADA \u2060", "\u2060 ADA", "\u2060, ADA", "\u2060,\u00a0ADA", "\u2060ADA"} {
		word := mime.BEncoding.Encode("utf-8", marked(full))
		for _, kind := range []string{"plain", "html"} {
			got := mustFill(t, "From: "+word+" <a@shop.example>\r\nTo: "+word+" <ADA@people.invalid>\r\nSubject: "+word+
				"\r\nContent-Type: text/"+kind+"; charset=utf-8\r\n\r\nBy "+full+", "+full+" "+full+".", "Ada King")
			equal(t, fmt.Sprintf("%+q in %s", full, kind), []string{got.address("From"), got.address("To"), got.subject(), got.parts[0]},
				[]string{"Ada King at shop@shop.example", "Ada King at ada@example.org", "Ada King", "By Ada King, Ada King Ada King."})
		}
	}
}

func TestAPlaceholderLastNameIsRemovedBeforeAnEnding(t *testing.T) {
	got := mustFill(t, "Content-Type: text/plain\r\n\r\nADA \u2060s Auftrag", "Zoe")
	equal(t, "a genitive", got.parts[0], "Zoes Auftrag")
}

func TestRemovingAPlaceholderLastNameJoinsNoNameToAURL(t *testing.T) {
	for _, source := range []string{"https://x.example/?\u2060 ADA", "x.example/(\u2060, ADA", "x.example\u2060 ADA", "ADA \u2060.x.example", "ADA \u2060s.x.example", "ADA \u2060@x.example"} {
		for _, kind := range []string{"plain", "html"} {
			got := mustFill(t, "Content-Type: text/"+kind+"\r\n\r\n"+source, "Zoe")
			equal(t, kind, got.parts[0], strings.ReplaceAll(source, "ADA", "Zoe"))
		}
	}
}
