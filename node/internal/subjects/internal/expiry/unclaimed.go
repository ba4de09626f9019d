package expiry

import (
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/subjects/internal/store"
)

// Claims have stopped if, since some midnight, more than fewAbandoned people are overdue, and more than overdueRatio
// for each one who was claimed. The record of a claimed person has only the day of the sign-up.
const (
	fewAbandoned = 5
	overdueRatio = 4
	overdueAfter = 3600 // seconds
	signUpDays   = 31
)

// signUps counts provisional people, and compares them with the other new people of their domain.
type signUps struct {
	sysapi.Unclaimed
	days map[cloakroom.Domain]*[signUpDays]signUpDay // today comes first
}

type signUpDay struct{ claimed, overdue int }

// add counts subject i, if it still has a value.
func (s *signUps) add(k *store.Batch, i int, head *command.SubjectRecord) {
	now := k.Now()
	since, hasValue := now, false
	for v := range k.Values(i) {
		if !v.Field.Retired && !v.EndedBy(now) {
			since, hasValue = min(since, v.Header.Collected), true
		}
	}
	if !hasValue || head.Links.Len() > 0 { // a person with a login from an identity provider needed no claim
		return
	}
	if head.IsProvisional() {
		if end := dates.FromUnix(head.Expiry); s.People == 0 || end.Before(s.First) {
			s.First = end
		}
		s.People++
	}
	const day = uint32(dates.Day / time.Second)
	age := now/day - since/day
	if age >= signUpDays {
		return
	}
	if s.days[head.Domain] == nil {
		s.days[head.Domain] = new([signUpDays]signUpDay)
	}
	if on := &s.days[head.Domain][age]; !head.IsProvisional() {
		on.claimed++
	} else if now-since >= min(overdueAfter, (head.Expiry-since)/2) {
		on.overdue++
	}
}

// result returns the count, and decides whether claims have stopped in any domain.
func (s *signUps) result() sysapi.Unclaimed {
	for _, days := range s.days {
		claimed, overdue := 0, 0
		for _, on := range days {
			claimed, overdue = claimed+on.claimed, overdue+on.overdue
			s.ClaimsStopped = s.ClaimsStopped || overdue > max(fewAbandoned, overdueRatio*claimed)
		}
	}
	return s.Unclaimed
}
