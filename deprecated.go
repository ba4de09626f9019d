package cloakroom

import "cloakroom/internal/plainhttp"

// TellTLS answers a client whose TLS handshake failed with err because it speaks plain HTTP.
//
// Deprecated: The node's servers do this themselves, and net/http does the same for other servers.
func TellTLS(err error) { plainhttp.Refuse(err) }

// Token is the former name of [RecordToken].
//
// Deprecated: Use RecordToken.
type Token = RecordToken

// Level is the former name of [Consistency].
//
// Deprecated: Use Consistency.
type Level = Consistency
