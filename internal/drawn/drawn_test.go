package drawn

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/internal/test/golden"
)

var now = time.UnixMilli(1_000_000)

func TestParseReturnsTheEarlierOfTheTimestampAndNowMinusAge(t *testing.T) {
	for value, want := range map[string]int64{
		"at=999000, age=1000":  999_000,
		"at=5000000, age=1000": 999_000, // the client's clock is ahead
		"at=900000, age=0":     900_000, // a proxy has delayed the request
	} {
		if got := Parse(value, now); got.UnixMilli() != want {
			t.Errorf("%s: got %d, want %d", value, got.UnixMilli(), want)
		}
	}
	for _, value := range []string{"", "at=999000", "age=0", "at=999000, age=-1", "at=0, age=0", "at=9, age=1000000", "at=1, age=1, x"} {
		if got := Parse(value, now); !got.IsZero() {
			t.Errorf("%s: got %v, want no time", value, got)
		}
	}
}

func TestFormatGivesTheAgeOfEachAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		at := time.Now()
		<-time.After(time.Second)
		if got, want := Format(at), "at=946684800000, age=1000"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// Release 0.10.0 wrote the golden file.
func TestTheHeaderKeepsItsFormat(t *testing.T) {
	const path = "testdata/header-1.golden"
	synctest.Test(t, func(t *testing.T) {
		at := time.Now()
		<-time.After(time.Second)
		golden.Check(t, path, []byte(Header+": "+Format(at)))
		_, value, _ := strings.Cut(string(golden.Read(t, path)), ": ")
		if got := Parse(value, time.Now()); !got.Equal(at) {
			t.Errorf("got %v, want %v", got, at)
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Fuzz(func(t *testing.T, value string) {
		if got := Parse(value, now); got.After(now) {
			t.Errorf("got %v, which is in the future", got)
		}
	})
}
