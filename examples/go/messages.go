package main

import (
	"errors"
	"log"
	"net/http"

	"cloakroom"
	"cloakroom/client"
)

var notDone = map[string]string{
	"/sign-up": "Nothing was saved.",
	"/edit":    "Nothing was saved.",
	"/delete":  "Nothing was deleted.",
}

// explain returns what to tell the visitor when the form with that action has failed.
func explain(action string, err error) (status int, message string) {
	var problem *client.Problem
	switch {
	case errors.Is(err, errLogin):
		return http.StatusUnauthorized, "Wrong address or password."
	case errors.Is(err, errNoSession):
		return http.StatusUnauthorized, "Please log in."
	case errors.Is(err, errOtherUser):
		return http.StatusConflict, "Nothing was changed, because somebody else is logged in now."
	case errors.Is(err, client.ErrTooShort):
		return http.StatusBadRequest, "Please type more letters."
	case errors.Is(err, cloakroom.ErrSchema) && errors.As(err, &problem) && len(problem.Faults) > 0 && problem.Faults[0].Field != "":
		return http.StatusBadRequest, "Please check “" + label(problem.Faults[0].Field) + "”."
	case errors.Is(err, cloakroom.ErrSchema), errors.Is(err, cloakroom.ErrMalformed):
		return http.StatusBadRequest, "Please check the form."
	case errors.Is(err, cloakroom.ErrVersion):
		return http.StatusConflict, "Nothing was saved, because your account has changed. These are its current values."
	case errors.Is(err, cloakroom.ErrValueTaken):
		return http.StatusConflict, "This address has an account."
	case errors.Is(err, cloakroom.ErrErased), errors.Is(err, cloakroom.ErrBlocked), errors.Is(err, cloakroom.ErrHeld),
		errors.Is(err, cloakroom.ErrNotFound):
		return http.StatusConflict, "This account cannot be changed."
	}
	log.Print(err)
	return http.StatusServiceUnavailable, outageMessage(action, err)
}

func outageMessage(action string, err error) string {
	if notDone[action] == "" {
		return "Please try again in a minute."
	}
	unreachable, ok := errors.AsType[*client.UnreachableError](err)
	notSent := ok && unreachable.NothingSent()
	_, hasRow := errors.AsType[*client.ClaimError](err)
	if errors.Is(err, errNotSaved) || (notSent && !hasRow) {
		return notDone[action] + " Please try again in a minute."
	}
	return "We cannot tell whether that has worked. Please try again in a minute."
}
