package policy

// Form is how much of a value a reader is shown. A grant for one form covers
// the lesser ones: plain > masked > present.
type Form uint8

const (
	Unnamed Form = iota // in a request: the fullest granted; in a grant: none
	Present             // only whether there is a value
	Masked              // the value with most of it hidden, by type of field
	Plain               // the value
)

var formNames = [...]string{Unnamed: "", Present: "present", Masked: "masked", Plain: "plain"}

// String returns the name of the form, or "" for [Unnamed] and invalid forms.
func (f Form) String() string {
	if f > Plain {
		return ""
	}
	return formNames[f]
}

// ParseForm returns the form of that name; the empty name is [Unnamed]. The
// name may live in guarded memory: it is compared in place and not kept.
func ParseForm(name []byte) (Form, bool) {
	for f, known := range formNames {
		if string(name) == known {
			return Form(f), true
		}
	}
	return Unnamed, false
}
