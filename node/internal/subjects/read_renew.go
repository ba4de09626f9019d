package subjects

import (
	"time"

	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
	"cloakroom/node/record"
)

// listRenewals names the values of a single read whose renewal is due. A caller who sees only masks cannot write them
// again, so it does not learn their age. A provisional person has none, because only a claim extends their life.
func (r *read) listRenewals(reply *api.SubjectReply, now time.Time) {
	if r.form != policy.Plain {
		return
	}
	reply.BeginRenewals()
	if subject, _ := r.subject(0, r.columns-1); subject.IsProvisional() {
		return
	}
	for c, f := range r.fields {
		encrypted := r.record(0, c)
		if encrypted == nil {
			continue
		}
		if h, err := record.ParseHeader(encrypted); err == nil && f.RenewalDue(&h, now) {
			reply.Renew(f.Name)
		}
	}
}
