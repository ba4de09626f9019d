package datacmd

import (
	"strings"
	"testing"

	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
)

func TestDayMonthOrderIsInferredOnlyFromDatesWithTheSameSeparator(t *testing.T) {
	for _, c := range []struct{ proof, date, want string }{
		{"05/26/1970", "04.05.1970", "1970-05-04"},
		{"05/26/1970", "04/05/1970", "1970-04-05"},
		{"26.05.1970", "04/05/1970", ""},
	} {
		var f importFlags
		schema := []client.SchemaField{{Name: "born", Type: "date"}}
		file, err := rows.Open(strings.NewReader("born\n"+c.proof), f.rowsConfig("-", schema))
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := f.fields(schema, file)[0].Convert([]byte(c.date)); string(got) != c.want {
			t.Errorf("%s beside %s: got %q, want %q", c.date, c.proof, got, c.want)
		}
	}
}
