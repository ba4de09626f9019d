package subjects

import (
	"time"

	"cloakroom"
)

// The times of a person's flags, values and readers are the same in all domains. Exact times would let two
// domains match their pseudonyms.

// seesOnlyDays reports whether times about p must be truncated to days for c.
func (c *caller) seesOnlyDays(p *flagged) bool {
	return p.domain != cloakroom.DefaultDomain && !c.coversAllDomains()
}

func (d *flagsDocument) keepOnlyDays() {
	d.HoldSince = d.HoldSince.Truncate(oneDay)
	for _, flags := range []map[string]time.Time{d.Restrictions, d.Objections} {
		for purpose, since := range flags {
			flags[purpose] = since.Truncate(oneDay)
		}
	}
}

func (d *report) keepOnlyDays() {
	d.Flags.keepOnlyDays()
	d.Erased = d.Erased.Truncate(oneDay)
	for name, about := range d.About {
		about.Expires = about.Expires.Truncate(oneDay)
		d.About[name] = about
	}
	for i := range d.SeenBy {
		row := &d.SeenBy[i]
		row.First, row.Last = row.First.Truncate(oneDay), row.Last.Truncate(oneDay)
	}
}
