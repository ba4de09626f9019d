package admin

import (
	"crypto/rand"
	"fmt"
	"strings"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// bindingFrom parses a workload, and draws a credential that no token has. tokenHash is that of the same request.
func bindingFrom(text, tokenHash string) (w directory.Workload, credential directory.Digest, _ error) {
	w.Platform, w.Sub, _ = strings.Cut(text, "/")
	switch {
	case !cloakroom.ValidName(w.Platform) || w.Sub == "":
		return w, credential, malformedf("a workload is PLATFORM/SUB, such as k8s/system:serviceaccount:shop:web")
	case tokenHash != "":
		return w, credential, malformedf("a workload takes the place of a token, so give no token_hash")
	}
	_, _ = rand.Read(credential[:]) // never fails
	return w, credential, nil
}

// describeBinding tells an approver who can call through a binding.
func describeBinding(view *directory.View, w directory.Workload) string {
	p := view.LastEntry(w.Platform)
	holds := fmt.Sprintf("the sub %+q", w.Sub)
	if p.Claim != "" {
		holds = fmt.Sprintf("%+q in the claim %+q", w.Sub, p.Claim)
	}
	if p.Audience != "" {
		holds += fmt.Sprintf(" and the audience %+q", p.Audience)
	}
	return fmt.Sprintf("whoever can get a JWT with %s from the platform %s can act as it", holds, w.Platform)
}

// bindingWarnings says what is wrong with a binding or its platform. A zero w has no warnings.
func bindingWarnings(view *directory.View, w directory.Workload) []string {
	list := platformWarnings(view, w.Platform)
	if strings.Contains(w.Sub, "*") {
		list = append(list, "the * in its workload is no wildcard, and matches only a *: "+
			"bind it to the exact value of a claim that all its JWTs share, which `cloakroom platforms set --claim` chooses")
	}
	return list
}

// bindingLines is describeBinding with its warnings, as further lines of an approval.
func bindingLines(view *directory.View, label string, w directory.Workload) string {
	lines := "\n" + label + ": " + describeBinding(view, w) + "."
	for _, warning := range bindingWarnings(view, w) {
		lines += "\nWarning: " + warning
	}
	return lines
}
