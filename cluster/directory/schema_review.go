package directory

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// KindSchema is the kind of the approval of a schema change.
const KindSchema = "schema"

// Review returns one line for each part of a change that needs a second person's approval, and the hash
// of the whole change for that approval. It returns no lines for a change with faults.
func (v *View) Review(change *SetSchema) (lines []string, content Digest) {
	after, faults := v.Schema.evolve(change.Fields)
	if len(faults) > 0 || change.ExpectedEpoch != v.Schema.Epoch || !v.Settings.Strict || v.Settings.SinglePerson {
		return nil, content
	}
	for i := range v.Schema.Fields { // a new field has no values yet
		old := &v.Schema.Fields[i]
		for _, what := range old.risks(after.Number(old.Number)) {
			lines = append(lines, "The field "+old.Name+" "+what+".")
		}
	}
	text, err := json.Marshal(after)
	if err != nil {
		panic("directory: a schema that can't be written: " + err.Error())
	}
	return lines, sha256.Sum256(text)
}

// risks lists the ways in which f shows more than old, keeps values longer, or loses them.
func (old *Field) risks(f *Field) (list []string) {
	if f.Retired && !old.Retired {
		list = append(list, "is retired: only a person's report will show its values, until they expire or are erased")
	}
	switch {
	case f.MaxRetention == old.MaxRetention:
	case f.Retired && f.MaxRetention == 0:
		list = append(list, "is listed without max_retention, so its values keep their expiry")
	default:
		list = append(list, fmt.Sprintf("is kept %s instead of %s", keptFor(f.MaxRetention), keptFor(old.MaxRetention)))
	}
	if f.Retired {
		return list
	}
	if old.Retired { // its rules may have changed without review while it was retired
		line := "is restored with its stored values, which can be read for: " + strings.Join(f.Purposes, ", ")
		if f.Search != "" {
			line += "; people can be found by it"
		}
		list = append(list, line)
	}
	if f.RetentionFrom != "" && f.rule().Collection != old.rule().Collection {
		list = append(list, "now counts its retention from "+string(f.RetentionFrom))
	}
	if f.KDF != old.KDF {
		list = append(list, fmt.Sprintf("protects its next values by %s instead of %s", f.KDF, old.KDF))
	}
	if f.Name != old.Name { // a field with looser rules could take the name, and get its next values
		list = append(list, "is renamed to "+f.Name+", so another field can take its name")
	}
	if f.Search != old.Search && f.Search != "" && old.Search != Partial {
		list = append(list, "gets search: "+string(f.Search)+", so people can be found by it")
	}
	switch {
	case f.Unique && !old.Unique:
		list = append(list, "becomes unique, so a writer can learn whether somebody has a value")
	case old.Unique && !old.Unchecked && !f.Unique:
		list = append(list, "is no longer unique")
	}
	added := slices.DeleteFunc(slices.Clone(f.Purposes), func(p string) bool { return slices.Contains(old.Purposes, p) })
	if len(added) > 0 {
		list = append(list, "can also be read for: "+strings.Join(added, ", "))
	}
	return list
}

func keptFor(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d == 0:
		return "without a limit"
	case d > day && d%day == 0:
		return fmt.Sprintf("for %d days", d/day)
	}
	return "for " + d.String()
}
