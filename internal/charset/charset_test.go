package charset

import "testing"

func TestDecodeConvertsUTF16StripsTheBOMAndNormalizesLineEndings(t *testing.T) {
	for _, text := range []string{"aé\nb", Mark + "aé\r\nb", "aé\rb", "\xff\xfea\x00\xe9\x00\n\x00b\x00", "\x00a\x00\xe9\x00\n\x00b"} {
		if got := string(Decode([]byte(text))); got != "aé\nb" {
			t.Errorf("%q: got %q", text, got)
		}
	}
}

func TestOnlyWesternTextIsWindows1252(t *testing.T) {
	for _, test := range [][2]string{
		{"windows-1252", "Jörg Weiß, Conceição, Søren, Émile d’Arc, MÜLLER, Größe"}, {"utf-8", "Jörg"},
		{"windows-1250", "Dvořák"}, {"windows-1250", "Michał"}, {"windows-1251", "Иван"}, {"windows-1254", "Yılmaz"},
		{"macintosh", "Jörg"}, {"macintosh", "René"}, {"cp850", "Jörg"}, {"shift_jis", "山田"}, {"gbk", "王伟"},
	} {
		text, err := Named(test[0]).NewEncoder().Bytes([]byte(test[1]))
		var g Guess
		if g.Add(text); err != nil || (g.Encoding() != nil) != (test[0] == "windows-1252") {
			t.Errorf("%q: got %v, %v", test, g.Encoding(), err)
		}
	}
}
