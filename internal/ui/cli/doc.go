// Package cli has what every command needs: streams and signals, input files, shared kinds of arguments, output,
// and exit codes.
//
// Read files with [Env.Open] or [Env.ReadFile], and create them with [Env.CreateOut]. Ctrl-C interrupts those
// calls, and errors in reading omit the path, which may be a secret that was typed by mistake. Print with
// [PrintTable] or [PrintJSON]. [Escape] keeps text from a server or a file from controlling the terminal.
//
// A command returns its error and prints nothing about it. [WithCode] and [WithHint] add an exit code and advice.
// Package failure prints the error, and chooses code and advice for those that carry none.
package cli
