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

// ErasureScheduler erases people after a delay. Documents are JSON.
type ErasureScheduler interface {
	// ScheduleErasure hides a person, and has them erased later. With blockSources, it also blocks their sources.
	// It returns what ErasureStatus would.
	ScheduleErasure(ctx context.Context, req *WriteRequest, id cloakroom.Pseudonym, blockSources bool) ([]byte, error)
	// ErasureStatus returns the date of a scheduled erasure, or the receipt once the person is erased.
	ErasureStatus(ctx context.Context, req *Request, id cloakroom.Pseudonym) ([]byte, error)
	// CancelErasure cancels a scheduled erasure.
	CancelErasure(ctx context.Context, req *Request, id cloakroom.Pseudonym) ([]byte, error)
	// PendingErasures returns the page of the scheduled erasures that begins at a cursor below twice [cloakroom.Slots].
	PendingErasures(ctx context.Context, req *Request, from int) ([]byte, error)
}

// The calls under /v1/subjects/{id}/erasure, and /v1/erasures.
var (
	erasureResource = resource{
		get:  &call{name: "erasure-status", people: neither, serve: handleErasureStatus},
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

func handleErasureStatus(x *exchange) error {
	return x.sendAbout(func(id cloakroom.Pseudonym) ([]byte, error) {
		return x.server.routes.Scheduler.ErasureStatus(x.ctx, &x.req, id)
	})
}

func handleScheduleErasure(x *exchange) error {
	blockSources, err := x.boolOfQuery("block_source")
	if err != nil {
		return err
	}
	return x.sendAbout(func(id cloakroom.Pseudonym) ([]byte, error) {
		return x.server.routes.Scheduler.ScheduleErasure(x.ctx, &x.write, id, blockSources)
	})
}

func handleCancelErasure(x *exchange) error {
	if x.write.HasIfMatch {
		return errFlagVersion
	}
	return x.sendAbout(func(id cloakroom.Pseudonym) ([]byte, error) {
		return x.server.routes.Scheduler.CancelErasure(x.ctx, &x.req, id)
	})
}

func handlePendingErasures(x *exchange) error {
	text, named := strings.CutPrefix(cmp.Or(x.r.URL.RawQuery, "from=0"), "from=")
	from, err := strconv.ParseUint(text, 10, 16)
	if !named || err != nil || from == cloakroom.Slots || from >= 2*cloakroom.Slots {
		return problem.Malformed("the only parameter is from, with the member next of the previous page")
	}
	document, err := x.server.routes.Scheduler.PendingErasures(x.ctx, &x.req, int(from))
	if err != nil {
		return err
	}
	return x.sendJSON(document)
}
