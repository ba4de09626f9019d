package api

import (
	"cloakroom"
	"cloakroom/internal/problem"
)

// Because returns err with a detail for the caller.
//
// Deprecated: Use [cloakroom.Because].
func Because(err error, detail string) error { return cloakroom.Because(err, detail) }

// Malformed returns [cloakroom.ErrMalformed] with a detail for the caller.
//
// Deprecated: Use [cloakroom.Because].
func Malformed(detail string) error { return problem.Malformed(detail) }

// Farewell is the former name of DisableKeepAlives.
//
// Deprecated: Use DisableKeepAlives.
func (s *Server) Farewell() { s.DisableKeepAlives() }

// Cut is the former name of Abort.
//
// Deprecated: Use Abort.
func (s *Server) Cut() { s.Abort() }
