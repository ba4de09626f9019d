package api

import (
	"context"

	"cloakroom/internal/problem"
)

// Schemas reads and replaces the schema. Documents are JSON, and the syntax of body has been checked (strict, no
// duplicates).
type Schemas interface {
	// Schema returns the schema.
	Schema(ctx context.Context, req *Request) ([]byte, error)
	// SetSchema replaces it with body, and returns it as it is afterwards.
	SetSchema(ctx context.Context, req *Request, body []byte) ([]byte, error)
	// PreviewSchema returns how many stored values the schema in body would expire early.
	PreviewSchema(ctx context.Context, req *Request, body []byte) ([]byte, error)
}

// handleSchema serves GET /v1/schema.
func handleSchema(x *exchange) error {
	content, err := x.server.routes.Schemas.Schema(x.ctx, &x.req)
	if err != nil {
		return err
	}
	return x.sendJSON(content)
}

// handleSetSchema serves PUT /v1/schema.
func handleSetSchema(x *exchange) error {
	if x.write.HasIfMatch {
		return problem.Malformed("header If-Match is not allowed for the schema, whose epoch is in the body")
	}
	if err := x.decoder.checkObject(x.req.Body); err != nil {
		return err
	}
	content, err := x.server.routes.Schemas.SetSchema(x.ctx, &x.req, x.req.Body)
	if err != nil {
		return err
	}
	return x.sendJSON(content)
}

// handlePreviewSchema serves POST /v1/schema/preview.
func handlePreviewSchema(x *exchange) error {
	if err := x.decoder.checkObject(x.req.Body); err != nil {
		return err
	}
	content, err := x.server.routes.Schemas.PreviewSchema(x.ctx, &x.req, x.req.Body)
	if err != nil {
		return err
	}
	return x.sendJSON(content)
}
