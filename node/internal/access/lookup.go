package access

import (
	"context"

	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/gate"
)

// TokenInfo tells a caller what its own token may do.
type TokenInfo struct {
	Principal    string           `json:"principal"`
	Actions      []actions.Action `json:"actions"`
	Fields       []string         `json:"fields"`
	RequireActor bool             `json:"require_actor"`
}

// LookUpToken describes the caller's token. That needs no action, and is audited.
func (a *Control) LookUpToken(ctx context.Context, entry gate.Entry, c *Caller) (TokenInfo, error) {
	if err := a.CheckView(c.Rules, 0); err != nil {
		return TokenInfo{}, a.Refuse(entry, err)
	}
	entry.Outcome = problem.Outcome(nil)
	return c.tokenInfo(), a.gate.Log.Write(ctx, &entry.Entry) // the gate passes only calls that an action allows
}

func (c *Caller) tokenInfo() TokenInfo {
	info := TokenInfo{Principal: c.Principal, Actions: []actions.Action{}, Fields: []string{}, RequireActor: c.Grant.RequireActor}
	allowed := c.Grant.Actions | c.withheld // a restore only delays those
	if c.LacksFields {
		allowed &^= actions.NewSet(actions.Erase, actions.ScheduleErase)
	}
	for _, action := range actions.All() {
		if allowed.Has(action) {
			info.Actions = append(info.Actions, action)
		}
	}
	for _, number := range c.Rules.Live {
		if c.Grant.Fields.Has(number) {
			info.Fields = append(info.Fields, c.Rules.ByNumber[number].Name)
		}
	}
	return info
}
