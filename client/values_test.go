package client

import (
	"encoding/json"
	"errors"
	"reflect"
	"testing"

	"cloakroom"
)

// FuzzPlainValues checks that the fast path agrees with encoding/json.
func FuzzPlainValues(f *testing.F) {
	for _, values := range []string{
		`{"a":"Zoë","b":""},{},{"b":"x"}`, `{"a":"\u0041"},{},{}`, `{"a":1},null,{}`, `{"a":"x",},{},{}`,
		`{"a":"x"},{"ab":"y"},{"a":"z"}`, `{"a":"x"},{"a\":":"y"},{}`, "{\"a\":\"\n\"},{},{}", "{\"a\":\"\xff\"},{},{}",
	} {
		f.Add([]byte(`{"subjects":{},"values":[`+values+`],"missing":[],"invalid":[]}`), uint8(3))
	}
	f.Fuzz(func(t *testing.T, body []byte, n uint8) {
		people := make([]fieldList, n)
		if !plainValues(body, people) {
			return
		}
		var got []Fields
		for _, person := range people {
			got = append(got, person.unpack())
		}
		var want struct{ Values []Fields }
		if err := json.Unmarshal(body, &want); got != nil && (err != nil || !reflect.DeepEqual(got, want.Values)) {
			t.Errorf("the fast path differs for %q: %v", body, err)
		}
	})
}

func TestValuesBelongToTheIDsByPosition(t *testing.T) {
	var ids [2]cloakroom.Pseudonym
	for i := range ids {
		ids[i][0] = byte(i)
		ids[i].SetRandomForm()
	}
	read := func(values, missing string) (*Resolved, error) {
		r := &Resolved{Subjects: map[cloakroom.Pseudonym]Fields{}}
		people := make([]fieldList, len(ids))
		err := r.add("resolve", &reply{body: []byte(`{"subjects":{},"values":[` + values + `],"missing":[` + missing + `],"invalid":[]}`)}, ids[:], people)
		for i, person := range people {
			if person != nil {
				r.Subjects[ids[i]] = person.unpack()
			}
		}
		return r, err
	}
	first := `"` + ids[0].String() + `"`
	for values, missing := range map[string]string{`{},{"a":"Bo"}`: "", `{"a":[1]},{"a":"\u0042o"}`: "", `null,{"a":"Bo"}`: first} {
		if r, err := read(values, missing); err != nil || r.Subjects[ids[1]]["a"].Text() != "Bo" || len(r.Subjects)+len(r.Missing) != 2 {
			t.Errorf("%s: got %+v, %v", values, r, err)
		}
	}
	for values, missing := range map[string]string{`{}`: first, `{},{},{}`: "", `null,{}`: "", `{},{},null`: ""} {
		if _, err := read(values, missing); !errors.Is(err, errReply) {
			t.Errorf("%s: got %v", values, err)
		}
	}
	if !plainValues([]byte(`{"subjects":{},"values":[{"a":"Zoë"}],"missing":[],"invalid":[]}`), make([]fieldList, 1)) {
		t.Error("the usual answer misses the fast path")
	}
}

func TestACallerCannotChangeAValueThatTheCacheShares(t *testing.T) {
	v := JSON(json.RawMessage(`{"a":1}`))
	raw, _ := v.MarshalJSON()
	clear(raw)
	if v.Text() != `{"a":1}` {
		t.Errorf("got %q", v.Text())
	}
}
