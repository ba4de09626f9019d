package values

import (
	"bytes"

	"cloakroom/internal/phone"
)

// KnownRegion reports whether region is a country code such as DE.
func KnownRegion(region string) bool { return phone.KnownRegion(region) }

// Phone returns a Converter of one valid phone number to E.164. A number without a country code
// belongs to region. If region is "", such a number is rejected, and a number that is already in
// E.164 form is left for the server to check.
func Phone(region string) Converter {
	return func(value []byte) ([]byte, string) {
		if region == "" && string(bytes.TrimRight(value, "0123456789")) == "+" {
			return value, ""
		}
		number, reason := phone.Parse(string(value), region)
		if reason != "" {
			return nil, reason
		}
		return []byte(number), ""
	}
}
