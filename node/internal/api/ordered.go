package api

import (
	"net/http"
	"slices"
	"strings"

	"cloakroom"
)

// prefersOrder reports whether the header Prefer (RFC 7240) asks for the values in the order of the ids.
func prefersOrder(h http.Header) bool {
	for _, list := range h["Prefer"] {
		for preference := range strings.SplitSeq(list, ",") {
			if strings.EqualFold(strings.TrimSpace(preference), "ordered") {
				return true
			}
		}
	}
	return false
}

// order decides whether a [ResolveReply] lists "values" by position, in place of "subjects" by id.
type order struct {
	asked   []cloakroom.Pseudonym // a copy of the ids; empty once the reply has decided
	current []cloakroom.Pseudonym // the query's own ids, which a budget may reorder
	used    bool
}

// remember notes the order of the ids, unless the request had duplicate or invalid ids, which would shift the positions.
func (o *order) remember(q *Query) {
	if q.Asked == len(q.IDs) {
		o.asked, o.current = append(o.asked, q.IDs...), q.IDs
	}
}

func (o *order) reset() {
	clear(o.asked)
	*o = order{asked: o.asked[:0]}
}

// nextInOrder begins the next element of "values" with text. It returns false if the reply has "subjects" instead.
func (r *ResolveReply) nextInOrder(text string) bool {
	separator := `,`
	if o := &r.order; len(o.asked) > 0 {
		used := len(r.overBudget) == 0 && slices.Equal(o.asked, o.current)
		o.reset()
		o.used, separator = used, `},"values":[`
	}
	if r.order.used && r.reserve(len(separator)+len(text)) {
		r.buf = append(append(r.buf, separator...), text...)
	}
	return r.order.used
}
