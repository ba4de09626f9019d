package api

import (
	"errors"

	"cloakroom"
	"cloakroom/internal/httpspec"
)

// monitorSlots is how many requests for /readyz and /metrics are served over the limit.
const monitorSlots = 16

// overLimit answers a request that exceeds Limits.Requests. It sheds all but health checks
// and scrapes, which take no guarded memory. Otherwise a supervisor would kill a node for
// being busy, and no metric would show why.
func (x *exchange) overLimit() {
	s := x.server
	if res := x.findResource(httpspec.Path(x.r)); res != nil {
		x.call = res.method(x.r.Method)
	}
	if x.call != nil && x.call.monitors && x.r.ContentLength == 0 {
		defer s.monitoring.Add(-1)
		if s.monitoring.Add(1) <= monitorSlots || x.call == livezResource.get {
			x.respond()
			return
		}
	}
	s.shed.Add(1)
	x.shed = true
	x.fail(cloakroom.ErrOverloaded)
}

// congested reports whether a request within the limit failed because guarded memory or a
// queue of writes was full. Streams have their own counters.
func congested(err error) bool {
	return errors.Is(err, cloakroom.ErrOverloaded) && !errors.Is(err, errNoStream)
}
