package audit

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/internal/actions"
)

var errLine = errors.New("it is malformed")

// match passes a line to s.Found if the query selects it. It avoids decoding lines that cannot match.
func (s *Search) match(covered []byte) error {
	front, people, read := bytes.Cut(covered, []byte(peopleKey))
	if err := s.matchRefused(front); err != nil {
		return err
	}
	if read && s.Changes {
		return nil
	}
	if !read {
		if err := s.noteCall(covered); err != nil {
			return err
		}
	}
	names := read
	if !read && (s.History || s.Lists() && isReadWithoutValues(covered)) {
		front, people, names = bytes.Cut(covered, []byte(subjectsKey))
	}
	if !names {
		return s.matchUnnamed(covered)
	}
	people, _, _ = bytes.Cut(people, []byte("]"))
	lacksActor := s.Actor != "" && !bytes.Contains(front, []byte(`,"actor":"`))
	if len(people) == 0 || !s.Overlaps(s.last, s.last) || !s.byCaller(front) || lacksActor {
		return nil
	}
	if err := s.switchKey(); err != nil {
		return err
	}
	if !s.Lists() && !s.namesOne(people) {
		return nil
	}
	line, err := s.decode(front)
	if err != nil || (s.Actor != "" && line.Actor != s.Actor) {
		return err
	}
	line.Call = !read
	if s.Lists() {
		line.People, err = s.open(people)
	}
	if err == nil {
		s.Found(line)
	}
	return err
}

// noteCall handles a line that is no read for s.FirstCall, s.Fresh and s.FoundCall.
func (s *Search) noteCall(covered []byte) error {
	front, people, names := bytes.Cut(covered, []byte(subjectsKey))
	// Without the key, the person's start only stays unknown.
	if names && len(s.People) > 0 && s.switchKey() == nil && s.namesOne(people) {
		began, fresh := startOf(front, s.last)
		if s.FirstCall.IsZero() || began.Before(s.FirstCall) {
			s.FirstCall = began
		}
		for i, token := range s.tokens {
			if fresh && bytes.Contains(people, token) {
				s.Fresh = appendNew(s.Fresh, s.People[i])
			}
		}
	}
	if s.FoundCall == nil || !s.Overlaps(s.last, s.last) || !bytes.Contains(front, s.by) {
		return nil
	}
	line, err := decodeLine(front)
	if err == nil && !s.FoundCall(line) {
		s.FoundCall = nil
	}
	return err
}

// startOf returns when the call of a line from that time began, with all its attempts. fresh says that its people
// cannot have existed before then.
func startOf(front []byte, at time.Time) (began time.Time, fresh bool) {
	_, text, _ := bytes.Cut(front, []byte(drawnKey+`"`))
	text, _, _ = bytes.Cut(text, []byte(`"`))
	if began.UnmarshalText(text) != nil {
		return at, bytes.Contains(front, []byte(freshMember))
	}
	if at.Before(began) { // the clock went back
		return at, true
	}
	return began, true
}

// byCaller reports whether a line has the principal and the address of the query.
func (s *Search) byCaller(front []byte) bool {
	return bytes.Contains(front, s.by) && bytes.Contains(front, s.address)
}

// matchRefused passes the actor of a line to s.FoundRefused if a budget refused all or part of the request.
func (s *Search) matchRefused(front []byte) error {
	if !s.Refused {
		return nil
	}
	_, actor, has := bytes.Cut(front, []byte(`,"actor":"`))
	if !has || !s.Overlaps(s.last, s.last) || !s.byCaller(front) {
		return nil
	}
	refused := bytes.Contains(front, []byte(`,"outcome":"budget"`)) || bytes.Contains(front, []byte(`,"over_budget":`))
	if !refused {
		return nil
	}
	actor, _, _ = bytes.Cut(actor, []byte(`"`))
	name, err := decryptActor(&s.actorKey, s.last, string(actor))
	if err == nil {
		s.FoundRefused(name)
	}
	return err
}

// Lists reports whether the query asks for a list of people.
func (q *Query) Lists() bool {
	return len(q.People) == 0 && (q.Principal != "" || q.Actor != "" || q.Changes)
}

// decode decodes the JSON members before a line's list of people. It decrypts the actor only if s.History is set.
func (s *Search) decode(front []byte) (line *Line, err error) {
	if line, err = decodeLine(front); err != nil {
		return nil, err
	}
	if !s.History {
		line.Actor = ""
	} else if line.Actor != "" {
		line.Actor, err = decryptActor(&s.actorKey, s.last, line.Actor)
	}
	return line, err
}

// namedCalls lists the actions whose people older releases did not record. Each maps to an outcome whose line now
// always names the people, so such a line without people comes from an older release.
var namedCalls = map[string]string{
	"deposit":          "intent",
	"update":           "intent",
	"erase":            "intent",
	"tie":              "intent",
	"lookup":           "ok",
	"hold":             "intent",
	"lift-hold":        "intent",
	"restrict":         "intent",
	"lift-restriction": "intent",
	"object":           "intent",
	"lift-objection":   "intent",
}

// matchUnnamed handles a line without audit tokens. It notes reads and changes that an older release
// recorded, and actionGap lines.
func (s *Search) matchUnnamed(covered []byte) error {
	_, action, _ := bytes.Cut(covered, []byte(`,"action":"`))
	action, rest, _ := bytes.Cut(action, []byte(`"`))
	switch {
	case actions.Has(actions.Action(action), actions.ReadsValues):
		if !s.Overlaps(s.last, s.last) || !bytes.Contains(covered, s.by) {
			return nil
		}
		returnedValues := bytes.Contains(rest, []byte(`"outcome":"ok"`)) && !bytes.Contains(rest, []byte(`"found":0,`))
		if returnedValues {
			s.unnamed++
			s.older = later(s.older, s.last)
		}
	case s.History && namedCalls[string(action)] != "":
		if s.Overlaps(s.last, s.last) && bytes.Contains(rest, []byte(`"outcome":"`+namedCalls[string(action)]+`"`)) {
			s.Unnamed = later(s.Unnamed, s.last)
		}
	case string(action) == actionGap:
		line, err := decodeLine(covered)
		if err == nil && s.Overlaps(line.Since, line.Time) {
			s.gap("%s", unrecorded(line.Times, line.Since, line.Time))
		}
		return err
	}
	return nil
}

// switchKey switches to the key for the month of the current line, and recomputes the audit tokens in s.tokens.
func (s *Search) switchKey() error {
	changed, err := s.key.switchTo(s.last)
	if changed {
		s.tokens = s.tokens[:0]
		s.rawTokens = s.rawTokens[:0]
		for i := range s.People {
			var token EncryptedID
			s.key.cipher.Encrypt(token[:], s.People[i][:])
			var quoted [quotedToken]byte
			token.quote(&quoted)
			s.tokens = append(s.tokens, quoted[:])
			s.rawTokens = append(s.rawTokens, token)
		}
	}
	return err
}

// namesOne reports whether a list of audit tokens contains one of s.tokens.
func (s *Search) namesOne(list []byte) bool {
	for _, token := range s.tokens {
		for at := 0; at+quotedToken <= len(list); at += quotedToken + 1 {
			if list[at+1] == token[1] && bytes.Equal(list[at:at+quotedToken], token) {
				return true
			}
		}
	}
	return false
}

// open decrypts a list of audit tokens to pseudonyms.
func (s *Search) open(list []byte) ([]cloakroom.Pseudonym, error) {
	s.people = s.people[:0]
	for quoted := range bytes.SplitSeq(list, []byte(",")) {
		if len(quoted) != quotedToken {
			return nil, errLine
		}
		s.people = append(s.people, cloakroom.Pseudonym{})
		id := s.people[len(s.people)-1][:]
		if _, err := base64.RawURLEncoding.Decode(id, quoted[1:quotedToken-1]); err != nil {
			return nil, errLine
		}
		s.key.cipher.Decrypt(id, id)
	}
	return s.people, nil
}

// decodeLine decodes the JSON members that precede a line's list of people.
func decodeLine(front []byte) (*Line, error) {
	var line Line
	if json.Unmarshal(append(slices.Clip(front), '}'), &line) != nil {
		return nil, errLine
	}
	return &line, nil
}
