package record

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/fieldtype"
)

// checkCase is a value and why it is refused, "" when it is not.
type checkCase struct {
	value string
	want  Reason
}

func testCheck(t *testing.T, typ fieldtype.Type, cases []checkCase) {
	t.Helper()
	for _, c := range cases {
		err := Check(typ, []byte(c.value), 100)
		if c.want == "" {
			if err != nil {
				t.Errorf("Check(%v, %q) = %v, want nil", typ, c.value, err)
			}
			continue
		}
		if err != c.want || !errors.Is(err, cloakroom.ErrSchema) {
			t.Errorf("Check(%v, %q) = %v, want %v", typ, c.value, err, c.want)
		}
	}
}

func TestTextValuesMustBeNonEmptyBoundedUTF8WithoutControlCharacters(t *testing.T) {
	testCheck(t, fieldtype.Text, []checkCase{
		{"Ada Lovelace", ""},
		{"Ἀριστοτέλης 李清照 👩‍🚀", ""},
		{"a\u00a0b", ""},
		{"", reasonEmpty},
		{"a\x00b", reasonControl},
		{"a\nb", reasonControl},
		{"a\x7f", reasonControl},
		{"a\u0085", reasonControl},
		{"a\xff", reasonUTF8},
		{"a\xc3", reasonUTF8},
		{"\xed\xa0\x80", reasonUTF8},
		{"a\ufffd", ""}, // the character itself is valid
		{strings.Repeat("x", 100), ""},
		{strings.Repeat("x", 101), reasonLong},
	})
}

func TestEmailValuesMustBeBareAddressesWithAValidDomain(t *testing.T) {
	testCheck(t, fieldtype.Email, []checkCase{
		{"ada@example.org", ""},
		{"ada.o'neil+list@sub-domain.example.co.uk", ""},
		{"δοκιμή@παράδειγμα.δοκιμή", ""},
		{strings.Repeat("x", 64) + "@example.org", ""},
		{strings.Repeat("x", 65) + "@example.org", reasonEmail},
		{"a@" + strings.Repeat("x", 63) + ".org", ""},
		{"a@" + strings.Repeat("x", 64) + ".org", reasonEmail},
		{"ada", reasonEmail},
		{"@example.org", reasonEmail},
		{"ada@", reasonEmail},
		{"ada@localhost", reasonEmail},
		{"ada@@example.org", reasonEmail},
		{"ada@example..org", reasonEmail},
		{"ada@.example.org", reasonEmail},
		{"ada@example.org.", reasonEmail},
		{"ada@-example.org", reasonEmail},
		{"ada@example-.org", reasonEmail},
		{"ada@exa_mple.org", reasonEmail},
		{"ada@10.0.0.1", reasonEmail},
		{"ada@[10.0.0.1]", reasonEmail},
		{".ada@example.org", reasonEmail},
		{"ada.@example.org", reasonEmail},
		{"a..da@example.org", reasonEmail},
		{`"ada"@example.org`, reasonEmail},
		{"a da@example.org", reasonEmail},
		{"a\u2003da@example.org", reasonEmail},
		{"Ada <ada@example.org>", reasonEmail},
		{"ada@exam\tple.org", reasonControl},
		{"ada\xff@example.org", reasonUTF8},
	})
}

func TestPhoneValuesMustBeInE164Format(t *testing.T) {
	testCheck(t, fieldtype.Phone, []checkCase{
		{"+14155550123", ""},
		{"+12", ""},
		{"+123456789012345", ""},
		{"+1234567890123456", reasonPhone},
		{"+1", reasonPhone},
		{"14155550123", reasonPhone},
		{"+04155550123", reasonPhone},
		{"+1 415 555 0123", reasonPhone},
		{"+1415555012a", reasonPhone},
		{"++4155550123", reasonPhone},
	})
}

func TestDateValuesMustBeRealDatesInISOFormat(t *testing.T) {
	testCheck(t, fieldtype.Date, []checkCase{
		{"1815-12-10", ""},
		{"2000-02-29", ""},
		{"1900-02-29", reasonDate},
		{"2023-02-29", reasonDate},
		{"2023-04-31", reasonDate},
		{"2023-00-01", reasonDate},
		{"2023-13-01", reasonDate},
		{"2023-01-00", reasonDate},
		{"2023-1-01", reasonDate},
		{"2023-01-01T", reasonDate},
		{"2023/01/01", reasonDate},
		{"-023-01-01", reasonDate},
	})
}

func TestJSONValuesMustBeValidNonNullShallowAndWithoutDuplicateKeys(t *testing.T) {
	testCheck(t, fieldtype.JSON, []checkCase{
		{`{"street":"1 High St","lines":[1,-2.5e+3,true,null]}`, ""},
		{" [ ] \n", ""},
		{`"text"`, ""},
		{"0", ""},
		{"null", reasonNull},
		{" null ", reasonNull},
		{"nul", reasonJSON},
		{" ", reasonJSON},
		{"{}{}", reasonJSON},
		{"[1,]", reasonJSON},
		{`{"a":1,}`, reasonJSON},
		{`{"a" 1}`, reasonJSON},
		{`{a:1}`, reasonJSON},
		{"[01]", reasonJSON},
		{"[1.]", reasonJSON},
		{"[.5]", reasonJSON},
		{"[+1]", reasonJSON},
		{"[1e]", reasonJSON},
		{"[NaN]", reasonJSON},
		{"['a']", reasonJSON},
		{"[1]//", reasonJSON},
		{"[\"a\nb\"]", reasonJSON},
		{`["\x"]`, reasonJSON},
		{`["\u12g4"]`, reasonJSON},
		{`["\ud83d\ude00"]`, ""},
		{`["\ud83d"]`, reasonJSON},
		{`["\ude00"]`, reasonJSON},
		{"[\"\xff\"]", reasonJSON},
		{`["a`, reasonJSON},
		{`["a\`, reasonJSON},
		{`{"a":1,"b":{"a":2},"c":[{"a":3}]}`, ""},
		{`{"a":1,"a":2}`, reasonRepeated},
		{`{"a":1,"\u0061":2}`, reasonRepeated},
		{`{"\ud83d\ude00":1,"😀":2}`, reasonRepeated},
		{`{"":1,"":2}`, reasonRepeated},
		{`{"a\u0000":1,"a":2}`, ""},
		{strings.Repeat("[", 32) + strings.Repeat("]", 32), ""},
		{strings.Repeat("[", 33) + strings.Repeat("]", 33), reasonDeep},
	})
}

// envelope returns the text of a sealed value whose messages have these lengths.
func envelope(readers byte, lengths ...int) string {
	raw := []byte{sealedFormat, readers}
	for _, n := range lengths {
		raw = binary.BigEndian.AppendUint16(append(raw, "reader-1"...), uint16(n))
		raw = append(raw, bytes.Repeat([]byte{0xfb}, n)...)
	}
	return base64.StdEncoding.EncodeToString(raw)
}

func TestASealedFieldTakesOnlyAWellFormedEnvelope(t *testing.T) {
	one := envelope(1, 112)
	for i, test := range []struct {
		value string
		want  Reason
	}{
		{one, ""}, {envelope(1, 176), ""}, {envelope(1, 240), ""}, {envelope(8, slices.Repeat([]int{112}, 8)...), ""},
		{"", reasonEmpty}, {"Diabetes", reasonSealed},
		{strings.Repeat("0123456789abcdef", 8), reasonSealed},
		{base64.StdEncoding.EncodeToString([]byte(strings.Repeat("Diabetes", 20))), reasonSealed},
		{envelope(0), reasonSealed}, {envelope(9, slices.Repeat([]int{112}, 9)...), reasonSealed},
		{envelope(2, 112), reasonSealed}, {envelope(1, 112, 112), reasonSealed},
		{envelope(1, 48), reasonSealed}, {envelope(1, 113), reasonSealed},
		{"Ag" + one[2:], reasonSealed}, {one[:len(one)-4], reasonSealed}, {strings.TrimRight(one, "="), reasonSealed},
		{strings.ReplaceAll(one, "+", "-"), reasonSealed}, {one[:40] + "\r\n\r\n" + one[44:], reasonSealed},
	} {
		got, _ := errors.AsType[Reason](Check(fieldtype.Sealed, []byte(test.value), 0))
		if got != test.want {
			t.Errorf("case %d: got %q, want %q", i, got, test.want)
		}
	}
}

func TestCheckRefusesUnknownFieldTypes(t *testing.T) {
	testCheck(t, "", []checkCase{{"x", reasonType}})
	testCheck(t, "unknown", []checkCase{{"x", reasonType}})
}

func TestCheckRefusesValuesAboveTheMaximumLength(t *testing.T) {
	value := make([]byte, MaxValueBytes+1)
	for i := range value {
		value[i] = 'x'
	}
	for _, limit := range []int{0, -1, MaxValueBytes, 1 << 20} {
		if err := Check(fieldtype.Text, value[:MaxValueBytes], limit); err != nil {
			t.Errorf("the longest value, limit %d: %v", limit, err)
		}
		if err := Check(fieldtype.Text, value, limit); err != reasonLong {
			t.Errorf("a longer value, limit %d: %v", limit, err)
		}
	}
	email := []byte("a@" + strings.Repeat("example.", 31) + "org")
	if len(email) != maxEmail-1 {
		t.Fatal(len(email))
	}
	if err := Check(fieldtype.Email, append(email, 'x'), 0); err != nil {
		t.Errorf("an address of 254 bytes: %v", err)
	}
	if err := Check(fieldtype.Email, append(email, "yz"...), 0); err != reasonLong {
		t.Errorf("an address of 255 bytes: %v", err)
	}
}

func TestCheckRefusesAJSONObjectWithTooManyMembers(t *testing.T) {
	object := func(n int) []byte {
		var b strings.Builder
		for i := range n {
			b.WriteByte("{,"[min(i, 1)])
			b.WriteByte('"')
			b.WriteString(strings.Repeat("n", 1+i))
			b.WriteString(`":0`)
		}
		b.WriteByte('}')
		return []byte(b.String())
	}
	if err := Check(fieldtype.JSON, object(MaxJSONNames), 0); err != nil {
		t.Errorf("%d members: %v", MaxJSONNames, err)
	}
	if err := Check(fieldtype.JSON, object(MaxJSONNames+1), 0); err != reasonMembers {
		t.Errorf("one more: %v, want %v", err, reasonMembers)
	}
	// Members of objects that are closed do not count.
	many := []byte("[" + strings.Repeat(`{"a":1,"b":2},`, MaxJSONNames) + "0]")
	if err := Check(fieldtype.JSON, many, 0); err != nil {
		t.Errorf("many objects: %v", err)
	}
}

func TestCheckKnowsEveryFieldType(t *testing.T) {
	for _, name := range fieldtype.Names() {
		if errors.Is(Check(fieldtype.Type(name), []byte("a"), 0), reasonType) {
			t.Errorf("Check refuses every value of the type %s: give it a case", name)
		}
	}
}

func TestMaskHidesAllButAFewCharactersDependingOnTheFieldType(t *testing.T) {
	for _, c := range []struct {
		t           fieldtype.Type
		value, want string
	}{
		{fieldtype.Text, "Ada Lovelace", "A***"},
		{fieldtype.Text, "Ada", "***"},
		{fieldtype.Text, "Adam", "A***"},
		{fieldtype.Text, "李清照", "***"},   // three characters, nine bytes
		{fieldtype.Text, "欧阳修之", "欧***"}, // four
		{fieldtype.Text, "e\u0301a\u0300o", "***"},
		{fieldtype.Text, "e\u0301a\u0300oo", "e\u0301***"},
		{fieldtype.Text, "👩\u200d🚀a", "***"},
		{fieldtype.Text, "", "***"},
		{fieldtype.Email, "ada.l@example.org", "a***@***.org"},
		{fieldtype.Email, "ada@example.org", "***@***.org"},
		{fieldtype.Email, "δοκιμή@παράδειγμα.δοκιμή", "δ***@***.δοκιμή"},
		{fieldtype.Email, "broken", "***"},
		{fieldtype.Phone, "+14155550123", "+***23"},
		{fieldtype.Phone, "+123456", "+***"},
		{fieldtype.Date, "1815-12-10", "1815-**-**"},
		{fieldtype.Date, "broken", "***"},
		{fieldtype.JSON, `{"zip":"12345","n":7}`, `{"zip":"***","n":0}`},
		{fieldtype.JSON, `{"a" : {"b":[true,false,null,-1.5e+3,"x\"y"]}}`, `{"a" : {"b":[false,false,null,0,"***"]}}`},
		{fieldtype.JSON, `"text"`, `"***"`},
		{fieldtype.JSON, `12`, `0`},
		{fieldtype.JSON, `true`, `false`},
		{fieldtype.JSON, `{"a\"b":"c:"}`, `{"a\"b":"***"}`},
		{fieldtype.JSON, `["",""]`, `["***","***"]`},
		{fieldtype.Sealed, "\x00\x01\x02\x03\x04", "***"},
	} {
		before := []byte("before")
		dst := append(make([]byte, 0, len(before)+MaskBound(c.t, len(c.value))), before...)
		got, err := Mask(dst, c.t, []byte(c.value))
		if err != nil || string(got) != c.want {
			t.Errorf("Mask(%v, %q) = %q, %v, want %q", c.t, c.value, got, err, c.want)
			continue
		}
		if &got[0] != &dst[:cap(dst)][len(before)] {
			t.Errorf("Mask(%v, %q) moved dst", c.t, c.value)
		}
	}
	if _, err := Mask(make([]byte, 0, 10), fieldtype.Text, []byte("Ada Lovelace")); !errors.Is(err, cloakroom.ErrTooLarge) {
		t.Errorf("Mask into a short dst = %v, want ErrTooLarge", err)
	}
}

func TestOnlyTheShapeOfAMaskCountsAsOne(t *testing.T) {
	for value, want := range map[string]bool{"***": true, "A***": true, "e\u0301***": true, "rated it ***": false, "AB***": false, "Ada": false} {
		if got := HasMask(fieldtype.Text, []byte(value)); got != want {
			t.Errorf("HasMask(%q) = %t, want %t", value, got, want)
		}
	}
}
