package cloakroom_test

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"testing"

	"cloakroom"
)

func TestAPseudonymRoundTripsThroughSQLValueAndScan(t *testing.T) {
	const text = "7d1f0c52-3b9e-4a66-8c01-5e2f9a7b4d13"
	id, _ := cloakroom.ParsePseudonym([]byte(text))
	for p, want := range map[cloakroom.Pseudonym]any{id: text, {}: nil} {
		if got, err := driver.DefaultParameterConverter.ConvertValue(p); got != want || err != nil {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
	}
	for _, column := range []any{text, []byte(strings.ToUpper(text)), id[:], [16]byte(id)} {
		var got sql.Null[cloakroom.Pseudonym]
		if err := got.Scan(column); got.V != id || err != nil {
			t.Errorf("%T: got %v, %v", column, got, err)
		}
	}
	for column, want := range map[any]error{nil: nil, int64(7): cloakroom.ErrMalformedID, "": cloakroom.ErrMalformedID, [16]byte{1}: cloakroom.ErrNotRandomID} {
		if got := id; !errors.Is(got.Scan(column), want) || column == nil && got != (cloakroom.Pseudonym{}) {
			t.Errorf("%v: want %v", column, want)
		}
	}
}
