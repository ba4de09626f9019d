package api

import (
	"testing"

	"cloakroom/internal/people"
)

// BenchmarkTextOfAPage reads 100 ids and writes their answer. The pages differ, so that the
// processor cannot learn their branches.
func BenchmarkTextOfAPage(b *testing.B) {
	const pages = 200
	var bodies, names [][]byte
	crowd, err := people.New(people.Config{Seed: 1})
	if err != nil {
		b.Fatal(err)
	}
	for range pages {
		bodies = append(bodies, []byte(resolveBody(randomIDs(100), `"display_name"`)))
		for range 100 {
			names = append(names, crowd.AppendName(nil, uint64(len(names))))
		}
	}
	var d decoder
	var q Query
	var purpose []byte
	buf, field := make([]byte, 1, 32<<10), []byte(`"display_name":`)
	for page := 0; b.Loop(); page = (page + 1) % pages {
		if err := d.resolve(bodies[page], &q, &purpose); err != nil {
			b.Fatal(err)
		}
		r := ResolveReply{reply: reply{buf: buf}}
		for i, id := range q.IDs {
			r.Begin(id)
			if err := r.Value(field, names[100*page+i], false); err != nil {
				b.Fatal(err)
			}
			r.End()
		}
	}
}
