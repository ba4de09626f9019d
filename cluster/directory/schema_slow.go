package directory

import (
	"fmt"

	"cloakroom/internal/fieldtype"
	"cloakroom/internal/kdf"
)

// Protection says how a node encrypts the values of a field. The empty one is the ordinary encryption.
type Protection string

// Slow gives each value a key of its own, from a memory-hard derivation.
const Slow Protection = "slow"

// maxSlowBytes bounds max_bytes of a slow field, so that a value and its second encryption fit one record.
const maxSlowBytes = 32 << 10

const reasonProtection = "changes its protection, and stored values have the old one: " +
	"declare a new field, move the values there, then retire this one"

// fillProtection completes the protection of f from old, its previous definition, or from the defaults.
func (f *Field) fillProtection(old *Field) {
	if old != nil && f.Retired && f.Protection == "" {
		f.Protection = old.Protection
	}
	if f.Protection != Slow {
		return
	}
	if old != nil && f.KDF == (kdf.Cost{}) {
		f.KDF = old.KDF
	}
	f.KDF = f.KDF.WithDefaults()
}

// protectionFault returns what is wrong with the protection of f, or "".
func (f *Field) protectionFault() string {
	switch {
	case f.Protection == "" && f.KDF != kdf.Cost{}:
		return "can have kdf only with protection: slow"
	case f.Protection == "":
		return ""
	case f.Protection != Slow:
		return "protection must be slow, or left out"
	case f.Type == fieldtype.Sealed:
		return "cannot be slow with the type sealed, which no node can read anyway"
	case f.Search != "":
		return "cannot be slow and have search or unique, because an index would give its values away without the derivation"
	case f.MaxBytes > maxSlowBytes:
		return fmt.Sprintf("max_bytes of a slow field must be at most %d", maxSlowBytes)
	}
	return f.KDF.Fault()
}
