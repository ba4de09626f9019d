package directory

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"cloakroom"
)

const (
	// MaxCanaries bounds the canaries of a cluster.
	MaxCanaries = 256
	// MaxSpared bounds [Canary.Spare], the principals that may read a canary without being suspended.
	MaxSpared = 64
	// KindCanary is the kind of the approval of a canary that suspends.
	KindCanary = "canary"
)

// Canary marks a stored person whom nobody has a reason to read. It needs cluster level 1.
type Canary struct {
	Name    string   `json:"name"`
	Subject ID       `json:"subject"` // the subject token of the person's first pseudonym
	Suspend bool     `json:"suspend,omitempty"`
	Spare   []string `json:"spare,omitempty"` // principals that are reported but not suspended
}

// DropCanary removes a canary. The person stays stored.
type DropCanary struct {
	Name string `json:"name"`
}

// Suspends reports whether a principal that reads the canary is suspended.
func (c *Canary) Suspends(principal string) bool {
	return c.Suspend && !slices.Contains(c.Spare, principal)
}

// Content returns the hash that a second person approves.
func (c *Canary) Content() Digest {
	return sha256.Sum256(fmt.Appendf(nil, "%s %s %q", c.Name, c.Subject, c.Spare))
}

// putCanary adds a canary, or replaces the one with the same name and subject.
func putCanary(next *View, c *Canary) Result {
	switch {
	case !cloakroom.ValidName(c.Name) || c.Subject == ID{}:
		return invalid("canary: malformed")
	case len(c.Spare) > MaxSpared || len(c.Spare) > 0 && !c.Suspend:
		return invalid(fmt.Sprintf("only a canary that suspends can spare principals, and at most %d", MaxSpared))
	case slices.ContainsFunc(c.Spare, func(name string) bool { return next.PrincipalNamed(name) == nil }):
		return invalid("a principal to spare does not exist")
	}
	var others []*Canary
	for _, old := range next.Canaries {
		switch name, subject := old.Name == c.Name, old.Subject == c.Subject; {
		case name && !subject:
			return conflict("another canary has this name")
		case subject && !name:
			return conflict("the person is already the canary " + old.Name)
		case !name:
			others = append(others, old)
		}
	}
	if len(others) >= MaxCanaries {
		return Result{Code: Exhausted, Detail: fmt.Sprintf("a cluster can have %d canaries", MaxCanaries)}
	}
	if c.Suspend && next.Settings.DualControl && !next.consumeApproval(KindCanary, c.Content()) {
		return denied("a canary that suspends needs a second person: repeat the command")
	}
	next.Canaries = append(others, c)
	return Result{}
}

func dropCanary(next *View, name string) Result {
	at := slices.IndexFunc(next.Canaries, func(c *Canary) bool { return c.Name == name })
	if at < 0 {
		return conflict("no canary has this name")
	}
	next.Canaries = slices.Delete(slices.Clone(next.Canaries), at, at+1)
	return Result{}
}
