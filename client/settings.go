package client

import (
	"context"
	"net/url"

	"cloakroom/internal/sysapi"
)

// Setting is one cluster-wide setting. It has the same name as in a node's configuration file.
type Setting = sysapi.Setting

// Settings lists the cluster-wide settings.
func (c *Client) Settings(ctx context.Context) ([]Setting, error) {
	var list struct{ Settings []Setting }
	return list.Settings, c.getJSON(ctx, "list settings", "/v1/sys/settings", &list)
}

// ChangeSetting changes one cluster-wide setting.
func (c *Client) ChangeSetting(ctx context.Context, name, value string) error {
	return c.postJSON(ctx, "change setting", "/v1/sys/settings/"+url.PathEscape(name), sysapi.ChangeSetting{Value: value}, nil)
}
