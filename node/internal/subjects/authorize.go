package subjects

import (
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/access"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/securemem"
)

// authorizePerson authorizes a call that concerns a person but names no field. source is nil if the call
// names no source. It does not audit a refusal.
func (s *Service) authorizePerson(req *api.Request, call string, action policy.Action, source *api.Source) (entry gate.Entry, how store.ReadOptions, err error) {
	c := req.Caller.(*access.Caller)
	request, now := policy.Request{Action: action, NoFields: true}, s.now().Unix()
	entry = access.NewEntry(req, call)
	request.Purpose, entry.Purpose = c.Rules.Purpose(req.Purpose)
	entry.Asked = 1
	if source != nil {
		request.Issuer = source.Issuer
	}
	securemem.Do(func() { _, err = c.Authorize(&entry, &request, now) })
	if err == nil {
		err = s.access.CheckView(c.Rules, 0)
	}
	how.Level = req.Level
	if err == nil {
		how.Waits, err = s.opaque.DecryptIndex(nil, req.Index)
	}
	return entry, how, err
}
