package client

import (
	"context"
	"net/url"

	"cloakroom/internal/sysapi"
)

// Setting is one setting of the whole cluster, by its name in a node's file.
type Setting = sysapi.Setting

// Settings lists what all nodes of the cluster have in common.
func (c *Client) Settings(ctx context.Context) ([]Setting, error) {
	var list struct{ Settings []Setting }
	return list.Settings, c.ask(ctx, "list settings", "/v1/sys/settings", &list)
}

// ChangeSetting changes one of them.
func (c *Client) ChangeSetting(ctx context.Context, name, value string) error {
	return c.change(ctx, "change setting", "/v1/sys/settings/"+url.PathEscape(name), sysapi.ChangeSetting{Value: value}, nil)
}
