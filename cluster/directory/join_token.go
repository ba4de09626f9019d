package directory

import (
	"slices"
	"strconv"

	"cloakroom"
	"cloakroom/internal/actions"
)

const (
	// MaxJoinTokens bounds the join tokens that are remembered.
	MaxJoinTokens = 256
	// joinTokenRetention is how long a join token is kept after it expires, in milliseconds. During that time
	// a node that presents it is told "used" or "expired" instead of "unknown".
	joinTokenRetention = 7 * 24 * 3600 * 1000
)

// JoinToken is a secret that registers one node, once.
type JoinToken struct {
	Hash    Digest `json:"hash"`              // HMAC of the secret, never the secret
	Expires int64  `json:"expires_ms"`        // unix milliseconds
	By      string `json:"by"`                // the principal that made it
	UsedBy  string `json:"used_by,omitempty"` // the node that it registered
	// Epoch is that of the view that added it. The directory sets it, from level 11 on.
	Epoch uint64 `json:"epoch,omitempty"`
}

// PutJoinToken adds a join token, and drops those that expired more than a week ago.
type PutJoinToken struct {
	Token JoinToken `json:"token"`
	At    int64     `json:"at_ms"` // the proposer's clock, unix milliseconds
}

// UseJoinToken registers a node and marks its join token as used, in one step. The node becomes pending,
// or a member with [Settings.SinglePerson]. Its name must be new, or that of a pending or removed node.
type UseJoinToken struct {
	Hash Digest   `json:"hash"`
	At   int64    `json:"at_ms"` // the proposer's clock, unix milliseconds
	Node NodeInfo `json:"node"`  // name, address, zone, API and key; no incarnation yet
}

// JoinToken returns the join token with that hash.
func (v *View) JoinToken(hash Digest) (JoinToken, bool) {
	if at := v.tokenAt(hash); at >= 0 {
		return v.JoinTokens[at], true
	}
	return JoinToken{}, false
}

// Usable reports whether t can let a node join at a time in Unix milliseconds: it is unused and unexpired, and
// its maker may still operate the cluster.
func (t *JoinToken) Usable(v *View, at int64) bool {
	return t.UsedBy == "" && t.Expires > at && v.Operator(t.By, at/1000)
}

// endJoinTokens drops the unused join tokens of the principals that have lost their access. old is the view before the command.
func (v *View) endJoinTokens(old *View) {
	ended := func(t JoinToken) bool {
		return t.UsedBy == "" && lostOperatorAccess(old.PrincipalNamed(t.By), v.PrincipalNamed(t.By))
	}
	if v.Features().JoinTokenEnd() && slices.ContainsFunc(v.JoinTokens, ended) {
		v.JoinTokens = slices.DeleteFunc(slices.Clone(v.JoinTokens), ended)
	}
}

// lostOperatorAccess reports whether a change of a principal shuts out somebody who could operate the cluster with it.
func lostOperatorAccess(before, after *Principal) bool {
	if before == nil || before == after {
		return false
	}
	tokenEnded := after.OldEnds() == 0 && (before.Credential != after.Credential || before.OldEnds() != 0)
	return tokenEnded || !after.Live() || !after.Grant.has(actions.Operate)
}

func (v *View) tokenAt(hash Digest) int {
	return slices.IndexFunc(v.JoinTokens, func(t JoinToken) bool { return t.Hash == hash })
}

func putJoinToken(next *View, cmd *PutJoinToken) Result {
	token := cmd.Token
	if fault := token.fault(); fault != "" {
		return invalid(fault)
	}
	if token.UsedBy != "" || token.Epoch != 0 || cmd.At <= 0 || token.Expires <= cmd.At {
		return invalid("join token: a new one is unused and ends in the future")
	}
	if known, there := next.JoinToken(token.Hash); there {
		token.UsedBy = known.UsedBy
		token.Epoch = known.Epoch
		if token == known {
			return already()
		}
		return conflict("the join token is there already")
	}
	pastRetention := func(t JoinToken) bool { return t.Expires < cmd.At-joinTokenRetention }
	tokens := slices.DeleteFunc(slices.Clone(next.JoinTokens), pastRetention)
	if len(tokens) >= MaxJoinTokens {
		detail := "more than " + strconv.Itoa(MaxJoinTokens) + " join tokens that are valid or ended lately"
		return Result{Code: Exhausted, Detail: detail}
	}
	if next.Features().JoinTokenEnd() {
		token.Epoch = next.Epoch
	}
	next.JoinTokens = append(tokens, token)
	return Result{}
}

// useJoinToken applies a [UseJoinToken] to next.
func useJoinToken(next *View, cmd *UseJoinToken) Result {
	n := cmd.Node
	if fault := n.joinFault(); fault != "" {
		return invalid(fault)
	}
	at := next.tokenAt(cmd.Hash)
	if at < 0 || cmd.At <= 0 {
		return notFound("no such join token: it is of another cluster, or has ended")
	}
	token := next.JoinTokens[at]
	old, nameKnown := next.Node(n.Name)
	holder, keyKnown := next.NodeWithKey(n.Key)
	addsNode := !nameKnown || old.State == Removed
	switch {
	case token.UsedBy == n.Name && old.Key == n.Key && old.State != Removed:
		return already() // a retry after a lost reply
	case token.UsedBy != "":
		return Result{Code: Used, Detail: "the join token was used for " + token.UsedBy + " before"}
	case token.Expires <= cmd.At:
		return Result{Code: Expired, Detail: "the join token has expired"}
	case next.Features().JoinTokenEnd() && holder.State == Removed && holder.Removed > token.Epoch:
		return Result{Code: Expired, Detail: "the join token is from before this node's removal"}
	case nameKnown && old.Joined():
		return conflict("the name is taken: choose another, or remove the node that has it")
	case keyKnown && holder.Name != n.Name && holder.State != Removed:
		return conflict("the key is registered for " + holder.Name)
	case addsNode && next.countNotRemoved() >= MaxNodes:
		return Result{Code: Exhausted, Detail: "more than " + strconv.Itoa(MaxNodes) + " nodes"}
	case next.Nodes[0].Address == "":
		return conflict("the first node has no address, so nobody can join it")
	}
	n.State = Pending
	n.Last = old.LastIncarnation()
	if next.Settings.SinglePerson {
		n.State = Member
		n.Admitted = cmd.At
	}
	next.setNode(n)
	next.JoinTokens = slices.Clone(next.JoinTokens)
	next.JoinTokens[at].UsedBy = n.Name
	return Result{}
}

// joinFault returns what is wrong with n as the argument of a [UseJoinToken], or "".
func (n *NodeInfo) joinFault() string {
	if n.hasMembershipState() || n.Incarnation != "" || n.Boot != 0 {
		return "node: its state is not for it to say"
	}
	if n.Address == "" || n.Key == (Digest{}) {
		return "node: address or key is missing"
	}
	return n.fault()
}

// fault returns what is wrong with t by itself, or "".
func (t *JoinToken) fault() string {
	badUsedBy := t.UsedBy != "" && !cloakroom.ValidName(t.UsedBy)
	if t.Hash == (Digest{}) || t.Expires <= 0 || !cloakroom.ValidName(t.By) || badUsedBy {
		return "malformed join token"
	}
	return ""
}

// tokensFault returns what is wrong with a list of join tokens, or "".
func tokensFault(tokens []JoinToken) string {
	if len(tokens) > MaxJoinTokens {
		return "too many join tokens"
	}
	seen := make(map[Digest]bool, len(tokens))
	for i := range tokens {
		if fault := tokens[i].fault(); fault != "" || seen[tokens[i].Hash] {
			return "malformed join token"
		}
		seen[tokens[i].Hash] = true
	}
	return ""
}
