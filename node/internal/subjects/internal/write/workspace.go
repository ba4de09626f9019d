package write

import (
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/record"
)

// workspace is the working memory of one write, about 1 KB for a person with three fields. It holds pseudonyms,
// record tokens and encrypted records, never a value. It is wiped and reused, so that an import does not keep
// the garbage collector busy.
type workspace struct {
	drafts    []draft
	values    []value
	fields    []command.Field
	encrypted []byte
	commands  []command.Command

	ids     []cloakroom.Pseudonym   // the pseudonym of each draft
	columns []cloakroom.FieldNumber // the fields whose tokens are computed
	tokens  []cloakroom.RecordToken // for each of columns, one token for each id
}

// takeIDs notes the ids of the drafts, and forgets the tokens of an earlier try.
func (m *workspace) takeIDs() {
	resize(&m.columns, 0)
	resize(&m.tokens, 0)
	for i := range resize(&m.ids, len(m.drafts)) {
		m.ids[i] = m.drafts[i].id
	}
}

// token returns the record token of field f of draft i. The first call for a field computes its tokens for all
// drafts in one pass, which is faster. One at a time, the tokens of three fields took 0.5 µs a person.
func (m *workspace) token(codec *record.Codec, f cloakroom.FieldNumber, i int) (cloakroom.RecordToken, error) {
	if column := slices.Index(m.columns, f); column >= 0 {
		return m.tokens[column*len(m.ids)+i], nil
	}
	made := len(m.tokens)
	tokens := slices.Grow(m.tokens, len(m.ids))[:made+len(m.ids)]
	if err := codec.Tokens(f, m.ids, tokens[made:]); err != nil {
		return cloakroom.RecordToken{}, err
	}
	if cap(tokens) > cap(m.tokens) {
		clear(m.tokens)
	}
	m.columns = append(m.columns, f)
	m.tokens = tokens
	return tokens[made+i], nil
}

// A larger workspace than this is not pooled, because small writes could keep it alive for ever.
const (
	keptFields    = 32 << 10
	keptEncrypted = 2 << 20
)

// workspaces is a pool of working memory.
type workspaces struct {
	idle    sync.Pool // pool of *workspace
	headers sync.Pool // pool of *headerScratch
}

func (p *workspaces) get() *workspace {
	if m, _ := p.idle.Get().(*workspace); m != nil {
		return m
	}
	return new(workspace)
}

func (p *workspaces) put(m *workspace) {
	resize(&m.drafts, 0)
	resize(&m.values, 0)
	resize(&m.fields, 0)
	resize(&m.encrypted, 0)
	resize(&m.commands, 0)
	m.takeIDs() // wipes the ids and tokens, since no drafts are left
	longestList := max(cap(m.values), cap(m.tokens), cap(m.fields))
	if longestList <= keptFields && cap(m.encrypted) <= keptEncrypted {
		p.idle.Put(m)
	}
}

// resize sets the length of a list to n and returns it. If the length is already n, the content is kept, which
// a retry needs. Otherwise the list is wiped, so the elements beyond its length are always zero.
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
