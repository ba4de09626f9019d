package api

import (
	"context"
	"encoding/json"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/securemem"
)

// MaxChecked is how many people one check may name.
const MaxChecked = 1000

// CheckFunc returns the state of each person.
type CheckFunc func(ctx context.Context, req *Request, check *Check) ([]cloakroom.State, error)

// Check asks for the state of each person, such as absent, stored or erased, as a deposit would find it. It changes nothing.
type Check struct {
	Issuer []byte // issuer of all subjects; nil if no person has one
	People []Checked
	// Details asks for finer states: provisional or restricted instead of stored, and erasure-scheduled instead of erased.
	Details bool
	// Known asks for the state "known" instead of "absent" for a source that already belongs to a person.
	Known bool
}

// Checked is a person of a [Check].
type Checked struct {
	ID      cloakroom.Pseudonym // the person's pseudonym, or zero
	Subject []byte              // the issuer's name for the person, or nil
}

var checkResource = resource{post: &call{name: "check", people: neither, serve: handleCheck, body: MaxBatchBody, query: true}}

// handleCheck serves POST /v1/subjects/check.
func handleCheck(x *exchange) (err error) {
	check := Check{Details: x.r.URL.RawQuery == "details=true", Known: x.r.URL.RawQuery == "known=true"}
	if !check.Details && !check.Known && x.r.URL.RawQuery != "" {
		return problem.Malformed("the only parameter is details=true or known=true")
	}
	securemem.Do(func() { err = x.decoder.check(x.req.Body, MaxChecked, &check) })
	defer clear(check.People)
	if err != nil {
		return err
	}
	states, err := x.server.routes.Check(x.ctx, &x.req, &check)
	if err != nil {
		return err
	}
	answer, err := json.Marshal(map[string][]cloakroom.State{"states": states})
	if err != nil {
		return err
	}
	return x.sendJSON(answer)
}

// check decodes {"issuer"?,"subjects":[{"id"?,"subject"?}]}.
func (d *decoder) check(body []byte, limit int, out *Check) error {
	d.Reset(body)
	hasSubject := false
	err := d.Object("an object", func(name []byte) (err error) {
		switch string(name) {
		case "issuer":
			out.Issuer, err = d.someText("issuer", cloakroom.MaxIssuerBytes)
			return err
		case "subjects":
			return d.Array("an array of subjects", func(i int) error {
				if i == limit {
					return tooMany(limit, "subjects")
				}
				person, err := d.checked()
				out.People, hasSubject = appendWiping(out.People, person), hasSubject || person.Subject != nil
				return inItem(i, err)
			})
		}
		return d.Fail("unknown member")
	})
	switch {
	case err != nil:
		return err
	case len(out.People) == 0:
		return problem.Malformed("subjects is required and holds at least one")
	case hasSubject && out.Issuer == nil:
		return problem.Malformed("issuer is required with a subject")
	}
	return d.End()
}

func (d *decoder) checked() (person Checked, err error) {
	err = d.Object("an object", func(name []byte) (err error) {
		switch string(name) {
		case "id":
			person.ID, err = d.id()
		case "subject":
			person.Subject, err = d.someText("subject", cloakroom.MaxSourceBytes)
		default:
			err = d.Fail("unknown member")
		}
		return err
	})
	if err == nil && person.ID == (cloakroom.Pseudonym{}) && person.Subject == nil {
		err = d.Fail("neither id nor subject")
	}
	return person, err
}
