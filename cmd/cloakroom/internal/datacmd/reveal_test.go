package datacmd

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/iotest"
	"time"
	"unicode"
	"unicode/utf8"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
)

const (
	adaID, adaMarker = "0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b", "ckbnob6pukjvhg7gzkpsgz4dy2fm"
	goneMarker       = "ckaaaaaaaaabaabaaaaaaaaaaaaa"
)

// revealRig is a revealer with a clock of its own. Its cluster knows only Ada.
type revealRig struct {
	revealer
	name          string // Ada's; empty once she is erased
	fault         error
	clock         time.Time
	requests      []int // the size of each
	printed, said bytes.Buffer
}

func newRevealRig(name string) *revealRig {
	r := &revealRig{name: name, clock: time.Unix(1e9, 0)}
	r.revealer = revealer{field: "name", out: cli.Escape(&r.printed), warnings: &r.said, now: func() time.Time { return r.clock }}
	r.resolve = func(ids []cloakroom.Pseudonym) (*client.Resolved, error) {
		r.requests = append(r.requests, len(ids))
		got := &client.Resolved{Subjects: map[cloakroom.Pseudonym]client.Fields{}}
		for _, id := range ids {
			if id.String() == adaID && r.name != "" {
				got.Subjects[id] = client.Fields{"name": client.Text(r.name)}
			} else {
				got.Missing = append(got.Missing, id)
			}
		}
		return got, r.fault
	}
	return r
}

// steps is an input that calls one function for each read.
type steps []func() string

func (s *steps) Read(p []byte) (int, error) {
	if len(*s) == 0 {
		return 0, io.EOF
	}
	next := (*s)[0]
	*s = (*s)[1:]
	return copy(p, next()), nil
}

// lineAfter returns a step that lets time pass, makes a change, and gives a line with Ada's marker.
func (r *revealRig) lineAfter(d time.Duration, change func()) func() string {
	return func() string {
		r.clock = r.clock.Add(d)
		change()
		return adaMarker + "\n"
	}
}

func TestRevealReplacesAndEscapes(t *testing.T) {
	for _, c := range []struct{ name, in, want string }{
		{"Ada", `user=M "id":"M" /users/M/x M@people.invalid M.M`, `user=Ada "id":"Ada" /users/Ada/x Ada@people.invalid Ada.Ada`},
		{"Ada", "Mx M1 " + goneMarker + " " + adaID, adaMarker + "x " + adaMarker + "1 Person 0000 " + adaID},
		{"Ada", "\x1b[1mM\x1b[0m\a\x7f\x9b\u009b\u202e\u2028\té", `\u001b[1mAda\u001b[0m\u0007\u007f` + "\ufffd" + `\u009b\u202e\u2028` + "\té"},
		{"Ada", "M\r\na\rb\r\n\xe2\x80", "Ada\na\\u000db\n\ufffd\ufffd"},
		{"A\r\nroot\tlogin\u2028\u0085\x1b[2J\u202e", "M", `A root login \u001b[2J\u202e`},
		{`x\","admin":"1`, `"M"`, `"x\\\",\"admin\":\"1"`},
		{goneMarker, "M", goneMarker},
		{strings.Repeat("é", 201), "M", strings.Repeat("é", 200) + "…"},
	} {
		in := strings.ReplaceAll(c.in, "M", adaMarker)
		for _, reader := range []io.Reader{strings.NewReader(in), iotest.OneByteReader(strings.NewReader(in))} {
			r := newRevealRig(c.name)
			if err := r.copy(reader); err != nil || r.printed.String() != c.want+"\n" {
				t.Errorf("%q: got %q, %v; want %q", c.in, &r.printed, err, c.want)
			}
		}
	}
}

func TestRevealPrintsALineBeforeItReadsTheNext(t *testing.T) {
	r := newRevealRig("Ada")
	err := r.copy(&steps{
		func() string { return adaMarker + " " + goneMarker + " " + adaMarker + "\n" },
		func() string { return "saw " + r.printed.String() },
	})
	if want := "Ada Person 0000 Ada\nsaw Ada Person 0000 Ada\n"; err != nil || r.printed.String() != want || fmt.Sprint(r.requests) != "[2]" {
		t.Errorf("%q, %v, requests %v", &r.printed, err, r.requests)
	}
}

func TestAnErasureReachesARunningReveal(t *testing.T) {
	r := newRevealRig("Ada")
	erase := func() { r.name = "" }
	err := r.copy(&steps{r.lineAfter(0, func() {}), r.lineAfter(revealFor-1, erase), r.lineAfter(1, erase)})
	if err != nil || r.printed.String() != "Ada\nAda\nPerson 0b5c\n" || len(r.requests) != 2 {
		t.Errorf("%q, %v, requests %v", &r.printed, err, r.requests)
	}
}

func TestRevealGoesOnThroughAnOutage(t *testing.T) {
	r := newRevealRig("Ada")
	away, back := func() { r.fault = cloakroom.ErrUnavailable }, func() { r.fault = nil }
	err := r.copy(&steps{r.lineAfter(0, away), r.lineAfter(revealFor-1, away), r.lineAfter(1, back)})
	if !errors.Is(err, cloakroom.ErrUnavailable) || !strings.Contains(err.Error(), "ids (2) were not replaced") {
		t.Error(err)
	}
	if r.printed.String() != adaMarker+"\n"+adaMarker+"\nAda\n" || len(r.requests) != 2 || strings.Count(r.said.String(), "\n") != 1 {
		t.Errorf("%q, %q, requests %v", &r.printed, &r.said, r.requests)
	}
}

func TestRevealDistinguishesUnavailablePeopleFromErasedOnes(t *testing.T) {
	r := newRevealRig("Ada")
	r.resolve = func(ids []cloakroom.Pseudonym) (*client.Resolved, error) {
		return &client.Resolved{Missing: ids[:1], Unavailable: ids[1:]}, nil
	}
	err := r.copy(strings.NewReader(goneMarker + " " + adaMarker + "\n"))
	if !errors.Is(err, cloakroom.ErrUnavailable) || r.printed.String() != "Person 0000 "+adaMarker+"\n" {
		t.Errorf("%q, %v", &r.printed, err)
	}
}

func TestRevealUsesBoundedMemoryForALongLineWithManyPeople(t *testing.T) {
	r := newRevealRig("Ada")
	var line []byte
	for i := range revealPeople + 10_000 {
		var id cloakroom.Pseudonym
		binary.BigEndian.PutUint32(id[:], uint32(i))
		id.SetRandomForm()
		line = append(append(line, id.Marker()...), '-')
	}
	if err := r.copy(bytes.NewReader(line)); err != nil || strings.Count(r.printed.String(), "Person") != revealPeople+10_000 {
		t.Fatal(err)
	}
	if max(len(r.names), len(r.markers)) > 10_000 || cap(r.buffer) > 128<<10 {
		t.Errorf("%d names, a buffer of %d bytes", len(r.names), cap(r.buffer))
	}
}

// However the input is cut, the output is that of a regular expression, and has no control character.
func FuzzReveal(f *testing.F) {
	ids := regexp.MustCompile(`([cC][kK][a-zA-Z2-7]{26}|(?i:[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}))$`)
	f.Fuzz(func(t *testing.T, in []byte, size uint8, pseudonyms bool) {
		var plain []byte
		for i := 0; i <= len(in); i++ {
			if i == len(in) || in[i] >= utf8.RuneSelf || !unicode.In(rune(in[i]), unicode.L, unicode.N) {
				word := ids.Find(plain[max(len(plain)-cloakroom.PseudonymTextLen, 0):])
				before := plain[:len(plain)-len(word)]
				if strings.EqualFold(string(word), adaMarker) || pseudonyms && strings.EqualFold(string(word), adaID) {
					plain = append(before, "<Ada>"...)
				} else if id, err := cloakroom.ParseMarker(strings.ToLower(string(word))); err == nil {
					plain = fmt.Appendf(before, "Person %.4s", id.String())
				}
			}
			plain = append(plain, in[i:min(i+1, len(in))]...)
		}
		plain = bytes.ReplaceAll(plain, []byte("\r\n"), []byte("\n"))
		if len(plain) > 0 && !bytes.HasSuffix(plain, []byte("\n")) {
			plain = append(plain, '\n')
		}
		var want bytes.Buffer
		cli.Escape(&want).Write(plain)

		var parts []io.Reader
		for ; len(in) > 0; in = in[min(int(size)+1, len(in)):] {
			parts = append(parts, bytes.NewReader(in[:min(int(size)+1, len(in))]))
		}
		r := newRevealRig("<Ada>")
		r.pseudonyms = pseudonyms
		err := r.copy(io.MultiReader(parts...))
		got := r.printed.String()
		controls := strings.ContainsFunc(got, func(c rune) bool { return c != '\n' && c != '\t' && unicode.In(c, unicode.Cc, unicode.Bidi_Control) })
		if err != nil || got != want.String() || controls || !utf8.ValidString(got) {
			t.Errorf("got %q, %v; want %q", got, err, &want)
		}
	})
}
