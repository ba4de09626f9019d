package rows

import (
	"strings"
	"testing"

	"cloakroom/internal/fieldtype"
	"cloakroom/node/record"
)

func looksMasked(t *testing.T, value []byte, isJSON bool) (masked bool) {
	t.Helper()
	text := AppendCell([]byte("field\n"), value)
	file, err := Open(strings.NewReader(string(text)), Config{Fields: []string{"field"}, JSON: []bool{isJSON}})
	if err != nil {
		t.Fatal(err)
	}
	err = file.Preview(func(row *Row) bool {
		masked = len(row.Masked) > 0 || row.Cells[0].OnlyZeros()
		return false
	})
	if err != nil {
		t.Fatal(err)
	}
	return masked
}

func TestEveryMaskOfANodeIsRecognised(t *testing.T) {
	for kind, values := range map[fieldtype.Type][]string{
		fieldtype.Text:  {"Ada Lovelace", "Bo", "E\u0301mile", "山田 太郎", "\u200fשלום", "'t Hooft", "Hotel ***", "A*"},
		fieldtype.Email: {"ada.l@example.org", "a@example.co.uk"},
		fieldtype.Phone: {"+14155550123", "+12345"},
		fieldtype.Date:  {"1815-12-10"},
		fieldtype.JSON:  {`{"zip":"12345","n":7}`, `"text"`, `172`, `true`, `{"a": [0, 1.5, null], "b": false}`},
	} {
		for _, value := range values {
			mask, err := record.Mask(make([]byte, 0, 256), kind, []byte(value))
			if err != nil || !looksMasked(t, mask, kind == fieldtype.JSON) {
				t.Errorf("the mask %s passes as a value: %v", mask, err)
			}
			if looksMasked(t, []byte(value), kind == fieldtype.JSON) {
				t.Errorf("the value %s counts as a mask", value)
			}
		}
	}
}
