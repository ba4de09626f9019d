package write

import (
	"context"
	"crypto/subtle"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/node/audit"
)

// outcomeExpired is the outcome of a check that has found an expired value.
const outcomeExpired = "expired"

// reportTaken records the items that were refused only because another person keeps one of their values. The refusal
// reveals that somebody other than the item's person has the value that it names. So its question is that value,
// together with the existing person who wants it.
func (x *reserver) reportTaken(ctx context.Context) {
	w := x.w
	g := guesses{action: audit.ActionUniqueCheck, outcome: problem.Outcome(cloakroom.ErrValueTaken)}
	for k := range x.values {
		v := &x.values[k]
		refusal, refused := w.results[v.item].Err.(takenError)
		if !refused || !x.kept(v) {
			continue
		}
		g.fields.Add(v.field.Number)
		for _, h := range x.holders[v.token] {
			g.addOwner(h.Token, h.Token)
		}
		if refusal.uniqueValue != v {
			continue
		}
		question := v.token
		if d := &w.drafts[v.item]; d.existing {
			subtle.XORBytes(question[:], question[:], d.command.Subject[:])
		}
		g.addQuestion(v.item, cloakroom.Pseudonym(question))
	}
	w.recordGuesses(ctx, &g)
}

// reportLapsed records the people whom [reserver.newVersions] has changed, because their new version shows that they had
// the value. It charges nothing: the answer is that for a free value, and a charge would tell the two apart.
func (x *reserver) reportLapsed(ctx context.Context) {
	x.lapsed.action = audit.ActionUniqueCheck
	x.lapsed.outcome = outcomeExpired
	x.w.recordGuesses(ctx, &x.lapsed)
}

// takenError refuses a value of a unique field. It names the field, so a form can mark its input.
type takenError struct{ *uniqueValue }

func (e takenError) Error() string { return e.Unwrap().Error() }

func (e takenError) Unwrap() error {
	return cloakroom.Because(cloakroom.ErrValueTaken, "the field "+e.field.Name+" is unique")
}

func (e takenError) Faults() cloakroom.Faults {
	return cloakroom.Faults{{Item: -1, Field: e.field.Name, Reason: "is already in use"}}
}
