package api

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/internal/problem"
)

// The calls under /v1/subjects/{id}/erasure, and /v1/erasures.
var (
	erasureResource = resource{
		get:  &call{name: "erasure-status", people: neither, serve: handleErasure(Rights.ErasureStatus)},
		post: &call{name: "schedule-erase", people: writes, serve: handleScheduleErasure, write: true, query: true},
	}
	cancelErasureResource   = resource{post: &call{name: "cancel-erase", people: writes, serve: handleCancelErasure, write: true}}
	pendingErasuresResource = reader(&call{name: "pending-erasures", people: neither, serve: handlePendingErasures, query: true})
)

// AwaitsErasure refuses a login whose person awaits erasure. It is a [cloakroom.ErrErased].
type AwaitsErasure struct {
	EraseAt time.Time
	ID      cloakroom.Pseudonym // in the login's domain; zero if the person has none there
}

func (e *AwaitsErasure) Error() string { return e.Unwrap().Error() }

func (e *AwaitsErasure) Unwrap() error {
	return cloakroom.Because(cloakroom.ErrErased,
		"the person awaits erasure, and keeps the login until then: cancel the erasure if they want to stay")
}

// appendMembers appends the members that the refusal adds to its problem.
func (e *AwaitsErasure) appendMembers(dst []byte) []byte {
	dst = append(dst, `,"erase_at":"`...)
	dst = e.EraseAt.UTC().AppendFormat(dst, time.RFC3339)
	if e.ID != (cloakroom.Pseudonym{}) {
		dst = append(dst, `","id":"`...)
		dst = e.ID.AppendText(dst)
	}
	return append(dst, '"')
}

func handleErasure(method func(Rights, context.Context, *Request, cloakroom.Pseudonym) ([]byte, error)) func(*exchange) error {
	return func(x *exchange) error {
		return x.sendAbout(func(id cloakroom.Pseudonym) ([]byte, error) { return method(x.server.service, x.ctx, &x.req, id) })
	}
}

func handleScheduleErasure(x *exchange) error {
	if err := x.boolOfQuery("block_source", &x.req.BlockSource); err != nil {
		return err
	}
	return handleErasure(Rights.ScheduleErasure)(x)
}

func handleCancelErasure(x *exchange) error {
	if x.req.HasIfMatch {
		return errFlagVersion
	}
	return handleErasure(Rights.CancelErasure)(x)
}

func handlePendingErasures(x *exchange) error {
	text, named := strings.CutPrefix(cmp.Or(x.r.URL.RawQuery, "from=0"), "from=")
	from, err := strconv.ParseUint(text, 10, 16)
	if !named || err != nil || from == cloakroom.Slots || from >= 2*cloakroom.Slots {
		return problem.Malformed("the only parameter is from, with the member next of the previous page")
	}
	document, err := x.server.service.PendingErasures(x.ctx, &x.req, int(from))
	if err != nil {
		return err
	}
	return x.sendJSON(document)
}
