package audittrail

import (
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// An expiry removes the links between a person's pseudonyms. If an import later stores one of
// them again, only the audit log shows that the person had others.

// actionExpiry is the action of a line that names such pseudonyms. The line does not count as a read.
const actionExpiry = "expire-pseudonyms"

// RecordExpiry writes the pseudonyms behind the record tokens to the audit log, before their people, who have several
// pseudonyms, are wiped.
func (t *Trail) RecordExpiry(tokens []cloakroom.RecordToken) error {
	ids := make([]cloakroom.Pseudonym, len(tokens))
	defer clear(ids)
	for i, token := range tokens {
		var err error
		if ids[i], err = t.records.IDOf(cloakroom.SubjectField, token); err != nil {
			return err
		}
	}
	slices.SortFunc(ids, compareIDs) // the order would show which belong together
	for some := range slices.Chunk(ids, cloakroom.MaxResolveIDs) {
		e := &audit.Entry{Action: actionExpiry, Asked: len(some), Found: len(some), Outcome: "ok"}
		if err := t.reads.Record(e, some); err != nil {
			return err
		}
	}
	return nil
}

func isExpiry(r sysapi.Reading) bool { return r.Action == actionExpiry }

// expiryGap returns a warning if the person has expired and been stored again, because reads under their earlier
// pseudonyms are then missing. Otherwise it returns "". found holds the person's lines before to; expiryGap searches
// the rest.
func (t *Trail) expiryGap(ctx context.Context, p *person, found []sysapi.Reading, to time.Time) string {
	expired := slices.ContainsFunc(found, isExpiry)
	if !expired && !to.IsZero() && to.Before(t.cfg.Now()) && len(t.cluster.Directory().Domains) > 1 {
		query := audit.Query{Span: audit.Span{From: to}, People: p.ids}
		later, c := t.askAll(ctx, &request{Query: query, Limit: t.rows(readingBytes)})
		expired = slices.ContainsFunc(later.Reads, isExpiry)
		searchedAll := c.Complete && !later.More
		if !expired && !searchedAll {
			return "the logs after this time could not all be searched for an expiry of the person; " +
				"reads under earlier pseudonyms may be missing"
		}
	}
	if expired {
		return "the person expired and was stored again; " +
			"reads under their earlier pseudonyms in other domains are missing"
	}
	return ""
}
