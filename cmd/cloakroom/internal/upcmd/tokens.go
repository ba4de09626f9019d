package upcmd

import (
	"os"

	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// tokenRoles returns the roles for which the folder may have a token file.
func tokenRoles() []string { return []string{"app", "operator", "access", "auditor", "backup"} }

// staleTokens returns, by role, a warning for each token file that should no longer be used. n must be ready.
func (f *upFolder) staleTokens(n *node.Node) map[string]string {
	stale := map[string]string{}
	for _, role := range tokenRoles() {
		path := f.Token(role)
		text, err := os.ReadFile(path)
		if err != nil { // its owner may have moved it, or given it to the application's user
			continue
		}
		token := cli.TrimSecret(text)
		newest, live := n.CheckToken(token)
		clear(token)
		switch {
		case !newest:
			stale[role] = path + " no longer has a current token. " +
				"If it was replaced with `principals rotate`, put the new one into that file."
		case !live:
			stale[role] = path + " does not work: " +
				"`principals list` shows its principal as revoked, suspended or expired."
		}
	}
	return stale
}
