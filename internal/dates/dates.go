package dates

import (
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

const day = 24 * time.Hour

// Earliest returns a date before the first release. A clock that shows an earlier time was never set.
func Earliest() time.Time { return time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC) }

// Stamp formats a time in UTC, to the minute.
func Stamp(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// Amount rounds the length of d to one unit, such as "100 days".
func Amount(d time.Duration) string {
	unit, name := time.Second, "seconds"
	switch d = d.Abs(); {
	case d > 1000*day:
		unit, name = 8766*time.Hour, "years"
	case d > 47*time.Hour:
		unit, name = day, "days"
	case d > 119*time.Minute:
		unit, name = time.Hour, "hours"
	case d > 119*time.Second:
		unit, name = time.Minute, "minutes"
	case d.Round(unit) == unit:
		name = "second"
	}
	return fmt.Sprintf("%d %s", d.Round(unit)/unit, name)
}

// Offset returns "2 hours ahead of", or "2 hours behind" if ahead is negative.
func Offset(ahead time.Duration) string {
	if ahead < 0 {
		return Amount(ahead) + " behind"
	}
	return Amount(ahead) + " ahead of"
}

// Invalid says why c is not valid at now, such as "expired on …". It returns "" if c is valid.
func Invalid(c *x509.Certificate, now time.Time) string {
	switch {
	case now.After(c.NotAfter):
		return fmt.Sprintf("expired on %s, %s ago", Stamp(c.NotAfter), Amount(now.Sub(c.NotAfter)))
	case now.Before(c.NotBefore):
		return fmt.Sprintf("begins on %s, in %s", Stamp(c.NotBefore), Amount(c.NotBefore.Sub(now)))
	}
	return ""
}

// Ending is like [Invalid], but also warns during the last quarter of the lifetime, clamped to 2 to
// 21 days. Automatic renewal is usually due when a third is left, so it has failed by then.
func Ending(c *x509.Certificate, now time.Time) string {
	notice := min(max(c.NotAfter.Sub(c.NotBefore)/4, 2*day), 21*day)
	if text := Invalid(c, now); text != "" || c.NotAfter.Sub(now) > notice {
		return text
	}
	return fmt.Sprintf("expires on %s, in %s", Stamp(c.NotAfter), Amount(c.NotAfter.Sub(now)))
}

// FirstToEnd returns the certificate of a DER chain that expires first, or nil if none parses.
func FirstToEnd(chain [][]byte) (first *x509.Certificate) {
	for _, der := range chain {
		if c, err := x509.ParseCertificate(der); err == nil && (first == nil || c.NotAfter.Before(first.NotAfter)) {
			first = c
		}
	}
	return first
}

// ChainEnding describes the first certificate of a chain for which [Ending] warns, or returns "".
func ChainEnding(chain [][]byte, now time.Time) string {
	for i, der := range chain {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			continue // TLS sends it all the same, and the client decides
		}
		if text := Ending(c, now); text != "" && i == 0 {
			return "the certificate " + text
		} else if text != "" {
			return fmt.Sprintf("the issuer's certificate %.64q %s", c.Subject.CommonName, text)
		}
	}
	return ""
}

// Refused returns the certificate that err rejects as expired or not yet valid, or nil.
func Refused(err error) *x509.Certificate {
	if invalid, is := errors.AsType[x509.CertificateInvalidError](err); is && invalid.Reason == x509.Expired {
		return invalid.Cert
	}
	return nil
}

// Refusal describes the certificate that err rejects as expired or not yet valid, or returns "".
func Refusal(err error, now time.Time) string {
	c := Refused(err)
	if c == nil || Invalid(c, now) == "" {
		return ""
	}
	return fmt.Sprintf("the certificate of %.64q %s by this machine's clock", c.Subject.CommonName, Invalid(c, now))
}
