package directory

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
)

// The limits of a grant's budgets.
const (
	MaxBudgets       = 4
	MaxBudgetPeople  = 1_000_000_000
	MaxBudgetSeconds = 31 * 24 * 3600
)

// NoBudget is the word for a grant that may read any number of people.
const NoBudget = "none"

// Budget limits how many distinct people a principal may read, change or erase within a sliding window.
type Budget struct {
	People  int   `json:"people"`
	Seconds int64 `json:"window_s"`
	Default bool  `json:"default,omitempty"` // set by default, not chosen by an operator
}

// DefaultBudgets returns the budgets of a new grant that reads values and specifies no budget.
// docs/govern/budgets.md explains the numbers.
func DefaultBudgets() []Budget { return []Budget{{People: 20_000, Seconds: 3600, Default: true}} }

// Window returns the length of the budget's window.
func (b Budget) Window() time.Duration { return time.Duration(b.Seconds) * time.Second }

// String returns the budget as people write it: 100/1m.
func (b Budget) String() string {
	switch {
	case b.Seconds%3600 == 0:
		return fmt.Sprintf("%d/%dh", b.People, b.Seconds/3600)
	case b.Seconds%60 == 0:
		return fmt.Sprintf("%d/%dm", b.People, b.Seconds/60)
	}
	return fmt.Sprintf("%d/%ds", b.People, b.Seconds)
}

// ParseBudgets reads budgets such as 100/1m and 5000/7d, or [NoBudget] alone. It sorts
// them by their windows.
func ParseBudgets(texts []string) ([]Budget, error) {
	if len(texts) == 1 && texts[0] == NoBudget {
		return nil, nil
	}
	var budgets []Budget
	for _, text := range texts {
		count, length, _ := strings.Cut(text, "/")
		people, err := strconv.Atoi(count)
		seconds, ok := parseWindow(length)
		if err != nil || !ok {
			return nil, errors.New("a budget is people/window, such as 100/1m, 2000/24h or 5000/7d, or the word none alone")
		}
		budgets = append(budgets, Budget{People: people, Seconds: seconds})
	}
	slices.SortFunc(budgets, func(a, b Budget) int { return cmp.Compare(a.Seconds, b.Seconds) })
	if fault := budgetsFault(budgets); fault != "" {
		return nil, errors.New(fault)
	}
	return budgets, nil
}

func parseWindow(text string) (seconds int64, ok bool) {
	window, err := dates.ParseDuration(text)
	return int64(window / time.Second), err == nil && window%time.Second == 0
}

// budgetsFault returns what is wrong with the budgets of a grant, or "".
func budgetsFault(budgets []Budget) string {
	if len(budgets) > MaxBudgets {
		return fmt.Sprintf("a grant has at most %d budgets", MaxBudgets)
	}
	for i, b := range budgets {
		switch {
		case b.People < 1 || b.People > MaxBudgetPeople:
			return fmt.Sprintf("a budget allows 1 to %d people", MaxBudgetPeople)
		case b.Seconds < 1 || b.Seconds > MaxBudgetSeconds:
			return "the window of a budget is 1s to 31d"
		case i > 0 && b.Seconds <= budgets[i-1].Seconds:
			return "each budget needs a window of a different length"
		}
	}
	return ""
}

// ReadsValues reports whether the grant has an action that shows values.
func (g *Grant) ReadsValues() bool { return actions.Any(g.Actions, actions.ReadsValues) }
