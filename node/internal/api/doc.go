// Package api is a node's HTTP/1.1 API server, with or without TLS. It owns connections, limits and the JSON on
// the wire. It decodes each request in place in a guarded buffer, calls the service of its route, and writes the reply
// from a guarded buffer straight to the socket.
//
// Create a [Server] with [New] and run [Server.Serve]. To stop it without losing requests, call
// [Server.DisableKeepAlives] and later [Server.Close]. [Server.Abort] stops it abruptly.
//
// Each route declares the service that it needs beside its handler, and [Routes] lists them. A service receives a
// [Request] or a [WriteRequest] and the route's own arguments, and writes values into a [SubjectReply] or a [ResolveReply].
//
// The package never sees a key or an encrypted record, never decides what a caller may do, and never turns a
// value into a Go string. Its connection wrappers wipe the buffers of net/http and crypto/tls (DESIGN.md).
//
// A Server is safe for concurrent use. Requests and replies belong to the goroutine that serves them.
package api
