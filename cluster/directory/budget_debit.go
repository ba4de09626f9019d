package directory

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"cloakroom"
)

const (
	// MaxSlice bounds how many people a node may show before it reports them.
	MaxSlice = 8192
	// MaxTerm bounds [Debit.For]: how long a node may show people on the strength of one debit. It is no Raft term.
	MaxTerm = time.Minute
	// ReportEvery is how often nodes report what they have spent, and return old slices.
	ReportEvery = 5 * time.Second
)

// Debit charges people to the budgets of a principal, and renews a node's slice: the
// number of further people that the node may show without asking. A debit without a
// principal only advances the budget clock. node/internal/budget/DESIGN.md explains the protocol.
type Debit struct {
	Principal string  `json:"principal,omitempty"`
	Holder    string  `json:"holder,omitempty"` // the incarnation of the node that sends it
	Seq       uint64  `json:"seq,omitempty"`    // grows with each debit of the holder, from 1
	Spent     Persons `json:"spent,omitempty"`  // people already shown and paid for from the slice
	Keep      int     `json:"keep,omitempty"`   // the part of the slice that the node may still spend
	Want      Persons `json:"want,omitempty"`   // distinct; all are granted, or none
	For       int64   `json:"for_ms,omitempty"` // how long the node will show the people in Want and use the slice

	// If all budgets allow at least [LargeBudget] people, a node may report only how many people it has
	// shown, and not who they are: it sends Counts instead of Spent and Want. It needs a lease for that,
	// which it requests for For milliseconds, or returns with a For of 0.
	Counts []Count `json:"counts,omitempty"` // one for each budget
	Need   int     `json:"need,omitempty"`   // with Counts, the fewest further people that the node asks to show

	// Actor is the keyed hash of an actor. If set, the debit charges Want to that actor's budgets, and gets no slice.
	Actor  string      `json:"actor_hash,omitempty"`
	Actors []ActorWant `json:"actors,omitempty"` // replaces Actor and Want in a debit for several actors

	Kind BudgetKind `json:"kind,omitempty"` // which budgets of the principal the debit charges

	Binary bool `json:"-"` // encode the debit in debitFormat

	// The directory's leader adds its incarnation and its uptime; see [StampDebit].
	Leader string `json:"leader,omitempty"`
	Uptime int64  `json:"uptime_ms,omitempty"`
}

// ActorWant is one actor's part of a [Debit].
type ActorWant struct {
	Actor string  `json:"hash"`
	Want  Persons `json:"want"`
}

// Allowance answers a [Debit]. It travels as JSON in the detail of the result.
type Allowance struct {
	Slice  int         `json:"slice,omitempty"`   // the node's new slice, in place of Debit.Keep, if people were wanted
	Wait   int64       `json:"wait_ms,omitempty"` // above 0: refused, and the people may fit after this time
	Over   Budget      `json:"over,omitzero"`     // the budget that refused
	Room   int         `json:"room,omitempty"`    // how many new people would fit Over
	Actors []Allowance `json:"actors,omitempty"`  // one for each of the debit's Actors

	Refused bool `json:"refused,omitempty"` // a node that sent Counts gets no lease
	Full    bool `json:"full,omitempty"`    // refused: the actor is new, and the principal has too many actors
}

// Allowance returns the answer to a debit.
func (r *Result) Allowance() (a Allowance, err error) {
	if err = r.Err(); err == nil {
		err = json.Unmarshal([]byte(r.Detail), &a)
	}
	return a, err
}

func (a Allowance) result() Result {
	text, err := json.Marshal(a)
	if err != nil {
		panic("directory: an allowance that can't be written: " + err.Error())
	}
	return Result{Detail: string(text)}
}

// IsDebit reports whether an encoded command is a debit.
func IsDebit(data []byte) bool {
	return len(data) > 0 && (data[0] == debitFormat || bytes.HasPrefix(data[1:], []byte(`{"claim":`)))
}

// StampDebit adds the leader's incarnation and uptime to an encoded debit. It returns other
// commands unchanged.
func StampDebit(data []byte, incarnation string, uptime time.Duration) ([]byte, error) {
	if !IsDebit(data) {
		return data, nil
	}
	var cmd Command
	if err := Decode(data, &cmd); err != nil {
		return nil, fmt.Errorf("stamp debit: %w", err)
	}
	cmd.Debit.Leader = incarnation
	cmd.Debit.Uptime = uptime.Milliseconds()
	return cmd.Append(nil)
}

func (c *Debit) valid() bool {
	keep := MaxSlice
	if c.Counts != nil {
		if keep = MaxSpare; !countsValid(c.Counts) || len(c.Spent) > 0 || len(c.Want) > 0 || c.Need < 0 || c.Need > MaxSpare {
			return false
		}
	}
	if c.Actor != "" && (len(c.Actor) > maxActorHash || c.Counts != nil || len(c.Spent) > 0 || c.Keep > 0) ||
		slices.ContainsFunc(c.Actors, func(a ActorWant) bool { return a.Actor == "" || len(a.Actor) > maxActorHash }) {
		return false
	}
	return c.Leader != "" && c.Keep >= 0 && c.Keep <= keep && c.For >= 0 && c.For <= MaxTerm.Milliseconds() &&
		(c.Principal == "" || c.Holder != "" && c.Seq > 0)
}

// Persons lists people by a keyed 64-bit hash of their pseudonyms. Its text form is the
// base64 of the big-endian numbers.
type Persons []uint64

// MarshalText returns the text form.
func (p Persons) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, p.appendBinary(nil)), nil
}

// UnmarshalText reads what MarshalText wrote.
func (p *Persons) UnmarshalText(text []byte) error {
	raw, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil || len(raw)%8 != 0 {
		return cloakroom.ErrMalformed
	}
	*p = personsOf(raw)
	return nil
}
