package cli

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"cloakroom/internal/dates"
	"cloakroom/internal/values"
)

var (
	errTime     = errors.New("want a day such as 2026-03-01, a moment such as 2026-03-01T09:30:00Z, or a duration such as 720h or 30d")
	errDayOrder = errors.New("the date may begin with the day or the month: write it as 2026-03-01")

	clockPart = regexp.MustCompile(`(?i)(?:t|,? +)(\d\d?:\d\d(?::\d\d(?:\.\d+)?)?) ?(z|utc|gmt|[+-]\d\d(?::?\d\d)?)?$`)
)

// Time is a time that the user typed.
type Time struct {
	time.Time
	Day     bool // only a date was given; Time is its start in UTC
	assumed bool // a time of day without a zone was read as UTC
}

// parseTime reads a date, a timestamp or a duration. A duration counts from now, backwards if
// direction is -1.
func parseTime(text string, now time.Time, direction int) (Time, error) {
	text = strings.TrimSpace(text)
	if d, err := dates.ParseDuration(strings.TrimSuffix(text, " ago")); err == nil && d != 0 {
		if strings.HasSuffix(text, " ago") || d < 0 {
			direction = -1
		}
		return Time{Time: now.Add(d.Abs() * time.Duration(direction))}, nil
	}
	if strings.EqualFold(text, "now") {
		return Time{Time: now}, nil
	}
	m := clockPart.FindStringSubmatch(text)
	if m == nil {
		day, err := parseDay(text)
		return Time{Time: day, Day: true}, err
	}
	day, err := parseDay(strings.TrimSuffix(text, m[0]))
	if err != nil {
		return Time{}, err
	}
	zone := strings.ReplaceAll(m[2], ":", "")
	if !strings.ContainsAny(zone, "+-") {
		zone = "+00"
	}
	for _, layout := range []string{"15:04-07", "15:04-0700", "15:04:05-07", "15:04:05-0700"} {
		if moment, err := time.Parse(time.DateOnly+" "+layout, day.Format(time.DateOnly)+" "+m[1]+zone); err == nil {
			return Time{Time: moment, assumed: m[2] == ""}, nil
		}
	}
	return Time{}, errTime
}

// parseDay reads a date in the formats that import accepts.
func parseDay(text string) (time.Time, error) {
	yearLast := false
	iso, _ := values.Date(func(separator string) values.Order {
		yearLast = true
		return values.OrderOf([]byte(text), separator)
	})([]byte(text))
	day, err := time.Parse(time.DateOnly, string(iso))
	switch {
	case err == nil && !strings.Contains(text, ":"):
		return day, nil
	case err != nil && yearLast:
		return day, errDayOrder
	}
	return day, errTime
}

// TimeFlag reads the value of a flag with [parseTime]. "" is the zero time.
func (env *Env) TimeFlag(name, text string, direction int) (Time, error) {
	if text == "" {
		return Time{}, nil
	}
	t, err := parseTime(text, time.Now(), direction)
	if err != nil {
		return t, Usagef("--%s: %w", name, err)
	}
	if t.assumed {
		fmt.Fprintf(env.Err, "--%s names no time zone, and is read as UTC.\n", name)
	}
	return t, nil
}
