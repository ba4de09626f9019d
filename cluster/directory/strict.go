package directory

import (
	"crypto/sha256"
	"slices"

	"cloakroom/internal/actions"
)

// The kinds of approvals about a principal. Their content is [PrincipalContent].
const (
	KindResume  = "resume"
	KindConfirm = "confirm"
)

// PrincipalContent returns the hash that identifies a principal in an approval. Hashing the name is
// enough, because names are never reused.
func PrincipalContent(name string) Digest { return sha256.Sum256([]byte(name)) }

// ConfirmPrincipal adds a second person's approval to a principal that one person
// made. It spends an approval of [KindConfirm], and needs cluster level 1.
type ConfirmPrincipal struct {
	Name string `json:"name"`
}

// Alters reports whether g can change or remove people who are already stored. A deposit by source
// counts, because it finds existing people in every domain.
func (g *Grant) Alters() bool {
	return g.has(actions.Update) || g.Erases() || g.has(actions.Deposit) && (g.AllIssuers || len(g.Issuers) > 0)
}

// MadeAlone reports whether one person made p, in a cluster of several people. With
// [Settings.Strict], such a principal can only add new people.
func (v *View) MadeAlone(p *Principal) bool {
	return !v.Settings.SinglePerson && p.Request != (Digest{}) && !p.Seconded && !actions.Any(p.Grant.Actions, actions.NeedsSecond)
}

// RegrantNeedsSecond reports whether granting the rights of p again, as a resume or a new bearer token does, needs a
// second person.
func (v *View) RegrantNeedsSecond(p *Principal) bool {
	return v.NeedsSecond(&p.Grant) || v.Settings.Strict && !v.Settings.SinglePerson && p.Grant.has(actions.Deposit) && !v.MadeAlone(p)
}

// CoversPerson reports whether g includes every live field. With [Settings.Strict], only such a grant
// may erase a whole person.
func (v *View) CoversPerson(g *Grant) bool {
	return g.AllFields || !slices.ContainsFunc(v.Schema.Fields, func(f Field) bool {
		return !f.Retired && !slices.Contains(g.Fields, f.Number)
	})
}

func confirmPrincipal(next *View, cmd *ConfirmPrincipal) Result {
	at, there := next.principalAt(cmd.Name)
	switch {
	case !there:
		return notFound("no such principal")
	case next.Principals[at].Revoked:
		return conflict("the principal was revoked")
	case !next.MadeAlone(next.Principals[at]):
		return already()
	case !next.consumeApproval(KindConfirm, PrincipalContent(cmd.Name)):
		return denied("confirming a principal needs a second person: repeat the command")
	}
	p := *next.Principals[at]
	p.Seconded = true
	next.replacePrincipal(at, &p)
	return Result{}
}
