package rows

import (
	"strconv"
	"strings"
	"testing"

	"cloakroom/client/sealed"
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
		masked = row.Masked || row.Cells[0].OnlyZeros()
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

func TestAStandInIsBadInAnyFieldAndInATemplate(t *testing.T) {
	key, err := sealed.GenerateKey()
	if err != nil {
		t.Fatal(err)
	}
	ciphertext, err := sealed.Seal([]*sealed.PublicKey{key.Public()}, "label", "context", secret)
	if err != nil {
		t.Fatal(err)
	}
	const failed = `{"error":"open field diagnosis: no key"}`
	for value, reason := range map[string]string{"L***": reasonMask, ciphertext: reasonCiphertext, failed: reasonOpenError} {
		inJSON := strconv.Quote(value)
		if value == failed {
			inJSON = failed
		}
		for field, column := range map[string]string{"display_name": "{a} {b}", "email": "b", "address": "b"} {
			cfg := config()
			cfg.IgnoreUnknown = true
			cfg.Columns = map[string]string{field: column}
			reading{field, "a,b\nA," + string(AppendCell(nil, []byte(value))), "line 2, column b: " + reason, nil}.check(t, cfg)
			reading{field, `{"a":"A","b":` + inJSON + "}", "line 1, column b: " + reason, nil}.check(t, cfg)
		}
	}
}

func TestWithAPseudonymNoFlagLetsAnErrorReplaceAValue(t *testing.T) {
	cfg := config()
	cfg.Key, cfg.KeyIsID = "id", true
	cfg.Null = []string{""}
	cfg.Columns = map[string]string{"address.city": "city", "address.zip": "zip"}
	file, err := Open(strings.NewReader("id,email,city,zip\np,#N/A,Ulm,#REF!\n"), cfg)
	if err != nil {
		t.Fatal(err)
	}
	var cells, bad int
	err = file.Preview(func(row *Row) bool {
		cells, bad = len(row.Cells), len(row.Bad)
		return false
	})
	if err != nil || cells != 0 || bad != 2 {
		t.Errorf("got %d cells and %d bad values, want 0 and 2: %v", cells, bad, err)
	}
}
