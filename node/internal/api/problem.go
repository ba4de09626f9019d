package api

import (
	"errors"

	"cloakroom"
	"cloakroom/internal/problem"
)

// appendProblem appends p as JSON, with the detail and the faults that err
// carries. Details and reasons are constant texts; they are quoted anyway.
func appendProblem(dst []byte, p problem.Kind, err error, id RequestID) []byte {
	dst = appendProblemHead(dst, p)
	if detail := p.Detail(err); detail != "" {
		dst = append(dst, `,"detail":`...)
		dst = appendQuoted(dst, []byte(detail))
	}
	dst = append(dst, `,"instance":"`+problem.InstancePrefix...)
	dst = append(id.AppendText(dst), `","request":"`...)
	dst = id.AppendText(dst)
	dst = append(dst, '"')
	if login, refused := errors.AsType[*AwaitsErasure](err); refused {
		dst = login.appendMembers(dst)
	}
	var faults cloakroom.Faults
	var about interface{ Faults() cloakroom.Faults } // an error of another kind that names fields
	if errors.As(err, &faults) {
		dst = appendFaults(dst, faults)
	} else if errors.As(err, &about) {
		dst = appendFaults(dst, about.Faults())
	}
	return append(dst, '}')
}

func appendProblemHead(dst []byte, p problem.Kind) []byte {
	dst = append(dst, `{"type":"`+problem.TypePrefix...)
	dst = append(dst, p.Name...)
	dst = append(dst, `","title":`...)
	dst = appendQuoted(dst, []byte(p.Err.Error()))
	dst = append(dst, `,"status":`...)
	return appendInt(dst, p.Status)
}

func appendFaults(dst []byte, faults cloakroom.Faults) []byte {
	dst = append(dst, `,"faults":[`...)
	for i, f := range faults {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, '{')
		if f.Item >= 0 {
			dst = append(dst, `"item":`...)
			dst = append(appendInt(dst, f.Item), ',')
		}
		if f.Field != "" {
			dst = append(dst, `"field":`...)
			dst = append(appendQuoted(dst, []byte(f.Field)), ',')
		}
		dst = append(dst, `"reason":`...)
		dst = append(appendQuoted(dst, []byte(f.Reason)), '}')
	}
	return append(dst, ']')
}

// AppendText appends 32 hex digits.
func (id RequestID) AppendText(dst []byte) []byte {
	const digits = "0123456789abcdef"
	for _, c := range id {
		dst = append(dst, digits[c>>4], digits[c&0xf])
	}
	return dst
}

// String returns 32 hex digits.
func (id RequestID) String() string { return string(id.AppendText(nil)) }
