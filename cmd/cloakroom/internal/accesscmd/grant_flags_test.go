package accesscmd

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/internal/grants"
	"cloakroom/internal/test/golden"
	"cloakroom/internal/ui/cli"
)

// randomFlags parses a random command line.
func randomFlags(t *testing.T, r *rand.Rand, oneIn int) (g *client.Grant, given func(string) bool, args []string) {
	c, g := &cobra.Command{}, &client.Grant{Name: "app"}
	grantFlags(c, g)
	for flag := range strings.FieldsSeq(`action=read action=schedule-erase field= field=all field=phone(retired) all-fields form= form=masked
		domain=eu domain=all all-domains all-domains=false purpose=any purpose=all issuer=none issuer=all all-issuers expires= expires=never expires=9d
		budget= budget=none budget=1/1m require-actor require-actor=false actor-budget=none actor-budget=2/1m
		erase-budget=none erase-budget=3/1m change-budget=none change-budget=4/1m erase-delay=1h erase-delay=9d`) {
		if r.IntN(oneIn) > 0 {
			continue
		}
		args = append(args, "--"+flag)
		if err := c.Flags().Parse([]string{"--" + flag}); err != nil {
			t.Fatal(err)
		}
	}
	return g, c.Flags().Changed, args
}

// randomCommand returns what update and create --like send and print for random flags.
func randomCommand(t *testing.T, seed uint64) golden.Case {
	r := rand.New(rand.NewPCG(seed, 0))
	g, given, args := randomFlags(t, r, 6)
	model, _, _ := randomFlags(t, r, 3)
	model.AnyPurpose = len(model.Purposes) == 0 && r.IntN(2) == 0
	modelJSON, _ := json.Marshal(model)
	change, _ := json.Marshal(grants.ChangeOf(g, given))
	grants.Inherit(g, *model, given)
	like, _ := json.Marshal(g)
	var notes strings.Builder
	noteChosen(&cli.Env{Err: &notes}, *g, given)
	return golden.Case{
		Input:  fmt.Sprintf("flags: %s\ngrant of --like: %s", strings.Join(args, " "), modelJSON),
		Result: fmt.Sprintf("%s %s %q %q", change, like, grants.Cells(*g), &notes),
	}
}

func TestRandomGrantFlagsGiveTheGoldenResults(t *testing.T) {
	var cases []golden.Case
	for seed := range uint64(1000) {
		cases = append(cases, randomCommand(t, seed))
	}
	golden.CheckCases(t, "testdata/random-flags.sums", cases)
}
