package subjects

import (
	"sync"

	"cloakroom/cluster/command"
)

// workspace is the working memory of one write, about 800 bytes for a person with three
// fields. It holds pseudonyms, tokens and sealed records, never a value. It is wiped and
// used again, so that an import does not keep the collector busy.
type workspace struct {
	drafts   []draft
	values   []value
	fields   []command.Field
	sealed   []byte
	commands []command.Command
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
	if max(cap(m.values), cap(m.fields)) <= keptFields && cap(m.sealed) <= keptSealed {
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
