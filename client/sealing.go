package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/client/sealed"
	"cloakroom/internal/drawn"
)

// masked is what a node answers for a sealed value under a masked grant.
const masked = "***"

// SealedField says how the client seals one field. With the zero value, the client can decrypt the field but not write it.
type SealedField struct {
	// Readers are the public keys for which a value is sealed, at most [sealed.MaxReaders].
	Readers []*sealed.PublicKey
	// Label binds a value to its field. The default is the field's name, so a renamed field needs its old name here.
	Label string
}

// ErrNoContext means that a write by source, such as [Client.FindOrCreate], has a sealed value but no [Subject.SealContext].
var ErrNoContext = fmt.Errorf("a login needs a context for sealed values, because its pseudonym is not known yet: %w", cloakroom.ErrMalformed)

// checkSealed returns the faults of the members Sealed and PrivateKeys.
func (cfg *Config) checkSealed() error {
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(cfg.Sealed)) {
		f := cfg.Sealed[name]
		if err := sealed.CheckLabel(cmp.Or(f.Label, name)); err != nil {
			faults = append(faults, fmt.Errorf("sealed field %q: %w", name, err))
		}
		if len(f.Readers) > sealed.MaxReaders || slices.Contains(f.Readers, nil) {
			faults = append(faults, fmt.Errorf("sealed field %q: want at most %d readers, and none that is nil", name, sealed.MaxReaders))
		}
	}
	if slices.Contains(cfg.PrivateKeys, nil) {
		faults = append(faults, errors.New("a private key is nil"))
	}
	if len(cfg.PrivateKeys) > 0 && len(cfg.Sealed) == 0 {
		faults = append(faults, errors.New("there are private keys, but Sealed names no field"))
	}
	return errors.Join(faults...)
}

// toSeal returns the names of the fields whose values must be sealed, in order.
func (c *Client) toSeal(fields Fields) (names []string) {
	for name := range c.cfg.Sealed {
		if v, has := fields[name]; has && (v.IsText() || v.Text() != "null") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// seal returns fields with those in [Config.Sealed] encrypted, and never changes the caller's map. It binds the values to
// context, or if that is empty to id. id is zero for a write by source, whose pseudonym is not known yet.
func (c *Client) seal(fields Fields, id cloakroom.Pseudonym, context string) (Fields, error) {
	names := c.toSeal(fields)
	if len(names) == 0 {
		return fields, nil
	}
	if context == "" && id == (cloakroom.Pseudonym{}) {
		return nil, fmt.Errorf("seal field %q: %w", names[0], ErrNoContext)
	}
	fields = maps.Clone(fields)
	for _, name := range names {
		if !fields[name].IsText() {
			return nil, fmt.Errorf("seal field %q: the value is not text, or could not be opened: %w", name, cloakroom.ErrMalformed)
		}
		f := c.cfg.Sealed[name]
		text, err := sealed.Seal(f.Readers, cmp.Or(f.Label, name), cmp.Or(context, id.String()), fields[name].text)
		if err != nil {
			return nil, fmt.Errorf("seal field %q: %w", name, err)
		}
		fields[name] = Text(text)
	}
	return fields, nil
}

// needsID reports whether s is a new person whose pseudonym must be known before the values are sealed.
func (c *Client) needsID(s *Subject) bool {
	return s.ID == (cloakroom.Pseudonym{}) && len(c.toSeal(s.Fields)) > 0
}

// idForKey returns the pseudonym of a deposit with this idempotency key. All clients derive the same one.
func idForKey(key string) cloakroom.Pseudonym {
	sum := sha256.Sum256([]byte("cloakroom/sealed/id\x00" + key))
	id := cloakroom.Pseudonym(sum[:])
	id.SetRandomForm()
	return id
}

// randomID returns a new pseudonym. It does not use Config.Rand, which two clients may have seeded alike.
func randomID() (id cloakroom.Pseudonym) {
	rand.Read(id[:])
	id.SetRandomForm()
	return id
}

// depositSealed creates a person under a pseudonym that is derived from the idempotency key, so that a
// repeated call finds the same person.
func (c *Client) depositSealed(ctx context.Context, verb string, s Subject) (Deposited, error) {
	if s.IdempotencyKey == "" {
		ctx = drawn.At(ctx, time.Now())
		s.IdempotencyKey = randomID().String()
	}
	if _, err := cloakroom.ParsePseudonym([]byte(s.IdempotencyKey)); err != nil {
		return Deposited{}, fmt.Errorf("%s: with a sealed value the idempotency key must be a random UUID, because the pseudonym follows from it: %w", verb, cloakroom.ErrMalformed)
	}
	s.ID = idForKey(s.IdempotencyKey)
	done, err := c.put(ctx, verb, s, true)
	if errors.Is(err, cloakroom.ErrIdempotency) || errors.Is(err, cloakroom.ErrVersion) { // an earlier call created the person
		c.writes.add(s.ID, "")
		return Deposited{ID: s.ID}, nil
	}
	return done, err
}

// refuseQuery returns an error for a search in a sealed field, which would send a part of a value in clear.
func (c *Client) refuseQuery(field string) error {
	if _, isSealed := c.cfg.Sealed[field]; isSealed {
		return fmt.Errorf("field %q is sealed, so a node cannot search or sort it: %w", field, cloakroom.ErrMalformed)
	}
	return nil
}

// refuseSealedIn returns an error if an encoded batch has a value for a sealed field.
func (c *Client) refuseSealedIn(body []byte) error {
	if len(c.cfg.Sealed) == 0 {
		return nil
	}
	var batch struct{ Subjects []struct{ Fields Fields } }
	if json.Unmarshal(body, &batch) != nil {
		return fmt.Errorf("the body is not a batch: %w", cloakroom.ErrMalformed)
	}
	for i, s := range batch.Subjects {
		if names := c.toSeal(s.Fields); len(names) > 0 {
			return fmt.Errorf("item %d: an encoded batch cannot have the sealed field %q, use DepositBatch: %w", i, names[0], cloakroom.ErrMalformed)
		}
	}
	return nil
}

// openFields replaces each sealed value of one person with its text, or with the reason why it has none.
func (c *Client) openFields(id cloakroom.Pseudonym, fields Fields, contextOf func(cloakroom.Pseudonym) string) {
	for name, f := range c.cfg.Sealed {
		v, has := fields[name]
		if !has || v.text == masked {
			continue
		}
		context := id.String()
		if contextOf != nil {
			context = cmp.Or(contextOf(id), context)
		}
		text, err := sealed.Open(c.cfg.PrivateKeys, cmp.Or(f.Label, name), context, v.text)
		if errors.Is(err, sealed.ErrMismatch) && context == id.String() {
			err = fmt.Errorf("%w (a value from a login, or under another domain's pseudonym, needs the writer's context)", err)
		}
		fields[name] = Text(text)
		if err != nil {
			fields[name] = failedValue(fmt.Errorf("open field %s: %w", name, err))
		}
	}
}

// openAll decrypts the sealed values of all subjects in place; see openFields.
func (c *Client) openAll(subjects map[cloakroom.Pseudonym]Fields, contextOf func(cloakroom.Pseudonym) string) {
	if len(c.cfg.Sealed) == 0 {
		return
	}
	for id, fields := range subjects {
		c.openFields(id, fields, contextOf)
	}
}

// openLists replaces each list by a copy whose sealed values are opened.
func (c *Client) openLists(ids []cloakroom.Pseudonym, people []fieldList, contextOf func(cloakroom.Pseudonym) string) {
	if len(c.cfg.Sealed) == 0 {
		return
	}
	isSealed := func(f namedValue) bool { _, ok := c.cfg.Sealed[f.name]; return ok }
	for i, person := range people {
		if slices.ContainsFunc(person, isSealed) {
			fields := person.unpack()
			c.openFields(ids[i], fields, contextOf)
			people[i] = pack(fields)
		}
	}
}
