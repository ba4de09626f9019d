// Package membership knows which nodes belong to the cluster, where they are, and how they prove it.
//
//   - The [List] owns members.json, the copy of the directory's nodes in the node's folder. Anybody who can
//     write to the folder can change that file. So [List.Known] serves only to find nodes, and
//     [List.Registered], which needs a verified MAC, decides who gets keys.
//   - The [AddressBook] finds nodes that have moved. An address that another node reports only says where to
//     dial, and never decides who gets the keys.
//   - [Certificates] owns the node's TLS key and renews its certificate. A node with the keys is a CA for the others.
//   - An operator creates a [JoinToken] at a member's [JoinServer], and the new node presents it with
//     [JoinClient.Join]. Joining gives a node a certificate but no keys: a custodian admits it, and package handover
//     does the rest. The secret of a join token is on the heap while its holder keeps it.
//   - A clock that is far off keeps nodes from connecting. So a node tells its time to unauthenticated callers
//     ([AnswerClock]), and a [ClockReader] asks the silent nodes. Such a reading is used only in messages and metrics.
//
// All are safe for concurrent use.
package membership
