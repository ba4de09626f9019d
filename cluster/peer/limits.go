package peer

import "time"

const (
	// MaxMessage is the largest body of a call or reply, in bytes.
	MaxMessage = 32 << 20
	// MaxCall is the longest a call may take.
	MaxCall = 60 * time.Second

	// maxInFlight is the most calls a connection carries unanswered. Both ends
	// keep to it: the caller waits, the server stops reading.
	maxInFlight = 1024
	// maxGhosts is the most of them that may stand for longer than
	// Config.Stall with nobody waiting any more. A peer that owes more does
	// not answer, although it knows the deadlines, and is cut off.
	maxGhosts = maxInFlight / 2
	// maxBodies bounds the bodies of the calls a server works on for one
	// connection, and the frames that wait to be written to one. Beyond it no
	// more is read; a frame that is larger travels alone.
	maxBodies = 64 << 20
	// maxBacklog is how many bytes may wait to be written before the
	// connection is given up, in bytes: a peer that asks and does not listen.
	maxBacklog = 4 * maxBodies
	// maxOutside is the most connections that are not a member's: in their
	// handshake, of guests and of strangers. When one more comes the oldest goes
	// of the origin that has most of them.
	maxOutside = 256
	// maxStrangers is the most strangers that are answered at a time, and
	// maxStrangersEach of one origin; more are told to come again. Each may cost
	// a commit of the directory.
	maxStrangers     = 16
	maxStrangersEach = 4
	// maxGuestCalls and maxGuestBody bound what a connection of a guest carries
	// unanswered, and in one call, in bytes.
	maxGuestCalls = 4
	maxGuestBody  = 64 << 10
	// MaxKnock is the largest question of a stranger and the largest answer, in
	// bytes.
	MaxKnock = 16 << 10
	// maxWelcome is the longest a stranger is served.
	maxWelcome = 20 * time.Second
	// maxPerNode is the most call connections accepted from one node; the
	// oldest goes. An honest node has one, and one more for a moment.
	maxPerNode = 8
	// maxStreams is the most raft connections accepted from one node: 65
	// groups with four each, and room for those that are on their way out.
	maxStreams = 1024
	// maxQueued is the most connections that wait for one replica's Accept.
	maxQueued = 64
	// maxDialling is the most handshakes under way to one address. When all groups
	// lose their leader together, they all want connections, and a handshake is the
	// most expensive thing a port does. On a busy processor a hundred together would
	// all time out, again and again, while a few at a time succeed.
	maxDialling = 8
	// maxDiallingSlow takes its place where even that is too many. It is not the rule,
	// because it would delay elections over a long line.
	maxDiallingSlow = 2
	// maxIdleWorkers is the most goroutines of a connection that wait for
	// another call.
	maxIdleWorkers = 256
	// readBuffer is what a connection reads ahead, in bytes.
	readBuffer = 16 << 10
	// dialPause is for how long a failed dial answers for those that come next.
	dialPause = 100 * time.Millisecond
	// ticks is how often the connections are looked at within Config.Stall.
	ticks = 6
)
