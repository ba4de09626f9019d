package entry

import (
	"fmt"
	"time"

	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
)

// rootNotice is how long before a root expires the status tells operators to distribute its successor.
// A running node has created the successor by then.
const rootNotice = 30 * 24 * time.Hour

// EndingCertificates returns warnings about this node's cluster certificates that need an operator.
func (d *Door) EndingCertificates() (list []sysapi.Warning) {
	warn := func(text, action string) {
		list = append(list, sysapi.Warning{Kind: sysapi.WarnCertificate, Text: text, Action: action})
	}
	now := d.cfg.Now()
	if own, _, err := d.creds.current(); d.creds.unsaved.Load() {
		warn(d.cfg.Name+" has renewed its certificate but cannot save it", "check its node.data; its log says why")
	} else if err == nil && d.renewFailed.Load() && dates.Ending(own.Leaf, now) != "" {
		warn(fmt.Sprintf("the node certificate of %s %s, and its renewal fails", d.cfg.Name, dates.Ending(own.Leaf, now)), "check its clock, and see that it gets its keys")
	}
	for _, p := range []*tlsCredentials{&d.creds, &d.apiCreds} {
		if end := p.formerRootEnd(); end.After(now) && end.Sub(now) < rootNotice {
			warn(fmt.Sprintf("the former CA certificate of %s expires on %s, in %s", d.cfg.Name, dates.Stamp(end), dates.Amount(end.Sub(now))),
				"give your services the output of `cloakroom nodes ca` again")
			break
		}
	}
	return list
}

// formerRootEnd returns when the previous root expires. If the current root is the first, the result
// lies years in the past.
func (p *tlsCredentials) formerRootEnd() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.root == nil {
		return time.Time{}
	}
	return p.root.NotAfter.Add(-nextRootLife)
}
