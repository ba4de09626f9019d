package operator

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
)

// Settings lists and changes the cluster-wide settings. caller is the name of a principal.
type Settings interface {
	Settings(ctx context.Context) ([]Setting, error)
	ChangeSetting(ctx context.Context, caller, name, value string) error
}

var settingRoutes = [...]route{
	{method: "GET", path: "/v1/sys/settings", name: "list-settings", any: []Action{Status, Operate}, serve: (*exchange).settings},
	{
		method: "POST",
		path:   "/v1/sys/settings/{name}",
		name:   "change-setting",
		any:    []Action{Operate},
		change: true,
		body:   true,
		serve:  (*exchange).changeSetting,
	},
}

func (x *exchange) settings() (any, error) {
	list, err := x.server.cfg.Settings.Settings(x.ctx)
	return answerOf(map[string][]Setting{"settings": list}, err)
}

func (x *exchange) changeSetting() (any, error) {
	var body sysapi.ChangeSetting
	if err := x.decode(&body); err != nil {
		return nil, err
	}
	if body.Value == "" || len(body.Value) > cloakroom.MaxNameBytes {
		return nil, problem.Malformed("value is missing, or too long")
	}
	err := x.server.cfg.Settings.ChangeSetting(x.ctx, x.call.Caller, x.name, body.Value)
	x.noteValue(body.Value, err)
	return answerOf(Setting{Name: x.name, Value: body.Value}, err)
}

// noteValue puts a new value into the audit entry, unless the change was refused: an invalid value might be
// personal data.
func (x *exchange) noteValue(value string, err error) {
	if err == nil || errors.Is(err, cloakroom.ErrApproval) || errors.Is(err, cloakroom.ErrOutcomeUnknown) {
		x.call.Value = value
	}
}
