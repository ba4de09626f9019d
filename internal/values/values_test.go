package values

import "testing"

func check(t *testing.T, convert Converter, want string, values ...string) {
	t.Helper()
	for _, value := range values {
		if got, reason := convert([]byte(value)); string(got)+reason != want {
			t.Errorf("%q: got %q, want %q", value, string(got)+reason, want)
		}
	}
}

func TestPhoneNormalizesToE164OrGivesTheReasonForRejection(t *testing.T) {
	de, us := Phone("DE"), Phone("US")
	check(t, de, "+494076543210", "040 76543210", "040/7654321-0", "(040) 76 54 32 10", "+49 (0)40 76543210", "(+49) 40 76543210", "0049 40 76543210",
		"\u202a+49\u00a040\u201176543210\u202c", "'+494076543210", "０４０７６５４３２１０", "tel:+49-40-76543210", "4076543210", "040.76543210")
	check(t, de, reasonFraction, "040 7654321.0", "+49407654321.00", "040.765.4321.0")
	check(t, de, reasonOneNumber, "040 765432/1", "040 7654 / 7655", "040/7654/55", "040 765432 x1", "040 765432#1", "040 765432,0", "0800 FLOWERS", "4.94E9", "-", "040 76543 040 76544")
	check(t, de, reasonNoPrefix, "7654321", "33142685300", "34912345678", "4532123456", "45 20 12 34 56", "4741234567", "6591234567")
	check(t, us, "+12024561111", "202.456.1111", "1 (202) 456-1111", "202/456-1111", "+1.2024561111")
	check(t, us, reasonInvalid, "456-1111", "000-000-0000", "123-456-7890")
	check(t, Phone("FR"), "+33142685300", "01.42.68.53.00", "01 42 68 53 00")
	check(t, Phone("DK"), "+4532123456", "32 12 34 56")
	check(t, Phone(""), "+494076543210", "+49 40 76543210")
	check(t, Phone(""), "+12", "+12")
	check(t, Phone(""), reasonNoRegion, "040 76543210")
}

func TestDateNormalizesToISO8601AndRejectsAmbiguousDates(t *testing.T) {
	date := func(o Order) Converter { return Date(func(string) Order { return o }) }
	check(t, date(0), "1906-12-09", "1906-12-09", "1906-12-09 00:00:00", "1906-12-09T00:00:00.000Z", "1906-12-09 00:00:00+01", "1906/12/9", "19061209", "9.12.1906", "09-DEC-1906", "December 9, 1906")
	check(t, date(DayFirst), "1906-12-09", "9/12/1906", "09-12-1906 0:00")
	check(t, date(MonthFirst), "1906-12-09", "12/9/1906 12:00:00 AM", "12.09.1906")
	check(t, date(0), reasonOrder, "9/12/1906")
	check(t, date(DayFirst|MonthFirst), reasonOrder, "9.12.1906")
	check(t, date(0), reasonTime, "1906-12-08T23:00:00Z")
	check(t, date(DayFirst), reasonDate, "9/12/06", "09.12.06", "2535", "31.02.1906", "12/31/1906", "09121906", "--12-09")
	for text, want := range map[string]Order{"13/1/2000": DayFirst, "1/13/2000 0:00": MonthFirst, "1/2/2000": 0, "13/13/2000": 0, "99/1/2000": 0} {
		if got := OrderOf([]byte(text), "/"); got != want {
			t.Errorf("%s: got order %d, want %d", text, got, want)
		}
	}
}

func TestTextNormalizesWhitespaceAndRejectsLineBreaksUnlessAllowed(t *testing.T) {
	check(t, Text(true), "a b\nc", "a\tb\r\nc", "a b\rc", "a b\nc")
	check(t, Text(false), `has a line break: the field needs "lines": true in the schema`, "a\nb")
}
