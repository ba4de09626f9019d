package budget

import (
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// Exceeded refuses a request that does not fit a budget. It wraps [cloakroom.ErrBudgetExceeded].
type Exceeded struct {
	Budget    directory.Budget
	Wait      time.Duration // whole seconds
	Oversized bool          // the request alone is larger than the budget
}

func refusal(answer directory.Allowance) *Exceeded {
	return &Exceeded{Budget: answer.Over, Wait: time.Duration((answer.Wait+999)/1000) * time.Second}
}

// Error returns the detail.
func (e *Exceeded) Error() string { return e.Detail() }

// Unwrap returns the sentinel.
func (e *Exceeded) Unwrap() error { return cloakroom.ErrBudgetExceeded }

// RetryAfter returns when the same request may fit.
func (e *Exceeded) RetryAfter() time.Duration { return e.Wait }

// Detail tells the caller what to do.
func (e *Exceeded) Detail() string {
	if e.Oversized {
		return fmt.Sprintf("the request names more people than the whole budget %v allows: ask for fewer", e.Budget)
	}
	return fmt.Sprintf("the budget %v has no room for these people: try again in %v", e.Budget, e.Wait)
}
