package dates

import (
	"testing"
	"time"
)

func TestParseDurationAcceptsDaysWeeksAndYearsAndRejectsBadInput(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "6m": 6 * time.Minute, "8760h0m0s": Year, "1y": Year, "10 years": 10 * Year, "2w3d": 17 * Day,
		"30 days": 30 * Day, "1d12h": 36 * time.Hour, "1.5d": 36 * time.Hour, "-7d": -Week, "0d": 0, "292y": 292 * Year,
	} {
		if got, err := ParseDuration(text); got != want || err != nil {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-", "30", "d", "6M", "6mo", "P30D", "1d0", "1d5", "1d-1h", "--1d", "1h1d", "1dy", "293y", "200y200y", "99999999999d", "1,5d"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Fuzz(func(t *testing.T, text string) {
		d, err := ParseDuration(text)
		if err != nil {
			return
		}
		if again, err := ParseDuration(FormatDuration(d)); again != d || err != nil || d < 0 && text[0] != '-' {
			t.Errorf("%q is %v, and read back %v, %v", text, d, again, err)
		}
	})
}
