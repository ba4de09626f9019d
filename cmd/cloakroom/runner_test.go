package main

import (
	"context"
	"encoding/gob"
	"errors"
	"log"
	"os"
	"os/exec"

	"github.com/rogpeppe/go-internal/testscript"

	"cloakroom/internal/test/upuser"
	"cloakroom/internal/ui/cli"
)

// A runner is a process that runs the commands of one script in turn. A start of the program takes 40 ms, which is
// several times as long as most commands. The test's own process cannot serve, because each script needs its own
// working folder and environment.
//
// In a script, `cloakroom …` goes to the runner, and `exec cloakroom …` starts the program. Use exec for a command
// that reads standard input, names a file of /dev, runs in the background or hardens its process,
// and for one that depends on a variable which the program reads only at its start.
type runner struct {
	requests *gob.Encoder
	results  *gob.Decoder
}

// runnerVariables are the variables that the runner takes from the script before each command.
// The others keep the values that they had after the set-up.
var runnerVariables = []string{"CLOAKROOM_ACTOR", "CLOAKROOM_ADDR", "CLOAKROOM_CACERT", "CLOAKROOM_CONTROL", "CLOAKROOM_FINGERPRINT",
	"CLOAKROOM_OPERATOR_ADDR", "CLOAKROOM_TOKEN", "CLOAKROOM_TOKEN_FILE", "HOME", "XDG_CONFIG_HOME"}

type runnerKey struct{}

type runnerRequest struct {
	Args      []string
	Folder    string
	Variables map[string]string
}

type runnerResult struct {
	Code           int
	Stdout, Stderr string
}

// startRunner starts the runner of a script, which ends with the script.
func startRunner(env *testscript.Env) error {
	cmd := exec.Command("scriptrunner")
	cmd.Env, cmd.Stderr = env.Vars, os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return err
	}
	env.Defer(func() {
		if err := errors.Join(in.Close(), cmd.Wait()); err != nil {
			env.T().Fatal("the runner ended with ", err)
		}
	})
	env.Values[runnerKey{}] = &runner{gob.NewEncoder(in), gob.NewDecoder(out)}
	return nil
}

// run runs a command of cloakroom, and returns its exit code and output.
func (r *runner) run(ts *testscript.TestScript, args []string) (result runnerResult) {
	request := runnerRequest{Args: args, Folder: ts.MkAbs("."), Variables: map[string]string{}}
	for _, name := range runnerVariables {
		request.Variables[name] = ts.Getenv(name)
	}
	ts.Check(r.requests.Encode(request))
	ts.Check(r.results.Decode(&result))
	return result
}

// runnerMain is the program of a runner. It ends when its input does.
func runnerMain() {
	requests, results := gob.NewDecoder(os.Stdin), gob.NewEncoder(os.Stdout)
	for {
		var request runnerRequest
		if requests.Decode(&request) != nil {
			return
		}
		err := os.Chdir(request.Folder)
		for name, value := range request.Variables {
			err = errors.Join(err, os.Setenv(name, value))
		}
		if err != nil {
			log.Fatal(err)
		}
		var stdout, stderr upuser.Buffer
		code := run(context.Background(), &cli.Env{In: noInput{}, Out: &stdout, Err: &stderr}, request.Args)
		if err := results.Encode(runnerResult{code, stdout.String(), stderr.String()}); err != nil {
			log.Fatal(err)
		}
	}
}

// noInput fails a script that expects `stdin` to reach the runner.
type noInput struct{}

func (noInput) Read([]byte) (int, error) {
	panic("this command reads standard input: write `exec cloakroom` in the script")
}
