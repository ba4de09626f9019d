package seal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"cloakroom/internal/wait"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
	"cloakroom/securemem/recovery"
)

const (
	commandTimeout = 30 * time.Second
	// maxCommandPause bounds the pause between two rounds of share commands, which doubles from one second.
	maxCommandPause = time.Minute
)

// StartCommands runs the share commands in the background, until the node has enough shares or its keys. A second
// call does nothing. Call it only if no other node has given the keys.
func (u *Unsealer) StartCommands() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.cfg.Commands) == 0 || u.cfg.Suspended || u.closed || u.stopCommands != nil || u.beginUnseal() != nil {
		return // without a keyring file, a share opens nothing
	}
	header, _ := keyring.ReadFileHeader(u.file) // beginUnseal has read it
	ctx, cancel := context.WithCancel(u.node.Context)
	u.stopCommands, u.faults, u.logged = cancel, make([]string, len(u.cfg.Commands)), make([]string, len(u.cfg.Commands))
	u.commands.Go(func() { u.runCommands(ctx, &header.Recovery) }) // ends with stopCommands
}

// runCommands runs one command at a time, because a device may serve only one caller. It repeats those that fail.
func (u *Unsealer) runCommands(ctx context.Context, public *recovery.Public) {
	done := make([]bool, len(u.cfg.Commands))
	for pause := time.Second; slices.Contains(done, false); pause = min(2*pause, maxCommandPause) {
		for i, line := range u.cfg.Commands {
			if !done[i] && u.awaitsCommand(i) {
				own, err := runCommand(ctx, u.node.Memory, public, line)
				done[i] = u.takeResult(ctx, i, own, err)
			}
		}
		if wait.For(ctx, pause) != nil {
			return
		}
	}
}

const notAnswered = "it has not answered yet"

// awaitsCommand reports whether the node lacks shares, and if so notes that command i runs.
func (u *Unsealer) awaitsCommand(i int) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.own.enough() {
		return false
	}
	if u.faults[i] == "" {
		u.faults[i] = notAnswered
	}
	return true
}

// takeResult keeps the share of command i, or logs why there is none. It reports whether it kept one.
func (u *Unsealer) takeResult(ctx context.Context, i int, own ownShare, err error) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if err == nil {
		if err = ctx.Err(); err == nil && u.own.hasNumber(own.number) {
			err = fmt.Errorf("another file or command gives share %d too", own.number)
		}
		if err != nil {
			own.text.Destroy()
		}
	}
	if err != nil {
		if ctx.Err() == nil && u.logged[i] != err.Error() {
			u.node.Logger.Error("a share command has failed, and will run again; custodians can still unseal this node", "command", i+1, "reason", err)
		}
		u.logged[i], u.faults[i] = err.Error(), err.Error()
		if printed, ok := errors.AsType[outputError](err); ok {
			u.faults[i] = printed.error.Error() + ", and the node's log has what it printed"
		}
		return false
	}
	u.faults[i], u.own.list = "", append(u.own.list, own)
	if u.collector != nil && u.collector.Progress().Have > 0 { // a custodian was faster than the command
		if _, seed, _ := u.own.addTo(u.collector); seed != nil {
			_ = u.openWith(ctx, seed, "custodians") // openWith logs its errors
		}
	}
	return true
}

// CommandFaults says which share commands have not given a share, and why. It never quotes a command or its output.
func (u *Unsealer) CommandFaults() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	var list []string
	for i, fault := range u.faults {
		if fault != "" {
			list = append(list, fmt.Sprintf("share command %d: %s", i+1, fault))
		}
	}
	return strings.Join(list, "; ")
}

// CheckCommands runs each command once, and reports all that do not print a share of their own. With a keyring
// file, the shares must be among those that open it.
func CheckCommands(ctx context.Context, memory *securemem.Memory, file []byte, commands []string) (faults []error) {
	var public *recovery.Public
	if header, err := keyring.ReadFileHeader(file); err == nil {
		public = &header.Recovery
	}
	var got ownShares
	defer got.wipe()
	for i, line := range commands {
		own, err := runCommand(ctx, memory, public, line)
		if err == nil {
			if got.hasNumber(own.number) {
				err = fmt.Errorf("another command gives share %d too", own.number)
			}
			got.list = append(got.list, own)
		}
		if err != nil {
			faults = append(faults, fmt.Errorf("share command %d: %w", i+1, err))
		}
	}
	return faults
}

// runCommand runs a program and its arguments, which white space separates, and checks the share that it prints.
// The errors quote neither the line, which may hold a PIN, nor the standard output.
func runCommand(ctx context.Context, memory *securemem.Memory, public *recovery.Public, line string) (ownShare, error) {
	args := strings.Fields(line)
	if len(args) == 0 {
		return ownShare{}, errors.New("it failed: no program is named")
	}
	buffer, err := memory.NewSecret(errorOutputBytes)
	if err != nil {
		return ownShare{}, err
	}
	defer buffer.Destroy()
	r, stderr, err := os.Pipe()
	if err != nil {
		return ownShare{}, err
	}
	defer r.Close()
	printed := make(chan string)
	go func() { printed <- readErrorOutput(buffer, r, args[1:]) }() // ends with the deadline below

	own, err := shareFromCommand(ctx, memory, public, args, stderr)
	stderr.Close()
	_ = r.SetReadDeadline(time.Now().Add(time.Second)) // a process that the command has started may keep the pipe open
	if output := <-printed; err != nil && output != "" {
		err = outputError{err, output}
	}
	return own, err
}

func shareFromCommand(ctx context.Context, memory *securemem.Memory, public *recovery.Public, args []string, stderr *os.File) (ownShare, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var failed error
	own, err := readShare(memory, public, func(buf []byte) error {
		failed = fillFromCommand(ctx, args, stderr, buf)
		return failed
	})
	switch {
	case err == nil:
		return own, nil
	case failed == nil:
		return own, fmt.Errorf("it did not print a share of this cluster: %w", err)
	case ctx.Err() != nil:
		return own, fmt.Errorf("it did not end within %v, and was killed", commandTimeout)
	}
	if named, ok := errors.AsType[*exec.Error](err); ok {
		err = named.Err
	}
	if named, ok := errors.AsType[*fs.PathError](err); ok {
		err = named.Err
	}
	return own, fmt.Errorf("it failed: %w", err)
}

// fillFromCommand reads the standard output of a program straight into buf.
func fillFromCommand(ctx context.Context, args []string, stderr *os.File, buf []byte) error {
	out, in, err := os.Pipe()
	if err != nil {
		return err
	}
	defer out.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = in, stderr
	killWithChildren(cmd)
	err = cmd.Start()
	in.Close() // the child has its own copy
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = out.SetReadDeadline(time.Now()) })()
	switch _, err = io.ReadFull(out, buf); err {
	case io.EOF, io.ErrUnexpectedEOF:
		return cmd.Wait()
	case nil:
		err = errors.New("it prints much more than a share")
	}
	cancel()
	_ = cmd.Wait() // it was killed
	return err
}
