package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/kdf"
	"cloakroom/internal/wait"
)

// slowCallsPerNode is how many calls of the largest size one principal can have in a node's queue for slow fields.
const slowCallsPerNode = 2

// slowLimit returns how many of the named fields are slow, and how many of their values one call should
// have. A high cost lowers that limit, so that a call takes about a second.
func slowLimit(schema []client.SchemaField, named func(field string) bool) (fields, values int) {
	usual := kdf.Cost{}.WithDefaults()
	values = cloakroom.MaxSlowValues
	for _, f := range schema {
		if f.Protection == "slow" && named(f.Name) {
			fields++
			values = min(values, cloakroom.MaxSlowValues*usual.MemoryMiB*usual.Passes/max(f.KDF.MemoryMiB*f.KDF.Passes, 1))
		}
	}
	return fields, max(values, fields)
}

// resolver resolves long lists. With slow fields it makes small calls, a few at a time at each node.
type resolver struct {
	nodes  []*client.Client
	people int // in one call; 0 while no field is known to be slow
}

// newResolver returns a resolver for these fields. Without a schema it learns of slow fields from a refusal.
func newResolver(nodes []*client.Client, schema []client.SchemaField, fields []string) *resolver {
	r := &resolver{nodes: nodes}
	if slow, values := slowLimit(schema, func(name string) bool { return slices.Contains(fields, name) }); slow > 0 {
		r.people = values / slow
	}
	return r
}

func (r *resolver) isSlow() bool { return r.people > 0 }

// resolvePrefix resolves as many leading ids as one round takes, and returns their number. With an error, n ids have failed.
func (r *resolver) resolvePrefix(ctx context.Context, ids []cloakroom.Pseudonym, q client.Query) (got *client.Resolved, n int, err error) {
	const maxWaits = 5 // pauses after an overload; the client has already retried before each one
	for waits := 0; ; {
		got, n, err = r.round(ctx, ids, q)
		switch tooMany := errors.Is(err, client.ErrTooManySlow); {
		case tooMany && !r.isSlow():
			r.people = cloakroom.MaxSlowValues
		case tooMany && r.people > 1:
			r.people /= 2
		case errors.Is(err, cloakroom.ErrOverloaded) && r.isSlow() && waits < maxWaits:
			r.people, waits = max(r.people/2, 1), waits+1
			if err := wait.For(ctx, time.Second); err != nil {
				return nil, 0, err
			}
		default:
			return got, n, err
		}
	}
}

// round makes as many calls at once as the nodes take. It returns the answers before the first failure,
// and an error only if there are none.
func (r *resolver) round(ctx context.Context, ids []cloakroom.Pseudonym, q client.Query) (all *client.Resolved, n int, err error) {
	if !r.isSlow() || len(ids) <= r.people {
		all, err = r.nodes[0].Resolve(ctx, ids, q)
		return all, len(ids), err
	}
	parts := slices.Collect(slices.Chunk(ids[:min(len(ids), r.people*slowCallsPerNode*len(r.nodes))], r.people))
	answers, errs := make([]*client.Resolved, len(parts)), make([]error, len(parts))
	var calls sync.WaitGroup
	for i, part := range parts {
		calls.Go(func() { answers[i], errs[i] = r.nodes[i%len(r.nodes)].Resolve(ctx, part, q) }) // ends with its call
	}
	calls.Wait()
	all, n = answers[0], len(parts[0])
	for i := 1; errs[0] == nil && i < len(parts) && errs[i] == nil; i++ {
		merge(all, answers[i])
		n += len(parts[i])
	}
	return all, n, errs[0]
}

// resolveAll resolves all ids, and prints the progress if a field is slow.
func (r *resolver) resolveAll(ctx context.Context, ids []cloakroom.Pseudonym, q client.Query, out io.Writer) (*client.Resolved, error) {
	all := &client.Resolved{Subjects: map[cloakroom.Pseudonym]client.Fields{}}
	eta := newEstimate(out, "people")
	for done := 0; done < len(ids); {
		got, n, err := r.resolvePrefix(ctx, ids[done:], q)
		if err != nil {
			return nil, err
		}
		r.askAgain(ctx, got, q)
		merge(all, got)
		done += n
		eta.update(done, done, len(ids))
	}
	return all, nil
}

// askAgain resolves the ids without an answer linearizably. Under the lease, a node waits only 100 ms for a leader to confirm
// that somebody is missing, and a node of 0.12.0 does not ask. The ids that fail again are unavailable.
func (r *resolver) askAgain(ctx context.Context, got *client.Resolved, q client.Query) {
	if len(got.Missing)+len(got.Unavailable) == 0 || q.Level == cloakroom.Linearizable {
		return
	}
	q.Level = cloakroom.Linearizable
	got.Unavailable = append(got.Unavailable, got.Missing...)
	got.Missing = nil
	if again, err := r.resolveAll(ctx, got.Unavailable, q, io.Discard); err == nil {
		got.Unavailable = nil
		merge(got, again)
	}
}

func closeAll(nodes []*client.Client) {
	for _, node := range nodes {
		node.Close()
	}
}

func merge(all, more *client.Resolved) {
	maps.Copy(all.Subjects, more.Subjects)
	all.Withheld = slices.Concat(all.Withheld, more.Withheld)
	all.Missing, all.Unavailable = append(all.Missing, more.Missing...), append(all.Unavailable, more.Unavailable...)
}

// estimate prints how long a command will take: at its first update, and then every ten seconds.
// It prints whole lines, which suit a log as well as a terminal.
type estimate struct {
	out            io.Writer
	noun           string
	began, printed time.Time
}

func newEstimate(out io.Writer, noun string) *estimate {
	return &estimate{out: out, noun: noun, began: time.Now()}
}

// update reports that done of total items are finished, of which worked needed actual work. A total of 0 means unknown.
func (e *estimate) update(worked, done, total int) {
	if worked == 0 || done == total || time.Since(e.printed) < 10*time.Second {
		return
	}
	e.printed = time.Now()
	each := time.Since(e.began) / time.Duration(worked)
	if total < done {
		fmt.Fprintf(e.out, "%d %s done, about %v for each 1000 more.\n", done, e.noun, (1000 * each).Round(time.Second))
		return
	}
	left := max(each*time.Duration(total-done), time.Second)
	fmt.Fprintf(e.out, "%d of %d %s done, about %v left.\n", done, total, e.noun, left.Round(time.Second))
}
