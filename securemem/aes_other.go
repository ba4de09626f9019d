//go:build !amd64 || purego || stdaes

package securemem

func (m *Memory) fastestBlock(key *[KeyBytes]byte) (*Block, error) { return m.libraryBlock(key) }

func (m *Memory) fastestAEAD(key *[KeyBytes]byte) (*AEAD, error) { return m.libraryAEAD(key) }
