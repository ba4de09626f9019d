package client

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Setting is one cluster-wide setting. It has the same name as in a node's configuration file.
type Setting = sysapi.Setting

// Settings lists the cluster-wide settings.
func (c *Client) Settings(ctx context.Context) ([]Setting, error) {
	list, err := invoke(ctx, c, sysapi.SettingsList, none)
	return list.Settings, err
}

// ChangeSetting changes one cluster-wide setting. Setting "level" below the level at which the cluster was founded
// succeeds, and changes nothing.
func (c *Client) ChangeSetting(ctx context.Context, name, value string) error {
	return invokeOnly(ctx, c, sysapi.SettingsChange.For(name), sysapi.ChangeSetting{Value: value})
}
