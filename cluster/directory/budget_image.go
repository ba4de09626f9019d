package directory

import (
	"maps"
	"slices"
)

// spendingImage is [Spending] in a snapshot.
type spendingImage struct {
	Clock    budgetClock             `json:"clock"`
	Accounts map[string]accountImage `json:"accounts,omitempty"`
}

type accountImage struct {
	Windows []windowImage    `json:"windows"`
	Slices  map[string]slice `json:"slices,omitempty"`
}

type windowImage struct {
	Length int64             `json:"length_ms"`
	Counts map[int64]int     `json:"counts,omitempty"`
	People map[int64]Persons `json:"people,omitempty"` // by their last time, sorted
}

// image returns a copy of the state, which is zero before the first claim.
func (s *Spending) image() spendingImage {
	s.mu.RLock()
	defer s.mu.RUnlock()
	image := spendingImage{Clock: s.clock}
	if len(s.accounts) > 0 {
		image.Accounts = make(map[string]accountImage, len(s.accounts))
	}
	for name, a := range s.accounts {
		copied := accountImage{Slices: maps.Clone(a.slices)}
		for _, w := range a.windows {
			copied.Windows = append(copied.Windows, w.image())
		}
		image.Accounts[name] = copied
	}
	return image
}

func (w *window) image() windowImage {
	image := windowImage{Length: w.length, Counts: maps.Clone(w.counts), People: map[int64]Persons{}}
	for person, until := range w.last {
		image.People[until] = append(image.People[until], person)
	}
	for _, people := range image.People {
		slices.Sort(people)
	}
	return image
}

// valid checks what claims rely on.
func (i *spendingImage) valid() bool {
	for _, a := range i.Accounts {
		if len(a.Windows) == 0 || slices.ContainsFunc(a.Windows, func(w windowImage) bool { return w.Length < windowSteps }) {
			return false
		}
	}
	return true
}

func (s *Spending) restore(image *spendingImage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock, s.accounts, s.remembered = image.Clock, make(map[string]*account), 0
	for name, from := range image.Accounts {
		a := &account{slices: maps.Collect(maps.All(from.Slices))}
		for i := range from.Windows {
			a.windows = append(a.windows, from.Windows[i].window())
			s.remembered += len(a.windows[i].last)
		}
		s.accounts[name] = a
	}
}

func (i *windowImage) window() *window {
	w := newWindow(i.Length)
	maps.Copy(w.counts, i.Counts)
	for until, people := range i.People {
		for _, person := range people {
			w.last[person] = until
		}
	}
	w.peak = len(w.last)
	return w
}
