package certs

import (
	"fmt"
	"time"

	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
)

// rootNotice is how long before a root expires the status tells operators to distribute its successor.
// A running node has created the successor by then.
const rootNotice = 30 * 24 * time.Hour

// Warnings returns warnings about this node's cluster certificates that need an operator.
func (m *Manager) Warnings() (list []sysapi.Warning) {
	warn := func(text, action string) {
		list = append(list, sysapi.Warning{Kind: sysapi.WarnCertificate, Text: text, Action: action})
	}
	now := m.node.Now()
	if own, _, err := m.creds.current(); m.creds.unsaved.Load() {
		warn(m.node.Name+" has renewed its certificate but cannot save it", "check its node.data; its log says why")
	} else if err == nil && m.renewFailed.Load() && dates.Ending(own.Leaf, now) != "" {
		warn(fmt.Sprintf("the node certificate of %s %s, and its renewal fails", m.node.Name, dates.Ending(own.Leaf, now)), "check its clock, and see that it gets its keys")
	}
	for _, p := range []*tlsCredentials{&m.creds, &m.apiCreds} {
		if end := p.formerRootEnd(); end.After(now) && end.Sub(now) < rootNotice {
			warn(fmt.Sprintf("the former CA certificate of %s expires on %s, in %s", m.node.Name, dates.Stamp(end), dates.Amount(end.Sub(now))),
				"give your services the output of `cloakroom nodes ca` again")
			break
		}
	}
	return list
}

// formerRootEnd returns when the previous root expires. If the current root is the first, the result
// lies years in the past.
func (p *tlsCredentials) formerRootEnd() time.Time {
	root := p.currentRoot()
	if root == nil {
		return time.Time{}
	}
	return root.NotAfter.Add(-nextRootLife)
}
