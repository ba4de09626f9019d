package wal

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"cloakroom/cluster/disk"
)

// slots is a small file that holds one value in two slots. The file is created at its full size, so
// writing a value needs no free space on the disk. Each slot:
//
//	offset  bytes  what (little endian)
//	0       8      magic "ckslot01", or "ckslot02" if its checksum is signed
//	8       8      serial number of the value, from 1; the higher one wins
//	16      4      length of the value, at most 400
//	20      4      zero
//	24      16     first half of SHA-256 over bytes 0 to 23 and the value
//	40      …      the value, then zeros up to 4096
//
// Both slots are written with an empty value when the file is created, so a slot of zeros is damaged.
type slots struct {
	f       disk.File
	sign    Signer // nil: its checksums are not signed
	serial  uint64
	current [2]bool // whether each slot holds the newest value
}

const (
	slotMagic  = "ckslot01"
	slotBytes  = 4096 // one sector each, so that a torn write cannot damage both slots
	slotHeader = 40
	maxSlot    = 400
)

// errSlots means that neither slot is valid.
var errSlots = errors.New("both places are damaged")

func createSlots(fsys disk.FS, name string, sign Signer) error {
	f, err := makeSlots(fsys, name, encodeSlot(1, nil, sign))
	if err != nil {
		return err
	}
	return f.Close()
}

// makeSlots creates and syncs a file with the encoded slot in both positions.
func makeSlots(fsys disk.FS, name string, slot []byte) (disk.File, error) {
	f, err := fsys.Create(name)
	if err != nil {
		return nil, err
	}
	err = f.Allocate(2 * slotBytes)
	if err == nil {
		_, err = f.WriteAt(append(slot, slot...), 0)
	}
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// openSlots reads the newest value, which is empty if none was ever written.
func openSlots(store *Store, name string) (s *slots, value []byte, err error) {
	f, err := store.cfg.FS.Edit(name)
	if err != nil {
		return nil, nil, err
	}
	defer func() {
		if err != nil {
			f.Close()
		}
	}()
	s = &slots{f: f, sign: store.signer()}
	var serials [2]uint64 // 0: damaged
	for i := range serials {
		slot := make([]byte, slotBytes)
		if _, err := f.ReadAt(slot, int64(i)*slotBytes); err != nil && err != io.EOF {
			return nil, nil, err
		}
		sign, err := store.signerOf(string(slot[:8]), slotMagic)
		if err != nil {
			continue
		}
		serial, content, err := decodeSlot(slot, sign)
		if err != nil {
			continue
		}
		serials[i] = serial
		if serial > s.serial {
			s.serial, value = serial, content
		}
	}
	if s.serial == 0 {
		return nil, nil, fmt.Errorf("%w: %w", ErrDamaged, errSlots)
	}
	s.current = [2]bool{serials[0] == s.serial, serials[1] == s.serial}
	return s, value, nil
}

func encodeSlot(serial uint64, value []byte, sign Signer) []byte {
	slot := make([]byte, slotBytes)
	copy(slot, sign.magic(slotMagic))
	binary.LittleEndian.PutUint64(slot[8:], serial)
	binary.LittleEndian.PutUint32(slot[16:], uint32(len(value)))
	copy(slot[slotHeader:], value)
	copy(slot[24:], slotSum(slot, len(value), sign))
	return slot
}

func slotSum(slot []byte, length int, sign Signer) []byte {
	h := sha256.New()
	h.Write(slot[:24])
	h.Write(slot[slotHeader : slotHeader+length])
	sum := sign.apply([sha256.Size]byte(h.Sum(nil)))
	return sum[:16]
}

// decodeSlot decodes and verifies one slot.
func decodeSlot(slot []byte, sign Signer) (serial uint64, value []byte, err error) {
	if len(slot) != slotBytes {
		return 0, nil, errors.New("short")
	}
	length := binary.LittleEndian.Uint32(slot[16:])
	serial = binary.LittleEndian.Uint64(slot[8:])
	if string(slot[:8]) != sign.magic(slotMagic) || length > maxSlot || serial == 0 ||
		string(slot[24:slotHeader]) != string(slotSum(slot, int(length), sign)) ||
		!allZero(slot[20:24]) || !allZero(slot[slotHeader+length:]) {
		return 0, nil, errors.New("checksum")
	}
	return serial, slot[slotHeader : slotHeader+length], nil
}

// recreate writes value into both slots of a new file, and renames it over the old one. The change is
// durable once the folder is synced. The new file can be overwritten in place even if the old one could
// not ([disk.File.Allocate]).
func (s *slots) recreate(fsys disk.FS, name string, value []byte) error {
	temp := name + disk.TempSuffix // after an error, the next Open removes it
	f, err := makeSlots(fsys, temp, encodeSlot(s.serial+1, value, s.sign))
	if err != nil {
		return err
	}
	if err := fsys.Rename(temp, name); err != nil {
		return errors.Join(err, f.Close())
	}
	old := s.f
	s.f, s.serial, s.current = f, s.serial+1, [2]bool{true, true}
	return old.Close()
}

// put writes a value into the older slot, and returns once it is durable. If that slot is damaged later,
// the previous value is read instead.
func (s *slots) put(value []byte) error { return s.write(value, 1) }

// putBoth writes a value into both slots, one after the other. So damage to either slot cannot bring back
// an older value.
func (s *slots) putBoth(value []byte) error { return s.write(value, 2) }

func (s *slots) write(value []byte, copies int) error {
	s.serial++
	slot := encodeSlot(s.serial, value, s.sign)
	at := 0
	if s.current[0] && !s.current[1] {
		at = 1 // keep the newest value until the next one is durable
	}
	for range copies {
		s.current[at] = false
		if _, err := s.f.WriteAt(slot, int64(at)*slotBytes); err != nil {
			return err
		}
		if err := syncFile(s.f); err != nil {
			return err
		}
		s.current[at] = true
		at = 1 - at
		s.current[at] = false // the other slot now holds an older value
	}
	if copies == 2 {
		s.current[0], s.current[1] = true, true
	}
	return nil
}

func (s *slots) close() error { return s.f.Close() }

func allZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}
