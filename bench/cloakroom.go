package bench

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"cloakroom"
	"cloakroom/bench/internal/load"
	"cloakroom/internal/people"
)

// cloakroomProtocol speaks the HTTP API.
type cloakroomProtocol struct {
	population *people.People
	addr       string
	token      string
	extra      string // header lines
	email      bool   // writes fill the field email too
}

func (p *cloakroomProtocol) frame(reply []byte) (int, error) { return load.HTTP(reply) }

// head appends the header of a POST request with a body of length bytes.
func (p *cloakroomProtocol) head(dst []byte, path string, length int) []byte {
	for _, text := range [...]string{"POST ", path, " HTTP/1.1\r\nHost: ", p.addr, "\r\nAuthorization: Bearer ", p.token, "\r\n", p.extra,
		"Content-Type: application/json\r\nContent-Length: "} {
		dst = append(dst, text...)
	}
	return append(strconv.AppendInt(dst, int64(length), 10), "\r\n\r\n"...)
}

func (p *cloakroomProtocol) request(dst []byte, path string, body []byte) []byte {
	return append(p.head(dst, path, len(body)), body...)
}

// resolve runs during the measurement, and so allocates nothing.
func (p *cloakroomProtocol) resolve(dst []byte, who []uint32) []byte {
	const before, between, after = `{"ids":["`, `","`, `"],"fields":["display_name"]}`
	length := len(before) + len(who)*(cloakroom.PseudonymTextLen+len(between)) - len(between) + len(after)
	dst = append(p.head(dst, "/v1/resolve", length), before...)
	for _, one := range who {
		dst = append(p.population.ID(uint64(one)).AppendText(dst), between...)
	}
	return append(dst[:len(dst)-len(between)], after...)
}

// checkResolve first searches for each name in the requested order, which is fast. The name follows its id,
// unless the node has granted `Prefer: ordered`. It parses the answer only if that fails.
func (p *cloakroomProtocol) checkResolve(who []uint32, reply []byte) error {
	body := load.Body(reply)
	rest, want := body, []byte(nil)
	ordered := bytes.HasPrefix(body, []byte(`{"subjects":{},"values":[`))
	for _, one := range who {
		if want = want[:0]; !ordered {
			want = append(p.population.ID(uint64(one)).AppendText(append(want, '"')), `":`...)
		}
		want = p.appendFields(want, uint64(one))
		at := bytes.Index(rest, want)
		if at < 0 {
			return p.parseResolve(who, body)
		}
		rest = rest[at+len(want):]
	}
	return nil
}

func (p *cloakroomProtocol) parseResolve(who []uint32, body []byte) error {
	var answer struct {
		Subjects             map[string]map[string]string
		Missing, Unavailable []string
	}
	if err := json.Unmarshal(body, &answer); err != nil {
		return errors.New("the answer is no JSON")
	}
	if len(answer.Missing) > 0 {
		return fmt.Errorf("%d ids missing", len(answer.Missing))
	}
	if len(answer.Unavailable) > 0 {
		return fmt.Errorf("%d ids unavailable: %w", len(answer.Unavailable), load.ErrBusy)
	}
	for _, one := range who {
		values, name := answer.Subjects[p.population.ID(uint64(one)).String()], string(p.population.AppendName(nil, uint64(one)))
		if values["display_name"] != name {
			return fmt.Errorf("person %d has another name or none", one)
		}
	}
	return nil
}

// login appends a search for the address of person i.
func (p *cloakroomProtocol) login(dst []byte, i uint64) []byte {
	body := appendEmail([]byte(`{"field":"email","equals":"`), p.population, i)
	return p.request(dst, "/v1/search", append(body, `"}`...))
}

// checkLogin requires that a search has found exactly the people in want.
func checkLogin(reply []byte, want ...string) error {
	var answer struct {
		IDs      []string
		Complete bool
	}
	if err := json.Unmarshal(load.Body(reply), &answer); err != nil {
		return errors.New("the answer is no JSON")
	}
	if !answer.Complete {
		return fmt.Errorf("the search is incomplete: %w", load.ErrBusy)
	}
	if !slices.Equal(answer.IDs, want) {
		return fmt.Errorf("the search has found %d people, who are not the expected %d", len(answer.IDs), len(want))
	}
	return nil
}

// erase appends the erasure of person i.
func (p *cloakroomProtocol) erase(dst []byte, i uint64) []byte {
	return fmt.Appendf(dst, "DELETE /v1/subjects/%s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\n\r\n", p.population.ID(i).String(), p.addr, p.token)
}

func checkErasure(reply []byte) error {
	if !bytes.Contains(load.Body(reply), []byte(`"signature"`)) {
		return errors.New("the answer is no receipt")
	}
	return nil
}

func (p *cloakroomProtocol) store(dst []byte, from, n int) []byte {
	return p.request(dst, "/v1/subjects/batch", p.subjects(from, n))
}

func (p *cloakroomProtocol) subjects(from, n int) []byte {
	body := append(make([]byte, 0, 110*n), `{"subjects":[`...)
	for i := range n {
		if i > 0 {
			body = append(body, ',')
		}
		body = p.subject(body, from+i)
	}
	return append(body, "]}"...)
}

func (p *cloakroomProtocol) subject(body []byte, i int) []byte {
	body = append(body, `{"id":"`...)
	body = p.population.ID(uint64(i)).AppendText(body)
	body = append(body, `",`...)
	body = p.appendFields(append(body, `"fields":`...), uint64(i))
	return append(body, '}')
}

// checkDeposit requires n versions in the reply, or at least one if n is 0.
func (p *cloakroomProtocol) checkDeposit(n int, reply []byte) error {
	body := load.Body(reply)
	if bytes.Contains(body, []byte(`"problem"`)) {
		_, problem, _ := bytes.Cut(body, []byte(`"/problems/`))
		kind, _, _ := bytes.Cut(problem, []byte{'"'})
		if bytes.Contains(problem, []byte(`"status":503`)) || bytes.Contains(problem, []byte(`"status":504`)) {
			return fmt.Errorf("a subject was refused: %s: %w", kind, load.ErrBusy)
		}
		return fmt.Errorf("a subject was refused: %s", kind)
	}
	if got := bytes.Count(body, []byte(`"version"`)); got == 0 || n > 0 && got != n {
		return fmt.Errorf("%d subjects came back of %d", got, n)
	}
	return nil
}

// appendFields writes the values of person i as a JSON object.
func (p *cloakroomProtocol) appendFields(dst []byte, i uint64) []byte {
	dst = p.population.AppendName(append(dst, `{"display_name":"`...), i)
	if p.email {
		dst = appendEmail(append(dst, `","email":"`...), p.population, i)
	}
	return append(dst, `"}`...)
}

// appendEmail puts a person's number before their address, because made-up addresses repeat.
func appendEmail(dst []byte, population *people.People, i uint64) []byte {
	return population.AppendEmail(fmt.Appendf(dst, "%d.", i), i)
}
