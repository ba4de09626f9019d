package subjects

import (
	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/record"
)

// dropRestricted drops all fetched records of the people who must not be served for a purpose.
// From here on they are treated like people who do not exist. It computes a token only for an id
// whose slot has flags.
func (r *read) dropRestricted(flags *directory.Flags, records *record.Room, purpose []byte) error {
	if flags.Count(directory.Restriction)+flags.Count(directory.Objection) == 0 {
		return nil
	}
	for i, slot := range r.slots {
		if len(flags.In(slot)) == 0 {
			continue
		}
		if err := records.Tokens(cloakroom.SubjectField, r.ids[i:i+1], r.column); err != nil {
			return err
		}
		if restricts(flags.Of(slot, r.column[0]), purpose) {
			clear(r.records.Spans[int(r.at[i])*r.columns:][:r.columns])
		}
	}
	return nil
}

// restricts reports whether one of a person's flags forbids a purpose. A read that names no
// purpose could be for any.
func restricts(flags []directory.Flag, purpose []byte) bool {
	for i := range flags {
		if p := flags[i].Purpose; p != "" && (len(purpose) == 0 || p == directory.AnyPurpose || p == string(purpose)) {
			return true
		}
	}
	return false
}
