// Package commandtest builds batches of commands for tests.
package commandtest

import (
	"encoding/binary"

	"cloakroom/cluster/command"
)

// AppendBatch appends a batch of the commands to dst.
func AppendBatch(dst []byte, commands []command.Command) []byte {
	at := len(dst)
	dst = command.BeginBatch(dst)
	for i := range commands {
		dst = command.AppendItem(dst, &commands[i])
	}
	command.EndBatch(dst[at:], len(commands))
	return dst
}

// AppendEncoded appends arbitrary bytes as an item to a batch begun with [command.BeginBatch].
func AppendEncoded(dst, encoded []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(encoded)))
	return append(dst, encoded...)
}
