package sysapi

import "cloakroom/internal/actions"

// The calls about cluster-wide settings.
var (
	SettingsList = Endpoint[None, SettingList]{Method: "GET", Path: "/v1/sys/settings", Name: "list-settings",
		Needs: needs(actions.Status, actions.Operate), Doc: "lists the settings"}
	SettingsChange = Endpoint[ChangeSetting, Setting]{Method: "POST", Path: "/v1/sys/settings/{name}", Name: "change-setting",
		Needs: needs(actions.Operate), Audited: true, Doc: "changes a setting"}
)

// Setting is one cluster-wide setting. It has the same name as in a node's configuration file.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	// Fixed says why the setting cannot be changed. It is "" if it can.
	Fixed string `json:"fixed,omitempty"`
}

// ChangeSetting is the body of [SettingsChange].
type ChangeSetting struct {
	Value string `json:"value"`
}

// SettingList is the answer to [SettingsList].
type SettingList struct {
	Settings []Setting `json:"settings"`
}
