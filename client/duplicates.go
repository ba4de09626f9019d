package client

import (
	"context"
	"net/http"

	"cloakroom/internal/sysapi"
)

type (
	// DuplicateList is the result of [Client.Duplicates].
	DuplicateList = sysapi.DuplicateList
	// Duplicate names the people who share one value of a unique field.
	Duplicate = sysapi.Duplicate
)

// Duplicates lists the people who share the value of a unique field, as they may after a restore or a recovery. It
// needs the action rights, all domains and all unique fields. The node reads every value of those fields, so set
// [Config.Progress] for a large cluster.
func (c *Client) Duplicates(ctx context.Context) (list DuplicateList, err error) {
	return c.duplicates(ctx, "")
}

// CanonicalDuplicates is [Client.Duplicates] as if every unique field had compare: canonical. It needs a grant with the
// form plain.
func (c *Client) CanonicalDuplicates(ctx context.Context) (list DuplicateList, err error) {
	return c.duplicates(ctx, "compare=canonical")
}

func (c *Client) duplicates(ctx context.Context, query string) (list DuplicateList, err error) {
	request := &call{verb: "list duplicates", method: http.MethodGet, path: "/v1/duplicates", query: query, long: true}
	err = c.doInto(ctx, request, &list)
	return list, err
}
