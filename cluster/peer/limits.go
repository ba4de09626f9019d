package peer

import "time"

const (
	// MaxMessage is the largest body of a call or reply, in bytes.
	MaxMessage = 32 << 20
	// MaxCall is the longest a call may take.
	MaxCall = 60 * time.Second

	// maxInFlight is the most unanswered calls on one connection. Both ends enforce it: the caller
	// waits, and the server stops reading.
	maxInFlight = 1024
	// maxAbandonedCalls is the most calls whose callers have given up that may stay unanswered for longer
	// than Config.Stall. A peer that owes more is ignoring the calls' deadlines, and is cut off.
	maxAbandonedCalls = maxInFlight / 2
	// maxBodies bounds, for one connection, the bytes of requests being handled and the bytes of frames
	// waiting to be written. Beyond it the server stops reading. A larger frame is processed alone.
	maxBodies = 64 << 20
	// maxBacklog is the most bytes that may wait to be written before the connection is cut.
	// It protects against a peer that sends requests and does not read the answers.
	maxBacklog = 4 * maxBodies
	// maxNonMembers is the default of Config.NonMembers, which counts the connections in their
	// handshake, of guests and of unauthenticated callers. One more evicts the oldest connection of the
	// origin that has the most.
	maxNonMembers = 256
	// maxUnauthenticated is the most unauthenticated requests that are handled at a time, and
	// maxUnauthenticatedPerOrigin the most from one origin. Further callers are told to retry.
	// Each request may cost a commit of the directory.
	maxUnauthenticated          = 16
	maxUnauthenticatedPerOrigin = 4
	// maxGuestCalls bounds the unanswered calls on a connection that is not a member's, and maxGuestBody
	// the bytes of each call.
	maxGuestCalls = 4
	maxGuestBody  = 64 << 10
	// MaxAnonymousMessage is the largest request of an unauthenticated caller, and the largest reply, in bytes.
	MaxAnonymousMessage = 16 << 10
	// welcomeTimeout bounds the handling of an unauthenticated request.
	welcomeTimeout = 20 * time.Second
	// maxPerNode is the most call connections accepted from one node; beyond it the oldest is cut.
	// An honest node has one, and briefly two.
	maxPerNode = 8
	// maxStreams is the most raft connections accepted from one node: four for each of 65 groups,
	// plus a margin for connections that are closing.
	maxStreams = 1024
	// maxQueued is the most connections that wait for one replica's Accept.
	maxQueued = 64
	// maxDialling is the most handshakes under way to one address. When all groups
	// lose their leader together, they all want connections, and a handshake is the
	// most expensive thing a port does. On a busy processor a hundred together would
	// all time out, again and again, while a few at a time succeed.
	maxDialling = 8
	// maxDiallingSlow replaces maxDialling after a handshake has timed out. It is not the default,
	// because it would delay elections on a network with high latency.
	maxDiallingSlow = 2
	// slowHandshakeFactor times Config.Handshake is the longest that a handshake between nodes may take.
	slowHandshakeFactor = 4
	// maxIdleWorkers is the most goroutines of a connection that wait for
	// another call.
	maxIdleWorkers = 256
	// readBuffer is the size of a connection's read buffer, in bytes.
	readBuffer = 16 << 10
	// dialPause is how long the error of a failed dial is returned to further calls without a new dial.
	dialPause = 100 * time.Millisecond
	// ticksPerStall is how many times the connections are checked within Config.Stall.
	ticksPerStall = 6
)
