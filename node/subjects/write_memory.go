package subjects

import (
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/record"
)

// workspace is the working memory of one write, about 1 KB for a person with three
// fields. It holds pseudonyms, tokens and sealed records, never a value. It is wiped and
// used again, so that an import does not keep the collector busy.
type workspace struct {
	drafts   []draft
	values   []value
	fields   []command.Field
	sealed   []byte
	commands []command.Command

	ids     []cloakroom.Pseudonym   // of the drafts
	columns []cloakroom.FieldNumber // the fields whose tokens are made
	tokens  []cloakroom.Token       // for each of these, one for each id
}

// takeIDs notes the ids of the drafts, and forgets the tokens of an earlier try.
func (m *workspace) takeIDs() {
	resize(&m.columns, 0)
	resize(&m.tokens, 0)
	for i := range resize(&m.ids, len(m.drafts)) {
		m.ids[i] = m.drafts[i].id
	}
}

// token returns the token of a field of draft i. The first call for a field makes those of
// all drafts in one pass. One at a time, the tokens of three fields took 0.5 µs a person.
func (m *workspace) token(room *record.Room, f cloakroom.FieldNumber, i int) (cloakroom.Token, error) {
	if column := slices.Index(m.columns, f); column >= 0 {
		return m.tokens[column*len(m.ids)+i], nil
	}
	made := len(m.tokens)
	tokens := slices.Grow(m.tokens, len(m.ids))[:made+len(m.ids)]
	if err := room.Tokens(f, m.ids, tokens[made:]); err != nil {
		return cloakroom.Token{}, err
	}
	if cap(tokens) > cap(m.tokens) {
		clear(m.tokens)
	}
	m.columns, m.tokens = append(m.columns, f), tokens
	return tokens[made+i], nil
}

// Single writes could keep a workspace alive for ever, so a larger one than this is dropped.
const (
	keptFields = 32 << 10
	keptSealed = 2 << 20
)

// workspaces lends out working memory.
type workspaces struct{ idle sync.Pool }

func (p *workspaces) borrowWorkspace() *workspace {
	if m, _ := p.idle.Get().(*workspace); m != nil {
		return m
	}
	return new(workspace)
}

func (p *workspaces) returnWorkspace(m *workspace) {
	resize(&m.drafts, 0)
	resize(&m.values, 0)
	resize(&m.fields, 0)
	resize(&m.sealed, 0)
	resize(&m.commands, 0)
	m.takeIDs() // there are none left
	if max(cap(m.values), cap(m.tokens), cap(m.fields)) <= keptFields && cap(m.sealed) <= keptSealed {
		p.idle.Put(m)
	}
}

// resize gives a list the length n and returns it. A list of that length keeps its content,
// which a retry needs. Any other is wiped, so all beyond a list's length is always zero.
func resize[T any](list *[]T, n int) []T {
	if len(*list) != n {
		clear(*list)
		if cap(*list) < n {
			*list = make([]T, n+n/8) // the next batch may be a little larger
		}
		*list = (*list)[:n]
	}
	return *list
}
