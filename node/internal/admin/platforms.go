package admin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/approval"
	"cloakroom/node/internal/workload"
)

const maxKeysURLBytes = 1024

// SetPlatform adds or changes a platform, fetches its keys, and returns when every node knows both.
func (s *Service) SetPlatform(ctx context.Context, caller string, want *sysapi.Platform) (sysapi.PlatformResult, error) {
	view := s.cluster.Directory()
	result := sysapi.PlatformResult{Audience: view.Audience()}
	p, err := platformFrom(want)
	if err != nil {
		return result, err
	}
	cmd := &directory.PutPlatform{Platform: p, By: caller}
	if p.Claim != "" {
		cmd.At = s.cluster.Now().Unix()
	}
	checked := view.CheckPlatform(cmd)
	err = refusalOf(checked)
	if checked.Code == directory.Done {
		what := describePlatform(view, want, view.PlatformAfter(cmd), s.cluster.Now().Unix())
		if view.KeepsKeys(cmd) {
			what += "\nIts present keys stay valid until that address has answered."
		}
		action := approval.Action{
			Kind:        directory.KindPlatform,
			By:          caller,
			Content:     cmd.Content(view),
			Description: what,
			Target:      directory.Target{Platform: p.Name},
			View:        view,
		}
		err = approval.Require(ctx, s.cluster, s.cluster.LatestNow(), action)
	}
	if err == nil {
		err = s.proposeWithRetry(ctx, &directory.Command{PutPlatform: cmd})
	}
	if err != nil {
		return result, err
	}
	view = s.cluster.Directory()
	result.Audience = view.AudienceOf(view.PlatformAfter(cmd))
	if err := s.cfg.PlatformKeys.Refresh(ctx, p.Name); err != nil {
		result.FetchError = err.Error()
	}
	return result, s.waitForViews(ctx)
}

func platformFrom(want *sysapi.Platform) (p directory.Platform, err error) {
	p = directory.Platform{
		Name:     want.Name,
		Iss:      want.Iss,
		KeysURL:  want.KeysURL,
		Audience: want.Audience,
		Claim:    want.Claim,
	}
	if want.KeysURL != "" && !validKeysURL(want.KeysURL) {
		return p, malformedf("the address of the keys must be an https URL of at most %d ASCII characters, without a user or a password", maxKeysURLBytes)
	}
	if want.Keys != "" {
		if p.Keys, err = workload.ParseKeys([]byte(want.Keys)); err != nil {
			return p, malformedf("the file of keys is refused: %v", err)
		}
	}
	if want.CA != "" {
		p.CA, err = certificatesIn(want.CA)
	}
	return p, err
}

func validKeysURL(text string) bool {
	u, err := url.Parse(text)
	visible := !strings.ContainsFunc(text, func(c rune) bool { return c <= ' ' || c > '~' })
	return err == nil && visible && len(text) <= maxKeysURLBytes && u.Scheme == "https" && u.Hostname() != "" && u.User == nil
}

// certificatesIn returns the PEM blocks of text, without the comments around them. All must be certificates.
func certificatesIn(text string) (string, error) {
	var blocks []string
	for block, rest := pem.Decode([]byte(strings.TrimPrefix(text, "\ufeff"))); block != nil; block, rest = pem.Decode(rest) {
		if _, err := x509.ParseCertificate(block.Bytes); err == nil {
			blocks = append(blocks, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: block.Bytes})))
		}
	}
	if len(blocks) == 0 || len(blocks) != strings.Count(text, "-----BEGIN") {
		return "", malformedf("the CA's file must hold whole certificates in PEM, and no key")
	}
	return strings.Join(blocks, ""), nil
}

// keySource says where the keys of a platform come from. An approver can compare its hashes with those of sha256sum.
func keySource(p *sysapi.Platform) string {
	hashOf := func(file string) string { return hashText(sha256.Sum256([]byte(file))) } // not secret: public keys
	switch {
	case p.KeysURL == "":
		return "the keys in the file " + hashOf(p.Keys)
	case p.CA == "":
		return "the keys at " + p.KeysURL + ", verified by the CAs of the nodes' machines, or else by public ones"
	}
	return "the keys at " + p.KeysURL + ", verified by the CA in the file " + hashOf(p.CA)
}

// auditedPlatform returns what the audit log records of a request.
func auditedPlatform(p *sysapi.Platform) string {
	text := p.Iss + " with " + keySource(p)
	if p.Audience != "" {
		text += fmt.Sprintf(", the audience %+q", p.Audience)
	}
	if p.Claim != "" {
		text += fmt.Sprintf(", the claim %+q", p.Claim)
	}
	return text
}

// choiceLines tells an approver the audience and the JWT claim of an entry, also if the request only keeps them.
func choiceLines(view *directory.View, p *directory.Platform) string {
	lines := fmt.Sprintf("\nIts JWTs need the audience %+q.", view.AudienceOf(p))
	if p.Audience != "" {
		lines += " That is not this cluster's own: any other service that gets such a JWT can use it here."
	}
	lines += fmt.Sprintf("\nThe claim %+q identifies a workload.", p.WorkloadClaim())
	if p.Claim != "" {
		lines += " Confirm that no stranger can get a JWT with a value of their choice in it."
	}
	return lines
}

// describePlatform tells an approver who can act through a platform. after is the entry that p would store,
// and now is in Unix seconds.
func describePlatform(view *directory.View, p *sysapi.Platform, after *directory.Platform, now int64) string {
	what := fmt.Sprintf("Trust the platform %s: JWTs with the iss %+q and %s.\n", p.Name, p.Iss, keySource(p)) +
		"Confirm that with the platform's owner, who can act as every principal that is bound to it."
	what += choiceLines(view, after)
	// One person can bind any number of harmless principals, which must not push the others out of the text.
	var approved, madeAlone []string
	for _, name := range view.BoundTo(p.Name, now) {
		if view.MadeAlone(view.PrincipalNamed(name)) {
			madeAlone = append(madeAlone, name)
		} else {
			approved = append(approved, name)
		}
	}
	var requested []string
	for _, r := range view.Requests {
		if r.Workload.Platform == p.Name && now < r.Expires {
			requested = append(requested, r.Name)
		}
	}
	what += namesLine("Principals that are bound to it", append(approved, madeAlone...), "platforms list")
	return what + namesLine("Waiting requests that name it", requested, "principals requests")
}

// namesLine returns a further line of a description, or "" without names. command lists all of them.
func namesLine(label string, names []string, command string) string {
	const maxNamed = 100
	if len(names) == 0 {
		return ""
	}
	line := fmt.Sprintf("\n%s (%d): %s", label, len(names), strings.Join(names[:min(len(names), maxNamed)], ", "))
	if len(names) > maxNamed {
		line += fmt.Sprintf(", and %d more, which 'cloakroom %s' shows", len(names)-maxNamed, command)
	}
	return line
}

// RemovePlatform returns when no node accepts the JWTs of a platform.
func (s *Service) RemovePlatform(ctx context.Context, caller, name string) error {
	view := s.cluster.Directory()
	mayBeRepeated := len(view.BoundTo(name, 0)) > 0 // a repeated call must wait for the nodes too
	if view.Platform(name) == nil && !mayBeRepeated {
		return cloakroom.Because(cloakroom.ErrState, "there is no such platform; 'cloakroom platforms list' shows them")
	}
	return s.proposeAndWait(ctx, &directory.Command{RemovePlatform: &directory.RemovePlatform{Name: name, By: caller}})
}

// Platforms lists the platforms, with what each node knows about failed fetches and refused JWTs.
func (s *Service) Platforms(ctx context.Context) sysapi.PlatformList {
	reports := s.cluster.PlatformReports(ctx)
	view := s.cluster.Directory()
	list := sysapi.PlatformList{Audience: view.Audience(), Platforms: []sysapi.PlatformStatus{}}
	for _, p := range view.Platforms {
		status := sysapi.PlatformStatus{
			Platform: sysapi.Platform{
				Name:     p.Name,
				Iss:      p.Iss,
				KeysURL:  p.KeysURL,
				CA:       p.CA,
				Audience: p.Audience,
				Claim:    p.Claim,
			},
			Principals: view.BoundTo(p.Name, s.cluster.Now().Unix()),
			Warnings:   platformWarnings(view, p.Name),
		}
		for _, key := range p.Keys {
			status.KeyIDs = append(status.KeyIDs, key.ID)
		}
		for _, node := range slices.Sorted(maps.Keys(reports)) {
			if failure := reports[node].FetchErrors[p.Name]; failure != "" {
				status.Warnings = append(status.Warnings, node+" could not refresh its keys: "+failure)
			}
		}
		list.Platforms = append(list.Platforms, status)
	}
	for _, n := range view.Nodes {
		report, answered := reports[n.Name]
		if !answered && n.Active() {
			list.Unanswered = append(list.Unanswered, n.Name)
		}
		for _, r := range report.Refusals {
			list.Refusals = append(list.Refusals, sysapi.JWTRefusal{Node: n.Name, Reason: r.Reason, Count: r.Count, Last: formatUnix(r.Last)})
		}
	}
	slices.SortStableFunc(list.Refusals, func(a, b sysapi.JWTRefusal) int { return cmp.Compare(b.Last, a.Last) })
	return list
}

// platformWarnings says what is wrong with relying on the named platform. "" stands for none.
func platformWarnings(view *directory.View, name string) []string {
	switch p := view.Platform(name); {
	case name == "":
	case p == nil:
		return []string{"it cannot call, because the platform " + name + " was removed: give it another workload or a token with `cloakroom principals rotate`"}
	case !p.Seconded && !view.Settings.SinglePerson:
		return []string{"one person has added the platform " + name + ", and may hold its keys: run `cloakroom platforms set` again, so that a second person approves it"}
	}
	return nil
}
