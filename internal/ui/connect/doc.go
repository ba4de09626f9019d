// Package connect makes the clients with which commands call a node, and verifies the node
// before it sends a bearer token.
//
// [Dialer.API] and [Dialer.WithAPI] reach the API port. A command for the operator port passes itself to
// [UseOperatorPort], which changes the default of --addr, and then calls [Dialer.WithOperator]. [AddWaitFlag] gives
// --wait to a command that asks a node until something holds.
//
// The package remembers the fingerprints of nodes, as ssh does in known_hosts. They come from the user's known.json
// ([ReadKnown]), and from the files in which the nodes of this machine publish their own ([LocalPeer]).
package connect
