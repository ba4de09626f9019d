package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"

	"cloakroom"
	"cloakroom/internal/nodeexit"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/wait"
	"cloakroom/node"
	"cloakroom/securemem"
)

// removedAdvice is what a removed node says while it waits.
const removedAdvice = "this node was removed from the cluster, and waits: join it again with a new join token, " +
	"or stop it for good, on Kubernetes by lowering replicas"

// errNewToken ends a start that another join token may help.
var errNewToken = errors.New("the join token has changed")

// removedVariable tells the next process that the pod was removed while it served. It holds the hash of the join token
// that the node had then, which must not undo the removal.
const removedVariable = "CLOAKROOM_INTERNAL_REMOVED"

func (s *server) tokenHash() string { return fmt.Sprintf("%x", securemem.SHA256(s.token)) }

// noteRemoval sets removedVariable.
func (s *server) noteRemoval() {
	if token := s.newToken(); token != nil {
		s.token = token
	}
	_ = os.Setenv(removedVariable, s.tokenHash()) // the text has no zero byte
}

// earlierRemoval clears removedVariable, and returns the removal that it reports, unless there is a new token.
func (s *server) earlierRemoval() error {
	hash := os.Getenv(removedVariable)
	_ = os.Unsetenv(removedVariable)
	if hash != s.tokenHash() {
		return nil
	}
	return &nodeexit.Error{Err: errors.New("it was removed while it served"), Removed: true}
}

// hasTokenFile reports whether the join token can be read again, which a pipe cannot.
func (s *server) hasTokenFile() bool {
	info, err := os.Stat(s.flags.JoinToken)
	return s.flags.JoinToken != "-" && err == nil && info.Mode().IsRegular()
}

// newToken returns the token in --join-token-file if it is not the one that the node has, and otherwise nil.
func (s *server) newToken() []byte {
	if !s.hasTokenFile() {
		return nil
	}
	token, err := readJoinToken(s.env, s.flags.JoinToken)
	if err != nil && err.Error() != s.tokenFault {
		s.tokenFault = err.Error()
		s.log.Warn("the join token cannot be used", "reason", err)
	}
	if bytes.Equal(token, s.token) {
		return nil
	}
	return token
}

// startNode returns when the node is ready. With --wait, it returns errNewToken if a node that is no member gets another
// join token meanwhile. The addresses in the old one may never answer.
func (s *server) startNode(ctx context.Context) error {
	if !s.flags.wait {
		return s.node.Run(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer InBackground(ctx, func(ctx context.Context) {
		wait.Every(ctx, pollInterval, func() {
			if s.node.AwaitsJoin() && s.newToken() != nil {
				cancel(errNewToken)
			}
		})
	})()
	err := s.node.Run(ctx)
	if err != nil && errors.Is(context.Cause(ctx), errNewToken) {
		return errNewToken
	}
	return err
}

// needsToken reports whether a node has ended with err because it is in no cluster, and has no token that works.
// Outside a pod, a refused token or the removal of a running node ends the process, because a script may wait for that.
func (s *server) needsToken(err error) bool {
	if s.wasReady && !cli.InPod() {
		return false
	}
	if exit, ok := errors.AsType[*nodeexit.Error](err); ok {
		return exit.Removed || s.needsToken(exit.Err)
	}
	refused := errors.Is(err, cloakroom.ErrJoinToken) && s.hasTokenFile() && cli.InPod()
	return refused || errors.Is(err, errNewToken)
}

// awaitToken returns when the node that has ended with why should start again: it has a new join token, or `node join`
// has prepared its folder. It also returns when ctx ends.
func (s *server) awaitToken(ctx context.Context, why error) error {
	if s.wasReady {
		return nil // the next process waits, whose memory has never held a value
	}
	if s.newToken() != nil {
		return nil
	}
	advice := "this node cannot join with its token, and waits for a new one from `cloakroom join-token create`; " +
		"if it was in the cluster before, first see that its volume is mounted"
	status := sysapi.Public{Stage: node.Joining.String(), Sealed: true, Empty: true, Advice: advice}
	if exit, ok := errors.AsType[*nodeexit.Error](why); ok && exit.Removed {
		status = sysapi.Public{Stage: node.Removed.String()}
		advice = removedAdvice
		if errors.Is(exit.Err, node.ErrSuperseded) {
			advice = exit.Hint()
		}
	}
	dir := s.file.Node.Data
	lacking, _ := node.CheckFolder(dir, s.file.Node.Name) // Prepared reports an error
	hasJoinedBefore := lacking == nil
	certificate := node.SavedCertificate(dir)
	return s.waitUntil(ctx, status, advice, why, func() (bool, error) {
		if s.newToken() != nil {
			return true, nil
		}
		if hasJoinedBefore && bytes.Equal(node.SavedCertificate(dir), certificate) {
			return false, nil
		}
		return node.Prepared(dir, s.file.Node.Name)
	})
}
