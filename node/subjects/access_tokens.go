package subjects

import "cloakroom/cluster/directory"

// addTokens makes each token of p lead to a caller like c. An old token has the same name,
// and so the same idempotency keys, cursors and budgets. Its grant expires when the token
// ends, which also ends its streams.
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
