package charset

import "testing"

func TestDecodeConvertsUTF16StripsTheBOMAndNormalizesLineEndings(t *testing.T) {
	for _, text := range []string{"aé\nb", Mark + "aé\r\nb", "aé\rb", "\xff\xfea\x00\xe9\x00\n\x00b\x00", "\xfe\xff\x00a\x00\xe9\x00\n\x00b"} {
		if got := string(Decode([]byte(text))); got != "aé\nb" {
			t.Errorf("%q: got %q", text, got)
		}
	}
}
