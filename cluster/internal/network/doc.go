// Package network is this node's connection to the other nodes. A [Network] opens the cluster port, finds
// addresses in the directory, and decides who may connect. Call [Network.Open] once, and then
// [Network.Invoke] to call a member. It has three parts:
//
//   - The [Tracker] records when each node was last heard, and the memory, disk space and leaderships
//     that it reported. It makes no calls.
//   - The [Router] finds the node that can answer a request for a group. [Router.SendToLeader] retries a
//     request while it had no effect. Reads use [Router.Source] and [Router.ReadNode].
//   - The [Monitor] polls the other nodes and answers their polls. From the replies it derives the state of
//     groups and nodes, the time on which most clocks agree, and the proof that this node still leads a group.
//     The owner calls [Monitor.PollPeers] and [Monitor.CheckClock] once a tick.
//
// All are safe for concurrent use.
package network
