package api

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"cloakroom"
	"cloakroom/internal/problem"
)

// Eraser erases people at once. Its receipts are JSON.
type Eraser interface {
	// Erase removes the subject permanently. With blockSources, it also blocks the subject's sources.
	Erase(ctx context.Context, req *WriteRequest, id cloakroom.Pseudonym, blockSources bool) (receipt []byte, err error)
	// FilesReceipt returns the statement that no file holds an erased subject any more, or else
	// how many nodes have yet to report that.
	FilesReceipt(ctx context.Context, req *Request, id cloakroom.Pseudonym) (receipt []byte, missing int, err error)
}

// handleErase serves DELETE /v1/subjects/{id}.
func handleErase(x *exchange) error {
	blockSources, err := x.boolOfQuery("block_source")
	if err != nil {
		return err
	}
	return x.sendAbout(func(id cloakroom.Pseudonym) ([]byte, error) {
		return x.server.routes.Eraser.Erase(x.ctx, &x.write, id, blockSources)
	})
}

// handleReceipt serves GET /v1/subjects/{id}/receipt.
func handleReceipt(x *exchange) error {
	id, err := cloakroom.ParsePseudonym(bytesOf(x.id))
	if err != nil {
		return err
	}
	receipt, missing, err := x.server.routes.Eraser.FilesReceipt(x.ctx, &x.req, id)
	if err != nil {
		return err
	}
	if missing > 0 {
		body := append(x.begin(), `{"nodes_missing":`+strconv.Itoa(missing)+`}`...)
		return x.sendPlain(http.StatusAccepted, typeJSON, body)
	}
	return x.sendJSON(receipt)
}

// boolOfQuery parses a query that may have one boolean. It ignores case, because Python writes True and False.
func (x *exchange) boolOfQuery(name string) (bool, error) {
	switch strings.ToLower(x.r.URL.RawQuery) {
	case "", name + "=false":
		return false, nil
	case name + "=true":
		return true, nil
	}
	return false, problem.Malformed("the query string must be " + name + "=true or " + name + "=false")
}
