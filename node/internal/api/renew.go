package api

import (
	"bytes"

	"cloakroom/internal/httpspec"
	"cloakroom/securemem"
)

// BeginRenewals starts the list of the header Cloakroom-Renew. Without this call, the answer lacks that header.
func (r *SubjectReply) BeginRenewals() { r.renew = r.renewText[:0] }

// Renew adds a field to that list.
func (r *SubjectReply) Renew(name string) {
	switch {
	case bytes.HasSuffix(r.renew, []byte("*,")):
	case len(r.renew)+len(name) > maxWithheld:
		r.renew = append(r.renew, "*,"...)
	default:
		r.renew = append(append(r.renew, name...), ',')
	}
}

// setRenew sets the header Cloakroom-Renew, unless Cloakroom-Withheld or the CORS headers need its space in the headroom.
func (x *exchange) setRenew(r *SubjectReply) {
	if r.renew == nil || r.Withheld != 0 || x.server.browser != nil {
		return
	}
	x.renew[0] = "-"
	if len(r.renew) > 0 {
		x.renew[0] = securemem.ViewBytes(r.renew[:len(r.renew)-1])
	}
	x.header()[httpspec.RenewHeader] = x.renew[:]
}
