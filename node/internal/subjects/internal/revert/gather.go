package revert

import (
	"cmp"
	"context"
	"crypto/subtle"
	"io"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/backup"
	"cloakroom/internal/dates"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/securemem"
)

// gatherer reads the facts. It changes nothing in the cluster.
type gatherer struct {
	*call
	people   []*person                        // sorted by shard
	sent     []sysapi.RevertBackup            // the backups in the request, the oldest first
	backups  []*backup.Archive                // one for each of sent; nil if its key is retired
	from     map[cloakroom.RecordToken]int    // the number of the backup from which each of the people's records comes
	old      map[cloakroom.RecordToken][]byte // those records
	searched time.Time                        // when readHistory began
	end      time.Time                        // no later change is undone
}

func (c *call) gather(ctx context.Context, backups io.Reader) (*gatherer, error) {
	g := &gatherer{call: c}
	if err := g.checkParts(); err != nil {
		return nil, err
	}
	dropped := g.dropLaterBackups()
	g.answer.List = listHash(&g.order)
	read := func(context.Context) error {
		if err := g.read(backups); err != nil {
			return err
		}
		_, _ = io.CopyN(io.Discard, backups, dropped) // the caller sends them before it reads the answer
		return nil
	}
	return g, runSteps(ctx, g.find, g.choose, read, g.limitPeriod, g.compare, g.readHistory, g.readLedger, g.readFlags)
}

func (g *gatherer) find(ctx context.Context) error {
	byID := map[cloakroom.Pseudonym]*person{}
	for row, d := range g.order.People {
		id, err := cloakroom.ParsePseudonym([]byte(d.ID))
		if err != nil || d.First.IsZero() || d.Last.Before(d.First) {
			return problem.Malformed("each row of the list needs a pseudonym, and the times of the first and the last change")
		}
		if slices.ContainsFunc(d.Fields, func(name string) bool {
			return g.rules.Field([]byte(name)) == nil && g.rules.RetiredField([]byte(name)) == nil
		}) {
			return problem.Malformed("the list names a field that the schema does not have")
		}
		f, err := g.Store.Find(ctx, g.rules, nil, id)
		if err != nil {
			return err
		}
		p := byID[f.ID]
		if p == nil {
			p = &person{id: f.ID, listed: id, facts: facts{head: f.Record}}
			p.Position = store.Position{Shard: g.rules.View.ShardOf(g.Records.Slot(f.ID))}
			if p.Token, err = g.Records.Token(cloakroom.SubjectField, f.ID); err != nil {
				return err
			}
			byID[f.ID], g.people = p, append(g.people, p)
		}
		p.rows = append(p.rows, d)
		p.rowNumbers = append(p.rowNumbers, row)
	}
	slices.SortStableFunc(g.people, func(a, b *person) int { return cmp.Compare(a.Shard, b.Shard) })
	return nil
}

// compare reads the people's current records and versions.
func (g *gatherer) compare(ctx context.Context) error {
	g.rules = g.Access.Rules() // the upload may have taken long
	for people := range batches(g.people, func(*person) bool { return true }) {
		k := store.Batch{Rules: g.rules}
		tokens := make([]cloakroom.RecordToken, len(people))
		for i, p := range people {
			tokens[i] = p.Token
		}
		err := k.Read(ctx, g.Store, people[0].Shard, cloakroom.Linearizable, tokens)
		for i := 0; i < len(people) && err == nil; i++ {
			err = g.comparePerson(ctx, people[i], &k, i)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// comparePerson compares p, subject i of the batch, with the backups.
func (g *gatherer) comparePerson(ctx context.Context, p *person, k *store.Batch, i int) error {
	p.head, _ = k.Subject(i)
	p.head.Links, p.expired = slices.Clone(p.head.Links), dates.Passed(p.head.Expiry, k.Records.Time)
	if g.backupOf(p.Token) != nil {
		p.old, _ = command.DecodeSubject(g.old[p.Token])
	}
	if p.erased() || !p.inBackup() {
		return nil
	}
	p.held = k.Held(i, &p.head)
	p.expiries = map[cloakroom.RecordToken]uint32{}
	for c, number := range g.rules.Declared {
		at := k.Row(i) + 1 + c
		if err := g.compareField(ctx, p, store.Value{Field: g.rules.ByNumber[number], Token: k.Tokens[at], Encrypted: k.Records.At(at)}, k.Records.Time); err != nil {
			return err
		}
	}
	return nil
}

// compareField adds a field to p's facts if the rows ask for it, or p was wiped or lost. now is the shard's time.
func (g *gatherer) compareField(ctx context.Context, p *person, current store.Value, now uint64) (err error) {
	v := field{Value: store.Value{Field: current.Field, Token: current.Token}}
	header, lives := v.Field.LiveHeader(current.Encrypted, now)
	if lives {
		p.expiries[v.Token] = header.Expiry
	}
	takenOver := p.listsErasure() && v.Field.Unique && !lives && p.head.SignUp&command.ValueTaken != 0
	if !takenOver && !p.head.IsZero() && !p.listsAll() && !p.namesField(v.Field.Name) {
		return nil
	}
	if from := g.backupOf(v.Token); from != nil {
		v.saved = time.UnixMilli(from.Created)
		if old, lived := v.Field.LiveHeader(g.old[v.Token], uint64(from.Created)); lived {
			v.Header, v.Encrypted, v.expired = old, g.old[v.Token], dates.Passed(v.Field.ExpiryOf(&old), now)
		}
	}
	if g.from[v.Token] != g.from[p.Token] {
		p.older.Add(v.Field.Number)
	}
	v.equal = v.Encrypted == nil && !lives
	if v.Encrypted != nil && current.Encrypted != nil && header.Expiry == v.Header.Expiry {
		v.equal, err = g.sameValue(ctx, &v.Value, &current)
	}
	p.fields = append(p.fields, v)
	return err
}

// sameValue compares two values of one field. Sealed and slow values are equal only if one is a copy of the other.
func (g *gatherer) sameValue(ctx context.Context, a, b *store.Value) (same bool, err error) {
	scratch, err := g.Searcher.Memory.Pool().Get(ctx, len(a.Encrypted)+len(b.Encrypted))
	if err != nil {
		return false, err
	}
	defer scratch.Release()
	securemem.Do(func() {
		var first, second []byte
		if first, _, err = g.Records.Open(scratch.Bytes()[:0], a.Token, a.Field.Number, a.Encrypted); err == nil {
			second, _, err = g.Records.Open(scratch.Bytes()[len(a.Encrypted):][:0], b.Token, b.Field.Number, b.Encrypted)
		}
		same = subtle.ConstantTimeCompare(first, second) == 1
	})
	return same, err
}

// readHistory must run after compare. A write is in the audit log before it is proposed, so it either shows here or
// changes the version that compare has read.
func (g *gatherer) readHistory(ctx context.Context) error {
	g.searched = g.Now()
	since := g.firstChange()
	for _, a := range g.backups {
		if a != nil && time.UnixMilli(a.Created).Before(since) {
			since = time.UnixMilli(a.Created)
		}
	}
	histories, gaps, err := g.search(ctx, g.people, since)
	if err != nil {
		return err
	}
	for p, h := range histories {
		p.history = h
	}
	return g.acceptGaps(gaps, "overwrite what others have written since the backup")
}

func (g *gatherer) readLedger(ctx context.Context) error {
	ledger, err := g.Cluster.Erasures(ctx)
	if err != nil {
		return err
	}
	people := byToken(g.people)
	for e := range ledger {
		if p := people[e.Subject]; p != nil && !e.Revertible {
			p.ledger.person = p.ledger.person || len(e.Fields) == 0
			for _, v := range p.fields {
				if v.Encrypted != nil && slices.Contains(e.Fields, v.Field.Number) && g.backupOf(v.Token).Lacks(&e) {
					p.ledger.fields.Add(v.Field.Number)
				}
			}
		}
	}
	return nil
}

// readFlags finds the scheduled erasures. It must run after readLedger, which waits for the ledger.
func (g *gatherer) readFlags(context.Context) error {
	for _, p := range g.people {
		p.erasure = g.Store.ScheduledErasure(g.rules.View, p.id)
	}
	return nil
}
