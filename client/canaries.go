package client

import (
	"context"
	"net/http"
	"net/url"

	"cloakroom/internal/sysapi"
)

// Canary is an invented person whose readers are reported or suspended.
type Canary = sysapi.Canary

// Canaries lists the canaries, without their pseudonyms.
func (c *Client) Canaries(ctx context.Context) ([]Canary, error) {
	var list struct{ Canaries []Canary }
	err := c.getJSON(ctx, "list canaries", "/v1/sys/canaries", &list)
	return list.Canaries, err
}

// AddCanary marks a stored person as a canary, or changes what that canary does.
func (c *Client) AddCanary(ctx context.Context, id string, canary Canary) error {
	return c.postJSON(ctx, "add canary", "/v1/sys/canaries", sysapi.AddCanary{Subject: id, Canary: canary}, nil)
}

// RemoveCanary removes the mark. The person stays stored.
func (c *Client) RemoveCanary(ctx context.Context, name string) error {
	_, err := c.do(ctx, &call{verb: "remove canary", method: http.MethodDelete, path: "/v1/sys/canaries/" + url.PathEscape(name)})
	return err
}
