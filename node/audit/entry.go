package audit

import (
	"encoding/hex"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"
)

// Entry describes one request. Every string in it is a name from the schema, the directory or
// this program, and never the caller's text.
type Entry struct {
	Request   []byte   // the request's own random id, as text
	RequestID [16]byte // the same id as bytes, which saves formatting it; if zero, Request is used
	Trace     [16]byte // trace id; zero: none
	Principal string
	Address   string // the caller's IP address
	Actor     Actor
	Action    string
	Target    string   // the node or principal that an operator's call concerns
	Value     string   // the new value of a setting or a budget
	Key       string   // fingerprint of a node's TLS key when it joined, or got the keys or a certificate
	Fields    []string // names of the fields asked for or written
	Cleared   []string // names of the fields that a write leaves without a value, whether they had one or not
	Effect    string   // EffectCreated or EffectNone if a successful write has changed no existing person
	Fresh     bool     // nobody was ever stored under the ids of these people before this call
	Form      string
	Purpose   string
	Asked     int // ids in the request
	Found     int
	Missing   int
	Withheld  int    // ids that did not fit a budget
	Outcome   string // "ok", "denied", "intent", …
	Times     int    // the number of requests, if the line stands for several; see WriteBounded

	// Drawn is when the caller drew these people's ids at random, or the key from which they follow. No call from
	// before that time can name them, but an earlier attempt of this call can.
	Drawn time.Time

	// [Reads] sets these.
	since    time.Time // time of the first request that Times counts
	people   []byte    // audit tokens of the people read; never nil for a read, even if it names nobody new
	subjects []byte    // audit tokens of the people whom a call concerns without reading their values
}

// The values of [Entry.Effect].
const (
	EffectCreated = "created" // the people are new, or still provisional
	EffectNone    = "none"    // a login has found its person, and stored nothing
)

const (
	lineStart   = `{"v":2,"time":"`
	peopleKey   = `,"people":[`
	freshMember = `,"fresh":true`
	drawnKey    = `,"drawn":`
	subjectsKey = `,"subjects":[`
)

// encoder turns entries into lines, format 2:
//
//	{"v":2,"time":"2026-01-02T03:04:05.000006Z","request":"…",
//	 "trace":"32 hex digits","principal":"…","action":"…","target":"…","value":"…","key":"…","fields":["…"],
//	 "cleared":["…"],"form":"…","purpose":"…","asked":2,"found":1,"missing":1,"over_budget":5,"outcome":"…","times":300,
//	 "since":"2026-01-02T03:03:05Z","address":"…","effect":"…","fresh":true,"drawn":"2026-01-02T03:04:04Z",
//	 "actor":"see [Actor]","people":["22 characters"],"subjects":["22 characters"],
//	 "seq":7,"hash":"64 hex digits"}
//
// all on one line. Members that would be empty are left out, except the
// first three counts and the people of a read.
// Times are UTC. The last two members come from [chain],
// once it is known which lines there are; seq counts from 1, across restarts.
type encoder struct {
	second int64  // unix time of prefix
	prefix []byte // the time in second, as text
	buf    []byte
}

// line returns e as a line without number and hash. The result is valid until the next call.
func (c *encoder) line(now time.Time, e *Entry) []byte {
	b := append(c.buf[:0], lineStart...)
	b = c.appendTime(b, now)
	b = append(b, `","request":`...)
	if e.RequestID != [16]byte{} {
		b = append(b, '"')
		b = hex.AppendEncode(b, e.RequestID[:])
		b = append(b, '"')
	} else {
		b = appendQuoted(b, e.Request)
	}
	if e.Trace != [16]byte{} {
		b = append(b, `,"trace":"`...)
		b = hex.AppendEncode(b, e.Trace[:])
		b = append(b, '"')
	}
	b = appendMember(b, `,"principal":`, e.Principal)
	b = appendMember(b, `,"action":`, e.Action)
	b = appendMember(b, `,"target":`, e.Target)
	b = appendMember(b, `,"value":`, e.Value)
	b = appendMember(b, `,"key":`, e.Key)
	b = appendNames(b, `,"fields":[`, e.Fields)
	b = appendNames(b, `,"cleared":[`, e.Cleared)
	b = appendMember(b, `,"form":`, e.Form)
	b = appendMember(b, `,"purpose":`, e.Purpose)
	b = append(b, `,"asked":`...)
	b = strconv.AppendInt(b, int64(e.Asked), 10)
	b = append(b, `,"found":`...)
	b = strconv.AppendInt(b, int64(e.Found), 10)
	b = append(b, `,"missing":`...)
	b = strconv.AppendInt(b, int64(e.Missing), 10)
	if e.Withheld > 0 {
		b = strconv.AppendInt(append(b, `,"over_budget":`...), int64(e.Withheld), 10)
	}
	b = appendMember(b, `,"outcome":`, e.Outcome)
	if e.Times > 0 {
		b = append(b, `,"times":`...)
		b = strconv.AppendInt(b, int64(e.Times), 10)
	}
	if !e.since.IsZero() {
		b = appendMember(b, `,"since":`, formatTime(e.since))
	}
	b = appendMember(b, `,"address":`, e.Address)
	b = appendMember(b, `,"effect":`, e.Effect)
	if e.Fresh {
		b = append(b, freshMember...)
	}
	if !e.Drawn.IsZero() {
		b = appendMember(b, drawnKey, formatTime(e.Drawn))
	}
	if e.Actor.text != "" {
		b = append(b, `,"actor":"`...)
		b = append(b, e.Actor.text...)
		b = append(b, '"')
	}
	b = appendTokens(b, peopleKey, e.people)
	b = appendTokens(b, subjectsKey, e.subjects)
	c.buf = b
	return b
}

// appendTokens appends a JSON member that lists the audit tokens in people, unless people is nil.
func appendTokens(b []byte, key string, people []byte) []byte {
	if people == nil {
		return b
	}
	b = append(b, key...)
	if len(people) == 0 {
		return append(b, ']')
	}
	at := len(b)
	b = slices.Grow(b, len(people)/len(EncryptedID{})*(quotedToken+1))
	for len(people) > 0 {
		b = b[:at+quotedToken+1]
		(*EncryptedID)(people).quote((*[quotedToken]byte)(b[at:]))
		b[at+quotedToken] = ','
		people = people[len(EncryptedID{}):]
		at += quotedToken + 1
	}
	b[at-1] = ']'
	return b
}

// appendTime appends now as RFC 3339 with microseconds. Formatting the date is most of
// the cost of a line, so the text up to the second is cached.
func (c *encoder) appendTime(b []byte, now time.Time) []byte {
	if second := now.Unix(); second != c.second || c.prefix == nil {
		c.second = second
		c.prefix = now.UTC().AppendFormat(c.prefix[:0], "2006-01-02T15:04:05.")
	}
	b = append(append(b, c.prefix...), "000000Z"...)
	micros := now.Nanosecond() / 1000
	for at := len(b) - 2; micros > 0; at-- {
		b[at] = byte('0' + micros%10)
		micros /= 10
	}
	return b
}

func appendMember(b []byte, key, value string) []byte {
	if value == "" {
		return b
	}
	return appendQuoted(append(b, key...), value)
}

func appendNames(b []byte, key string, names []string) []byte {
	if len(names) == 0 {
		return b
	}
	b = append(b, key...)
	for i, name := range names {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendQuoted(b, name)
	}
	return append(b, ']')
}

const hexDigits = "0123456789abcdef"

// appendQuoted appends s as a JSON string. Names are plain ASCII, but other bytes are escaped
// anyway, so that they can end neither the string nor the line.
func appendQuoted[S string | []byte](b []byte, s S) []byte {
	b = append(b, '"')
	for i := 0; i < len(s); {
		c := s[i]
		switch {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
			i++
		case c >= ' ' && c < utf8.RuneSelf && c != 0x7f:
			b = append(b, c)
			i++
		case c < utf8.RuneSelf:
			b = append(b, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
			i++
		default: // an invalid byte becomes U+FFFD
			r, size := utf8.DecodeRuneInString(string(s[i:min(len(s), i+utf8.UTFMax)]))
			b = utf8.AppendRune(b, r)
			i += size
		}
	}
	return append(b, '"')
}
