package cloakroom

import "database/sql/driver"

// Value implements [driver.Valuer], for a column of type uuid or text. The zero Pseudonym is NULL.
func (p Pseudonym) Value() (driver.Value, error) {
	if p == (Pseudonym{}) {
		return nil, nil
	}
	return p.String(), nil
}

// Scan implements the Scanner of database/sql. It reads the text form or 16 bytes, and refuses what [ParsePseudonym] refuses.
// NULL gives the zero Pseudonym, which stands for nobody.
func (p *Pseudonym) Scan(src any) error {
	switch src := src.(type) {
	case nil:
		*p = Pseudonym{}
		return nil
	case string:
		return p.UnmarshalText([]byte(src))
	case [16]byte:
		return p.UnmarshalText(Pseudonym(src).AppendText(nil))
	case []byte:
		if len(src) == len(p) {
			return p.Scan([16]byte(src))
		}
		return p.UnmarshalText(src)
	}
	return ErrMalformedID
}
