package values

import (
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Order says whether 03/07/1984 begins with the day or the month. Orders can be
// combined with |: a column may show none of them, or both.
type Order uint8

// The orders.
const (
	DayFirst Order = 1 << iota
	MonthFirst
)

const (
	reasonDate  = "is not a date: want YYYY-MM-DD"
	reasonOrder = "may begin with the day or the month: give --date-order dmy or mdy, or write YYYY-MM-DD"
	reasonTime  = "has a time other than midnight, so a time zone may have moved the day: want YYYY-MM-DD"
)

var (
	midnight = regexp.MustCompile(`^(0?0:00(:00([.,]0+)?)?|12:00(:00)?\pZ?(AM|am)) ?(Z|UTC|[+-]\d\d(:?\d\d)?)?$`)
	yearLast = regexp.MustCompile(`^(\d\d?)([./-]) ?(\d\d?)[./-] ?(\d{4})$`)

	// unambiguousLayouts are the date layouts that can be read in only one way.
	unambiguousLayouts = []string{"2006-1-2", "2006/1/2", "2006.1.2", "20060102",
		"2 Jan 2006", "2-Jan-2006", "2 January 2006", "Jan 2, 2006", "January 2, 2006"}
)

// Date returns a Converter to YYYY-MM-DD. It calls order only for a date with the year last.
// If order returns 0, a date with dots begins with the day.
func Date(order func(separator string) Order) Converter {
	return func(value []byte) ([]byte, string) {
		if len(value) == len(time.DateOnly) && value[4] == '-' && value[7] == '-' {
			return value, "" // the server checks it
		}
		date, clock := cutClock(string(value))
		if m := yearLast.FindStringSubmatch(date); m != nil {
			switch o := order(m[2]); {
			case o == DayFirst, o == 0 && m[2] == ".", m[1] == m[3]:
				date = m[4] + "-" + m[3] + "-" + m[1]
			case o == MonthFirst:
				date = m[4] + "-" + m[1] + "-" + m[3]
			default:
				return nil, reasonOrder
			}
		}
		for _, layout := range unambiguousLayouts {
			day, err := time.Parse(layout, date)
			switch {
			case err != nil:
			case clock != "" && !midnight.MatchString(clock):
				return nil, reasonTime
			default:
				return day.AppendFormat(nil, time.DateOnly), ""
			}
		}
		return nil, reasonDate
	}
}

func cutClock(text string) (date, clock string) {
	before, _, found := strings.Cut(text, ":")
	if i := strings.LastIndexAny(before, " T"); found && i > 0 {
		return strings.TrimRight(text[:i], ", "), text[i+1:]
	}
	return text, ""
}

// OrderOf returns the order that a date proves, as 27/03/1984 does, or 0. A date
// with another separator proves nothing, because it may come from another country.
func OrderOf(value []byte, separator string) Order {
	date, _ := cutClock(string(value))
	m := yearLast.FindStringSubmatch(date)
	if m == nil || m[2] != separator {
		return 0
	}
	first, _ := strconv.Atoi(m[1])
	second, _ := strconv.Atoi(m[3])
	switch {
	case first <= 12 && second <= 12, first > 12 && second > 12, first > 31, second > 31, first == 0, second == 0:
		return 0
	case first > second:
		return DayFirst
	}
	return MonthFirst
}
