package api

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"cloakroom"
	"cloakroom/internal/problem"
)

// The calls under /v1/subjects/{id}/erasure, and /v1/erasures.
var (
	erasureResource = resource{
		get:  &call{name: "erasure-status", people: neither, serve: handleErasure(Rights.ErasureStatus)},
		post: &call{name: "schedule-erase", people: writes, serve: handleScheduleErasure, write: true, query: true},
	}
	cancelErasureResource   = resource{post: &call{name: "cancel-erase", people: writes, serve: handleCancelErasure, write: true, query: true}}
	pendingErasuresResource = reader(&call{name: "pending-erasures", people: neither, serve: handlePendingErasures, query: true})
)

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
	if err := x.boolOfQuery("take_back", &x.req.TakeBack); err != nil {
		return err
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
