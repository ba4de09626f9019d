package operator

// Callers tells a principal what it may do.
type Callers interface {
	// GrantOf returns the grant of an authenticated caller. It needs no majority.
	GrantOf(caller string) (Grant, error)
}

var callerRoutes = [...]route{
	{method: "GET", path: "/v1/sys/caller", name: "show-caller", anyToken: true, serve: (*exchange).caller},
}

func (x *exchange) caller() (any, error) {
	return answerOf(x.server.cfg.Callers.GrantOf(x.call.Caller))
}
