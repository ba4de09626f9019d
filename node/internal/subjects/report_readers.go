package subjects

import (
	"context"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/node/internal/access"
)

// seenBy sums up the reads of one principal for one purpose.
type seenBy struct {
	Principal string    `json:"principal"`
	Purpose   string    `json:"purpose"`
	Fields    []string  `json:"fields"`
	First     time.Time `json:"first"`
	Last      time.Time `json:"last"`
}

// seenBy returns the principals that have read a person, and the reasons why the list may be incomplete. It
// leaves out the readers' addresses, which are the personal data of others.
func (r Rights) seenBy(ctx context.Context, c *access.Caller, id cloakroom.Pseudonym) (rows []seenBy, gaps []string) {
	found := r.s.gate.Trail.Readers(ctx, id, time.Time{}, time.Time{})
	rows, gaps = []seenBy{}, []string{}
	for _, gap := range found.Gaps {
		gaps = append(gaps, strings.TrimPrefix(gap.Node+": "+gap.Detail, ": "))
	}
	all := c.CoversAllDomains()
	if !all {
		gaps = append(gaps, "readers in other domains are left out")
	}
	places := make(map[[2]string]int)
	for _, read := range found.Reads { // oldest first
		if !all && !c.SharesDomain(read.Principal) {
			continue // the name would reveal where else the person is known
		}
		key := [2]string{read.Principal, read.Purpose}
		if _, known := places[key]; !known {
			places[key] = len(rows)
			rows = append(rows, seenBy{Principal: read.Principal, Purpose: read.Purpose, First: read.First, Last: read.First})
		}
		row := &rows[places[key]]
		row.Fields = append(row.Fields, read.Fields...)
		slices.Sort(row.Fields)
		row.Fields = slices.Compact(row.Fields)
		for _, hour := range read.Hours {
			if at := read.First.Truncate(24 * time.Hour).Add(time.Duration(hour) * time.Hour); at.After(row.Last) {
				row.Last = at
			}
		}
	}
	return rows, gaps
}
