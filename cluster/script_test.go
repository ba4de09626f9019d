package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/replica"
)

// TestScripts plays each scenario of testdata in a bubble. A line is one of these:
//
//	STEP ARGS                 must succeed; script_steps_test.go has the steps
//	STEP ARGS => KIND TEXT    must fail with that kind of error, which contains TEXT
//	await LINE                tries LINE until it holds, for 30 s at most
//	within DURATION LINE      LINE must hold, and take no longer
//	for WORDS ... end         plays the lines between for each word; of "a,b", $1 is a and $2 is b
//
// A # begins a comment.
func TestScripts(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	long := []string{"comeback_all_together.txt", "drain_rolling_restart.txt", "repair_many_dead.txt"}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			if testing.Short() && strings.Contains(file, "under_load") {
				t.Skip("long: clients write all the time")
			}
			if testing.Short() && slices.Contains(long, filepath.Base(file)) {
				t.Skip("long: more rounds or more nodes than the other scripts of its kind")
			}
			lines := readScript(t, file)
			inBubble(t, func(t *testing.T) {
				s := &script{t: t, was: map[string]replica.Identity{}}
				for _, line := range lines {
					t.Logf("%s:%d: %s", file, line.number, line.text)
					if err := s.play(strings.Fields(line.text)); err != nil {
						t.Fatal(err)
					}
				}
			})
		})
	}
}

type scriptLine struct {
	number int
	text   string
}

// readScript returns the lines of a script, with its loops unrolled.
func readScript(t *testing.T, file string) (lines []scriptLine) {
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var rounds []string // of the open loop
	var body []scriptLine
	for i, text := range strings.Split(string(data), "\n") {
		text, _, _ = strings.Cut(text, "#")
		line := scriptLine{i + 1, strings.TrimSpace(text)}
		switch {
		case line.text == "":
		case rounds == nil && strings.HasPrefix(line.text, "for "):
			rounds = strings.Fields(line.text)[1:]
		case rounds == nil:
			lines = append(lines, line)
		case line.text != "end":
			body = append(body, line)
		default:
			for _, round := range rounds {
				one, two, _ := strings.Cut(round, ",")
				for _, l := range body {
					lines = append(lines, scriptLine{l.number, strings.NewReplacer("$1", one, "$2", two).Replace(l.text)})
				}
			}
			rounds, body = nil, nil
		}
	}
	if rounds != nil {
		t.Fatalf("%s: a loop has no end", file)
	}
	return lines
}

// script is a scenario under way.
type script struct {
	t      *testing.T
	h      *testCluster
	cellar *crashDisks
	load   *traffic
	copied *diskCopy
	was    map[string]replica.Identity // :: node → its replica of the directory when it last ended
}

// play plays one line.
func (s *script) play(words []string) error {
	switch arrow := slices.Index(words, "=>"); {
	case words[0] == "await":
		s.h.await("in vain", func() (bool, string) {
			err := s.play(words[1:])
			return err == nil, fmt.Sprint(err)
		})
		return nil
	case words[0] == "within":
		begin := time.Now()
		err := s.play(words[2:])
		return cmp.Or(err, expect(time.Since(begin) <= s.duration(words[1]), time.Since(begin)))
	case arrow > 0:
		kinds := map[string]error{"conflict": cloakroom.ErrConflict, "not-found": cloakroom.ErrNotFound, "unavailable": cloakroom.ErrUnavailable, "removed": ErrRemoved}
		err := s.play(words[:arrow])
		return expect(err != nil && errors.Is(err, kinds[words[arrow+1]]) && strings.Contains(err.Error(), strings.Join(words[arrow+2:], " ")), err)
	case strings.HasSuffix(words[0], ":"):
		n := s.h.node(strings.TrimSuffix(words[0], ":"))
		if words[1] == "sees" {
			return s.sees(n, words[2], words[3:])
		}
		return s.request(n, words[1], words[2:])
	case words[0] == "disk":
		return s.onDisk(words[1], words[2], words[3:])
	}
	return s.step(words[0], words[1:])
}

// expect returns an error that shows got, unless ok.
func expect(ok bool, got any) error {
	if ok {
		return nil
	}
	return fmt.Errorf("got %+v", got)
}

// number reads "3" or "label=3".
func (s *script) number(word string) int {
	n, err := strconv.Atoi(word[strings.Index(word, "=")+1:])
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

func (s *script) duration(word string) time.Duration {
	d, err := time.ParseDuration(word)
	if err != nil {
		s.t.Fatal(err)
	}
	return d
}
