package rows

import (
	"regexp/syntax"
	"testing"
)

// TestPhrasesKnowEveryStartOfTheirPatterns follows each pattern through its first three characters.
func TestPhrasesKnowEveryStartOfTheirPatterns(t *testing.T) {
	for _, p := range []*phrases{anyLabel, totalLabel, subtotalLabel, rowWord, noticeStart} {
		parsed, err := syntax.Parse(p.pattern.String(), syntax.Perl)
		if err != nil {
			t.Fatal(err)
		}
		program, err := syntax.Compile(parsed.Simplify())
		if err != nil {
			t.Fatal(err)
		}
		var follow func(at uint32, start string)
		follow = func(at uint32, start string) {
			step := program.Inst[at]
			switch {
			case len(start) == 3:
				if !p.starts[startOf([]byte(start))] {
					t.Errorf("%s can begin with %q", p.pattern, start)
				}
			case step.Op == syntax.InstAlt:
				follow(step.Out, start)
				follow(step.Arg, start)
			case step.Op == syntax.InstCapture, step.Op == syntax.InstEmptyWidth, step.Op == syntax.InstNop:
				follow(step.Out, start)
			case step.Op == syntax.InstMatch:
				t.Errorf("%s matches the short text %q", p.pattern, start)
			default:
				for c := ' '; c <= '~'; c++ {
					if step.MatchRune(c) {
						follow(step.Out, start+string(c))
					}
				}
			}
		}
		follow(uint32(program.Start), "")
	}
}
