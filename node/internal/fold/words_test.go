package fold

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func matches(value, query string) bool {
	return Match([]byte(formOf(Value, value)), []byte(formOf(Words, query)))
}

func TestAQueryMatchesANameDespiteDifferentSpacingAndPunctuation(t *testing.T) {
	for _, c := range []struct {
		value        string
		finds, skips []string
	}{
		{"Maeve O’Brien", []string{"OBrien", "o brien", "O`Brien", "O'Brien, M.", "maeveobrien", "(maeve)"}, []string{"aeveo", "o*"}},
		{"Sean OBrien", []string{"O'Brien", "o brien", "O-Brien"}, nil},
		{"Anne Marie Roth", []string{"Anne-Marie", "annemarie", "ne-mar", "Roth,Anne", "Anne - Roth"}, []string{"nemar", "Anne-Roth"}},
		{"Joost van der Plas", []string{"vanderplas", "derplas", "Plas, J. van der"}, []string{"anderplas"}},
		{"Jan Nagel", nil, []string{"anna"}},
		{"J.R.R. Tolkien", []string{"jrr", "J. R. R."}, nil},
		{"森川\u3000千尋", []string{"森川千尋", "川千", "千尋・森川", "森川、千尋", "森"}, []string{"千尋森川"}},
		{"ジャン＝ポール・サルトル", []string{"ジャンポール", "ポールサルトル", "ｻﾙﾄﾙ･ｼﾞｬﾝ"}, nil},
		{"عبد الله", []string{"عبدالله", "الله، عبد"}, nil},
		{"Марʼяна Кос-Анатольська", []string{"маряна", "мар'яна косанатольська"}, nil},
		{"สมชาย ใจดี", []string{"สมชายใจดี"}, nil},
		{"ada.dean@example.org", []string{"adadean@", ".org", "@example.org"}, []string{".rg", "ada@"}},
	} {
		for _, query := range c.finds {
			if !matches(c.value, query) {
				t.Errorf("%s does not find %s", query, c.value)
			}
		}
		for _, query := range c.skips {
			if matches(c.value, query) {
				t.Errorf("%s finds %s", query, c.value)
			}
		}
	}
}

// FuzzMatch checks that Match finds whatever HasWords finds.
func FuzzMatch(f *testing.F) {
	f.Add("Anne-Marie O'Brien, 森・川", uint8(2), uint8(16))
	f.Fuzz(func(t *testing.T, value string, from, length uint8) {
		runes := []rune(value)
		runes = runes[min(int(from), len(runes)):]
		query := string(runes[:min(int(length), len(runes))])
		Match([]byte(strings.Repeat(formOf(Value, value)+" ", 2)), []byte(formOf(Words, query+"-"+value))) // must not panic
		if utf8.ValidString(value) && HasWords([]byte(formOf(Loose, value)), []byte(formOf(Loose, query))) && !matches(value, query) {
			t.Fatalf("%+q does not find %+q", query, value)
		}
	})
}
