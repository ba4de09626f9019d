package gateway

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/client"
)

// signInField holds noSignOuts, the ids of the last maxSignOuts sessions that were signed out, and the budget key after
// budgetPrefix, all separated by spaces. A gateway of 0.11.0 takes the last word for a further id, and keeps it.
const (
	noSignOuts   = "signed out:"
	maxSignOuts  = 20
	budgetPrefix = "budget:"
	// cutoffPrefix and a time in Unix minutes stand in the place of an id, and end all sessions from before that time.
	cutoffPrefix = "<"
)

// signInValue is a person's value of signInField.
type signInValue struct {
	signOuts []string
	budget   string // the encrypted budget key, or "" if the person has not signed in since 0.11.0
}

// newSignIn returns the value for a person who has none. A memory-only cluster may have lost their sign-outs, so it
// ends the earlier sessions. It spares the last minute, because the clocks of two gateways differ.
func newSignIn(now time.Time, budget string) signInValue {
	cutoff := cutoffPrefix + strconv.FormatInt(now.Unix()/60-1, 10)
	return signInValue{signOuts: []string{cutoff}, budget: budget}
}

// hasEnded reports whether a session was signed out, or began before a cutoff.
func (v signInValue) hasEnded(s *session) bool {
	return slices.ContainsFunc(v.signOuts, func(word string) bool {
		text, isCutoff := strings.CutPrefix(word, cutoffPrefix)
		if !isCutoff {
			return word == s.ID
		}
		minutes, err := strconv.ParseInt(text, 10, 64)
		return err == nil && s.Started/60 < minutes
	})
}

func parseSignIn(stored client.Found) (v signInValue) {
	for word := range strings.FieldsSeq(strings.TrimPrefix(stored.Fields[signInField].Text(), noSignOuts)) {
		if key, isKey := strings.CutPrefix(word, budgetPrefix); isKey {
			v.budget = key
		} else {
			v.signOuts = append(v.signOuts, word)
		}
	}
	return v
}

func (v signInValue) value() client.Value {
	words := append([]string{noSignOuts}, v.signOuts[max(0, len(v.signOuts)-maxSignOuts):]...)
	if v.budget != "" {
		words = append(words, budgetPrefix+v.budget)
	}
	return client.Text(strings.Join(words, " "))
}

// readSignIn reads signInField, linearizably because another gateway may have just created the person or signed them out.
func (s *Server) readSignIn(ctx context.Context, app *Application, person cloakroom.Pseudonym) (client.Found, error) {
	stored, err := s.cluster(roleSession, app).Get(ctx, person, client.Query{Fields: []string{signInField}, Level: cloakroom.Linearizable})
	if strings.HasSuffix(stored.Fields[signInField].Text(), "***") { // Get cannot ask for the form plain
		err = errors.New("the grant masks the field sign_in: give it the form plain")
	}
	return stored, err
}

// editSignIn changes signInField without losing a concurrent change. edit reports whether it has changed anything.
func (s *Server) editSignIn(ctx context.Context, app *Application, person cloakroom.Pseudonym, edit func(*signInValue) bool) error {
	for tries := 1; ; tries++ {
		stored, err := s.readSignIn(ctx, app, person)
		v := parseSignIn(stored)
		if err != nil || !edit(&v) {
			return err
		}
		_, err = s.cluster(roleSession, app).Patch(ctx, person, stored.Version, client.Fields{signInField: v.value()})
		if !errors.Is(err, cloakroom.ErrVersion) || tries == maxSignOuts {
			return err
		}
	}
}

// revoke stores a sign-out.
func (s *Server) revoke(ctx context.Context, key sessionKey) error {
	return s.editSignIn(ctx, s.cfg.application(key.app), key.person, func(v *signInValue) bool {
		if slices.Contains(v.signOuts, key.id) {
			return false
		}
		v.signOuts = append(v.signOuts, key.id)
		return true
	})
}

// addBudgetKey gives a person who lacks one a budget key. After a failure, their budget stays with their pseudonym.
func (s *Server) addBudgetKey(ctx context.Context, app *Application, person cloakroom.Pseudonym, encrypted string) {
	err := s.editSignIn(ctx, app, person, func(v *signInValue) bool {
		if s.keys.budgetKey(*v) != "" {
			return false
		}
		v.budget = encrypted
		return true
	})
	if err != nil && !errors.Is(err, cloakroom.ErrHeld) { // a legal hold is never revealed, not even in the log
		s.clusterFailed("sign-in", err)
	}
}
