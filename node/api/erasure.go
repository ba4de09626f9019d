package api

import (
	"context"

	"cloakroom"
)

// The calls under /v1/subjects/{id}/erasure.
var (
	erasureResource = resource{
		get:  &call{name: "erasure-status", people: neither, serve: handleErasure(Rights.ErasureStatus)},
		post: &call{name: "schedule-erase", people: writes, serve: handleErasure(Rights.ScheduleErasure), write: true},
	}
	cancelErasureResource = resource{post: &call{name: "cancel-erase", people: writes, serve: handleCancelErasure, write: true}}
)

func handleErasure(method func(Rights, context.Context, *Request, cloakroom.Pseudonym) ([]byte, error)) func(*exchange) error {
	return func(x *exchange) error {
		return x.sendAbout(func(id cloakroom.Pseudonym) ([]byte, error) { return method(x.server.service, x.ctx, &x.req, id) })
	}
}

func handleCancelErasure(x *exchange) error {
	if x.req.HasIfMatch {
		return errFlagVersion
	}
	return handleErasure(Rights.CancelErasure)(x)
}
