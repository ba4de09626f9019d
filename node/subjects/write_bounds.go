package subjects

import (
	"cloakroom"
	"cloakroom/cluster/command"
)

const addsOnlyText = "one person made this principal, so it can only add new people: two access officers can lift that with 'cloakroom principals confirm'"

var (
	errAddsOnly      = cloakroom.Because(cloakroom.ErrDenied, addsOnlyText)
	errAddsOnlyTaken = cloakroom.Because(cloakroom.ErrConflict, "the id is taken, and "+addsOnlyText)
)

// outOfBounds returns an error if a put met a subject that its caller must not replace. Outside the grant's
// domains, an erased person, an alias and a living person all give the same error.
func (w *write) outOfBounds(at int, result command.Result) error {
	_, followed := w.targets[at] // the caller came by an alias of its own domain
	met := result.Code == command.Erased || result.Code == command.Aliased || result.Code == command.Exists
	if !met || followed || w.person != nil || !w.items[at].HasID || w.drafts[at].command.Kind != command.Put {
		return nil
	}
	switch foreign := !w.caller.grant.Domains.Has(result.Domain); {
	case foreign && (w.req.HasIfMatch || w.req.IfAbsent):
		return cloakroom.ErrVersion
	case foreign:
		return cloakroom.ErrConflict
	case w.caller.addsOnly && result.Code != command.Erased && !w.req.IfAbsent:
		return errAddsOnlyTaken
	}
	return nil
}
