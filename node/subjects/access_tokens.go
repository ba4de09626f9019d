package subjects

import "cloakroom/cluster/directory"

// addTokens registers a caller for each bearer token of p. An old token gets a copy of c with the same name,
// and so the same idempotency keys, cursors and budgets. The copy's grant expires with the old token, which
// also ends its event streams.
func (r *rules) addTokens(p *directory.Principal, c *caller) {
	if !p.Wrapped() {
		r.callers[p.Credential] = c
	}
	for _, token := range p.Old {
		if token.Ends == 0 {
			continue
		}
		old := *c
		old.credential = token.Credential
		if old.grant.Expires == 0 || token.Ends < old.grant.Expires {
			old.grant.Expires = token.Ends
		}
		r.callers[token.Credential] = &old
	}
}
