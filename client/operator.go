package client

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"cloakroom/internal/feature"
	"cloakroom/internal/sysapi"
)

// none is the type of an absent request or response body.
var none sysapi.None

// invoke makes a call of the operator port.
func invoke[Req, Resp any](ctx context.Context, c *Client, endpoint sysapi.Endpoint[Req, Resp], req Req) (resp Resp, err error) {
	call, err := operatorCall(endpoint, req)
	if err != nil {
		return resp, err
	}
	if _, secret := any(req).(sysapi.Share); secret {
		defer clear(call.body)
	}
	answer, err := c.do(ctx, call)
	if _, empty := any(resp).(sysapi.None); err == nil && !empty {
		err = decode(call.verb, answer.body, &resp)
	}
	return resp, err
}

// invokeOnly is invoke for a call whose answer the caller does not need.
func invokeOnly[Req, Resp any](ctx context.Context, c *Client, endpoint sysapi.Endpoint[Req, Resp], req Req) error {
	_, err := invoke(ctx, c, sysapi.Endpoint[Req, sysapi.None](endpoint), req)
	return err
}

func operatorCall[Req, Resp any](endpoint sysapi.Endpoint[Req, Resp], req Req) (c *call, err error) {
	c = &call{
		verb:   cmp.Or(endpoint.Verb, strings.ReplaceAll(endpoint.Name, "-", " ")),
		method: endpoint.Method,
		repeat: endpoint.Repeat || endpoint.Method == http.MethodGet,
	}
	c.path, c.query, _ = strings.Cut(endpoint.Path, "?")
	switch req := any(req).(type) {
	case sysapi.None:
	case sysapi.Upload: // read in full, so that another node can be tried
		c.header = [][2]string{{"Content-Type", "application/octet-stream"}}
		c.body, err = io.ReadAll(req)
	case sysapi.Share:
		c.body = slices.Concat([]byte(`{"share":"`), req, []byte(`"}`)) // encoding/json would keep a copy
	case sysapi.SavedBackup: // a cluster does not rise to a level whose backups this program cannot read
		c.header = [][2]string{{sysapi.LevelHeader, strconv.Itoa(feature.Newest)}}
		c.body, err = json.Marshal(req)
	default:
		c.body, err = json.Marshal(req)
	}
	return c, err
}
