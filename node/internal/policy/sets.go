package policy

import (
	"crypto/sha256"
	"fmt"
	"math/bits"
	"slices"

	"cloakroom"
)

// MaxField is the highest field number a [Fields] can hold. A schema has at
// most [cloakroom.MaxFields] fields, retired ones included, numbered from
// [cloakroom.FirstField] on without gaps.
const MaxField = fieldWords*64 - 1

const fieldWords = 2

// This fails to compile if a Fields cannot hold the largest schema.
var _ [MaxField - (uint(cloakroom.FirstField) + cloakroom.MaxFields - 1)]struct{}

// Fields is a set of field numbers from 0 to [MaxField].
type Fields [fieldWords]uint64

// NewFields returns the set of the given fields. It ignores numbers over [MaxField], which no schema has.
func NewFields(list ...cloakroom.FieldNumber) Fields {
	var s Fields
	for _, f := range list {
		s.Add(f)
	}
	return s
}

// AllFields returns the set of every number that a schema can declare, so
// that a grant made of it covers fields declared later.
func AllFields() Fields {
	s := Fields{^uint64(0), ^uint64(0)}
	s[0] &^= 1<<cloakroom.FirstField - 1
	return s
}

// Add puts f into the set. It returns false if the set cannot hold f.
func (s *Fields) Add(f cloakroom.FieldNumber) bool {
	if f > MaxField {
		return false
	}
	s[f/64] |= 1 << (f % 64)
	return true
}

// Has reports whether f is in the set.
func (s Fields) Has(f cloakroom.FieldNumber) bool {
	return f <= MaxField && s[f/64]&(1<<(f%64)) != 0
}

// And returns the intersection of s and t.
func (s Fields) And(t Fields) Fields { return Fields{s[0] & t[0], s[1] & t[1]} }

// Or returns the fields that are in s or in t.
func (s Fields) Or(t Fields) Fields { return Fields{s[0] | t[0], s[1] | t[1]} }

// Without returns the fields of s that are not in t.
func (s Fields) Without(t Fields) Fields { return Fields{s[0] &^ t[0], s[1] &^ t[1]} }

// Empty reports whether the set is empty.
func (s Fields) Empty() bool { return s == Fields{} }

// Len returns the number of fields in the set.
func (s Fields) Len() int { return bits.OnesCount64(s[0]) + bits.OnesCount64(s[1]) }

// Domains is a set of pseudonymisation domains. The zero set is empty.
type Domains struct {
	all  bool
	list []cloakroom.Domain // sorted, no duplicates, never changed
}

// NewDomains returns the set of the given domains.
func NewDomains(list ...cloakroom.Domain) Domains {
	list = slices.Clone(list)
	slices.Sort(list)
	return Domains{list: slices.Compact(list)}
}

// AllDomains returns the set of every domain, those made later included.
func AllDomains() Domains { return Domains{all: true} }

// First returns the lowest domain of the set, false if it is empty.
func (s Domains) First() (cloakroom.Domain, bool) {
	if len(s.list) == 0 {
		return 0, s.all
	}
	return s.list[0], true
}

// Has reports whether d is in the set.
func (s Domains) Has(d cloakroom.Domain) bool {
	if s.all {
		return true
	}
	_, found := slices.BinarySearch(s.list, d)
	return found
}

// Hash identifies the set, equally on all nodes.
func (s Domains) Hash() [sha256.Size]byte {
	return sha256.Sum256(fmt.Appendf(nil, "%t %d", s.all, s.list)) // not secret: the numbers of domains
}

// MaxPurpose is the highest purpose number; they count from 1.
const MaxPurpose = 63

const unknownPurpose = 0xff

// Purpose is the reason that a caller gives for a call, one of the names in the schema. The zero Purpose means
// that the caller named none.
type Purpose struct {
	number uint8
	fields Fields
}

// NewPurpose returns the purpose with that number, from 1 to [MaxPurpose],
// and the fields that the schema declares for it. Any other number gives the
// purpose that no grant covers.
func NewPurpose(number int, fields Fields) Purpose {
	if number < 1 || number > MaxPurpose {
		return UnknownPurpose()
	}
	return Purpose{number: uint8(number), fields: fields}
}

// UnknownPurpose stands for a name that is not in the schema. No grant
// covers it.
func UnknownPurpose() Purpose { return Purpose{number: unknownPurpose} }

// Named reports whether the caller named a purpose, known or not.
func (p Purpose) Named() bool { return p.number != 0 }

// Covered returns those of the fields that the schema declares for p. A call without a purpose covers them all.
func (p Purpose) Covered(fields Fields) Fields {
	if !p.Named() {
		return fields
	}
	return fields.And(p.fields)
}

// Purposes is a set of purposes by number.
type Purposes uint64

// NewPurposes returns the set of the given numbers, from 1 to [MaxPurpose]. It returns false for any other number
// instead of dropping it, because that could leave an empty set, which restricts nothing.
func NewPurposes(list ...int) (Purposes, bool) {
	var s Purposes
	for _, n := range list {
		if n < 1 || n > MaxPurpose {
			return 0, false
		}
		s |= 1 << n
	}
	return s, true
}

// Has reports whether the purpose with that number is in the set.
func (s Purposes) Has(number uint8) bool {
	return number >= 1 && number <= MaxPurpose && s&(1<<number) != 0
}

// Empty reports whether the set names no purpose.
func (s Purposes) Empty() bool { return s == 0 }

// Issuers is a set of issuers by name. The zero set is empty.
type Issuers struct {
	all   bool
	names map[string]struct{}
}

// NewIssuers returns the set of the given issuers.
func NewIssuers(list ...string) Issuers {
	s := Issuers{names: make(map[string]struct{}, len(list))}
	for _, name := range list {
		s.names[name] = struct{}{}
	}
	return s
}

// AllIssuers returns the set of all issuers.
func AllIssuers() Issuers { return Issuers{all: true} }

// Has reports whether the set has exactly that name. The name may be in guarded memory: it is neither kept nor
// copied.
func (s Issuers) Has(name []byte) bool {
	if s.all {
		return true
	}
	_, there := s.names[string(name)]
	return there
}
