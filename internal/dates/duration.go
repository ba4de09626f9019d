package dates

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// The units that package time lacks.
const (
	Day  = 24 * time.Hour
	Week = 7 * Day
	Year = 365 * Day
)

// DurationExamples shows the units, for error messages.
const DurationExamples = "90s, 15m (minutes), 24h, 30d, 2w or 1y"

// ErrDuration is the only error of [ParseDuration]. It does not repeat the text.
var ErrDuration = errors.New("want a duration with a unit, such as " + DurationExamples)

var longUnit = regexp.MustCompile(`^(\d+(?:\.\d+)?) ?(years?|y|weeks?|w|days?|d)`)

// ParseDuration is [time.ParseDuration] with the units y, w and d, which come first: 1y, 2w3d, 1d12h, "30 days".
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	rest, negative := strings.CutPrefix(text, "-")
	var total time.Duration
	for {
		part, used, ok := firstPart(rest)
		if !ok || part > math.MaxInt64-total {
			return 0, ErrDuration
		}
		if total, rest = total+part, rest[used:]; rest == "" {
			break
		}
	}
	if negative {
		total = -total
	}
	return total, nil
}

// firstPart reads one number with a long unit, or else all of text as package time does.
func firstPart(text string) (d time.Duration, used int, ok bool) {
	m := longUnit.FindStringSubmatch(text)
	if m == nil {
		d, err := time.ParseDuration(text)
		return d, len(text), err == nil && text != "0" && text[0] != '-' && text[0] != '+'
	}
	hours := map[byte]time.Duration{'y': Year, 'w': Week, 'd': Day}[m[2][0]] / time.Hour
	d, err := time.ParseDuration(m[1] + "h")
	return d * hours, len(m[0]), err == nil && d <= math.MaxInt64/hours
}

// FormatDuration writes d in years or days if it is a whole number of them. [ParseDuration] reads the result.
func FormatDuration(d time.Duration) string {
	switch {
	case d <= 0 || d%Day != 0:
		return d.String()
	case d%Year == 0:
		return strconv.Itoa(int(d/Year)) + "y"
	}
	return strconv.Itoa(int(d/Day)) + "d"
}

var bareMinutes = regexp.MustCompile(`^(\d{1,3})m$`)

// CheckMinutes returns an error for a retention such as 6m, which is often meant as months.
func CheckMinutes(retention string) error {
	m := bareMinutes.FindStringSubmatch(retention)
	if m == nil {
		return nil
	}
	n, _ := strconv.Atoi(m[1]) // at most three digits
	return fmt.Errorf("%dm means %[1]d minutes: write %dd for months, or %[1]dm0s for minutes", n, n*365/12)
}
