package yamlfile

import (
	"strings"
	"testing"
)

func TestValuesInBracesKeepTheirText(t *testing.T) {
	for _, value := range []string{
		"0.0.0.0:8200", "n1.example.org:8202", "fd00::1", "unix:/run/a.sock", "s3://bucket/prefix/", "http://host:8200", "a#b", "off", "0123", "2027-01-01",
		`"[::]:8200"`, `":8200"`, `"a?b"`,
	} {
		for _, text := range []string{"{ a: " + value + " }", "{a: " + value + "}", "{a: " + value + ", b: c}"} {
			document, err := Parse([]byte(text))
			if err != nil {
				t.Errorf("%s: %v", text, err)
			} else if got := document.Content[0].Content[1].Value; got != strings.Trim(value, `"`) {
				t.Errorf("%s: got %q", text, got)
			}
		}
	}
}

func TestValuesThatNeedQuotesAreRefusedWithThatAdvice(t *testing.T) {
	for _, value := range []string{"hunter?2", "?hunter", ":8200", "::1", "[::]:8200", "http://hunter/?a=1", "hunter: 2", "%hunter", "*hunter", "!hunter", "${hunter}"} {
		_, err := Parse([]byte("a: 1\nb:\n  c: 2\n  d: { e: " + value + " }\nf: 3\n"))
		if err == nil || err.Line != 4 || !strings.Contains(err.Text, "in quotes") || strings.Contains(err.Text, "hunter") {
			t.Errorf("%s: got %v", value, err)
		}
	}
}

func TestWhatSurroundsTheDocumentIsIgnored(t *testing.T) {
	for _, text := range []string{"%YAML 1.2\n---\na: b\n...\n", "---\na: b\n---\n", "# Gr\xf6\xdfe\na: b\n", "\t# c\na: b\n\t\n"} {
		if document, err := Parse([]byte(text)); err != nil || document.Content[0].Content[1].Value != "b" {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestAnErrorHasItsLineAndNothingOfTheFile(t *testing.T) {
	nested := func(depth int) string { return "a:\n " + strings.Repeat("- ", depth-1) + "hunter" }
	if _, err := Parse([]byte(nested(maxDepth))); err != nil {
		t.Errorf("at the limit: %v", err)
	}
	for text, want := range map[string]string{
		nested(maxDepth + 1):                  "line 2: is nested more than 16",
		nested(30_000):                        "line 2: is nested more than 16",
		"a:\n " + strings.Repeat("[", 30_000): "line 2: is nested more than 16",
		"a: &hunter [*hunter]":                "line 1: aliases",
		"a: 1\nb: { c:hunter }":               "line 2: want a plain key",
		"a: 1\n!env b: hunter":                "line 2: want a plain key",
		"a: !env { b: hunter }":               "line 1: this tag",
		"# c\na:\u00a0hunter\nb: 1":           "line 2: has a no-break space",
		"a: 1\nb: hunter\x01\nc: 1":           "line 2: this is not YAML",
		"a: 1\nb: { c: hunter\nd: 1":          "line 2: this is not YAML",
		"a:\n  b: 1\n  c: 2\n d: hunter":      "line 4: this is not YAML",
		"a: 1\nb: hunter\xf6":                 "line 2: is not UTF-8",
		"a: 1\n---\nb: hunter":                "line 3: a second document",
	} {
		_, err := Parse([]byte(text), "!env")
		if err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Text, "hunter") {
			t.Errorf("%.40q: got %v, want %q", text, err, want)
		}
	}
}
