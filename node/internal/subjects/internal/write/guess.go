package write

import (
	"context"
	"maps"
	"slices"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/policy"
)

// guesses are outcomes of one write that tell the caller whether a stored person has a value.
type guesses struct {
	action  string // of the audit entry; one of those that the list for a breach includes
	outcome string
	fields  policy.Fields

	// owners has the subject token of each person who has the value, and the token of the pseudonym to name.
	owners map[cloakroom.RecordToken]cloakroom.RecordToken

	items     []int                 // the items that were refused, and count against the read budget
	questions []cloakroom.Pseudonym // for each of items, a keyed hash of what it has asked
}

func (g *guesses) addOwner(subject, named cloakroom.RecordToken) {
	if g.owners == nil {
		g.owners = map[cloakroom.RecordToken]cloakroom.RecordToken{}
	}
	g.owners[subject] = named
}

func (g *guesses) addQuestion(item int, question cloakroom.Pseudonym) {
	g.items = append(g.items, item)
	g.questions = append(g.questions, question)
}

// recordGuesses treats guesses as reads of their owners. It names the owners in the audit log, raises the alarm for
// the canaries among them, and counts each distinct question as one person against the read budget. It suspends nobody,
// because an honest caller passes on what anybody has typed. If a step fails, the items get its error.
func (w *write) recordGuesses(ctx context.Context, g *guesses) {
	if len(g.owners) == 0 {
		return
	}
	entry := w.entry
	for subject := range g.owners {
		w.Gate.Trail.ReportCanary(&entry.Entry, subject)
	}
	entry.Action = g.action
	entry.Fields = w.rules.Names(g.fields)
	entry.Cleared = nil
	entry.Asked = max(len(g.items), 1)
	entry.Found = len(g.owners)
	entry.Subjects = make([]cloakroom.Pseudonym, len(g.owners))
	defer clear(entry.Subjects)
	err := w.Records.IDsOf(cloakroom.SubjectField, slices.Collect(maps.Values(g.owners)), entry.Subjects)
	if err == nil {
		err = w.Gate.Write(context.Background(), &entry, g.outcome)
	}
	if err == nil && len(g.items) > 0 {
		err = w.chargeQuestions(ctx, g.items, g.questions)
	}
	if err != nil {
		for _, item := range g.items {
			w.results[item].Err = err
		}
	}
}

// chargeQuestions charges one id for each of the items, in their order, as single writes would. The items that do not fit
// get the budget's refusal.
func (w *write) chargeQuestions(ctx context.Context, items []int, ids []cloakroom.Pseudonym) error {
	if !w.Batch {
		return w.Gate.Charge(ctx, &w.entry, ids...)
	}
	var distinct []cloakroom.Pseudonym
	unpaid := map[cloakroom.Pseudonym]bool{}
	for _, id := range ids {
		if !unpaid[id] {
			distinct = append(distinct, id)
			unpaid[id] = true
		}
	}
	paid, over, err := w.Gate.ChargeSome(ctx, &w.entry, distinct)
	if err != nil || over == nil {
		return err
	}
	for _, id := range distinct[:paid] {
		delete(unpaid, id)
	}
	refusal := *over
	refusal.Oversized = false // a smaller batch would not fit either
	entry := w.entry
	entry.Asked = 0
	entry.Subjects = nil
	entry.Cleared = nil
	for i, item := range items {
		if unpaid[ids[i]] {
			w.results[item].Err = &refusal
			entry.Asked++
		}
	}
	return w.Gate.Write(context.Background(), &entry, problem.Outcome(&refusal))
}
