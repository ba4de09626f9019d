package wal

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"cloakroom/cluster/disk/disktest"
)

// signed runs a test with stores whose checksums are signed.
func signed(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	signing = signAs(1)
	defer func() { signing = nil }()
	test(t)
}

// The tests of unsigned folders also pass with signed ones.
func TestCorruptionAndFullDiskTestsAlsoPassWithSignedFolders(t *testing.T) {
	for name, test := range map[string]func(*testing.T){
		"flipped bytes": TestEveryFlippedByteIsFoundOrHarmless, "lost sectors": TestEveryLostSectorIsFoundOrHarmless,
		"shorter files": TestEveryShorterFileIsFoundOrHarmless, "a full disk": TestAWriteToAFullDiskHasNoEffectAndSucceedsOnceThereIsRoom,
		"an fsync without room": TestAcknowledgedEntriesSurviveENOSPCFromFsync,
	} {
		t.Run(name, func(t *testing.T) { signed(t, test) })
	}
}

// An attacker without keys replaces an encrypted entry with an older one, and recomputes all checksums. That is detected, whether the
// files still say that they are signed or not.
func TestOpenDetectsAnEntryForgedWithoutTheSigningKey(t *testing.T) {
	signed(t, func(t *testing.T) {
		fsys := newFS(t)
		s := made(t, fsys)
		must(t, s.StoreLogs(entries(1, 10, 1)))
		must(t, s.Close())
		forge := func(by Signer, keep bool) *disktest.FS {
			forged := fsys.Image()
			for _, name := range forged.Files() {
				content := forged.Peek(name)
				switch {
				case strings.HasSuffix(name, segmentSuffix):
					g, err := decodeSegment(content, self, rigSigner)
					must(t, err)
					records, _ := scan(content, g)
					other := &segment{number: g.number, base: g.base, keep: g.keep, sign: by}
					text := other.header(self)
					copy(other.sum[:], text[48:])
					for _, r := range records {
						if r.Index == 7 {
							r.Data = entry(3, 1).Data
						}
						text = other.appendRecord(text, &r.Log, r.first)
					}
					forged.Poke(name, 0, append(text, make([]byte, len(content)-len(text))...))
				case strings.HasSuffix(name, labelName) && !keep:
					forged.Poke(name, 0, nil)
					forged.Poke(name, 0, encodeLabel(label{Format: format, Identity: self, Boot: 1}, nil))
				case !keep:
					_, value, err := decodeSlot(content[:slotBytes], signing)
					must(t, err)
					slot := encodeSlot(9, value, nil)
					forged.Poke(name, 0, append(slot, slot...))
				}
			}
			return forged
		}
		without := Signer(func(sum [sha256.Size]byte) [sha256.Size]byte { return sum })
		for name, forged := range map[string]*disktest.FS{"as if it were signed": forge(without, true), "as if it never was": forge(nil, false)} {
			if _, err := Open(config(forged)); !errors.Is(err, ErrDamaged) {
				t.Errorf("%s: got %v", name, err)
			}
		}
		if s, err := Open(config(forge(signing, true))); err != nil {
			t.Errorf("with the keys the forgery is refused too, so the test shows nothing: %v", err)
		} else {
			must(t, s.Close())
		}
	})
}

// Signing a folder that is in use keeps its content, even with a crash at any moment of the signing.
func TestSigningAFolderKeepsItsContentAfterACrashAtAnyPoint(t *testing.T) {
	fsys := usedDisk(t)
	want := whole(t, fsys)
	conf := config(fsys)
	conf.Sign = signAs(1)
	s, err := Open(conf)
	must(t, err)
	begun := len(fsys.Ops())
	must(t, s.Sign())
	done := len(fsys.Ops())
	if !s.Signed() {
		t.Error("it says that it is not signed")
	}
	must(t, s.StoreLogs(entries(46, 50, 2)))
	must(t, s.SetUint64([]byte(keyTerm), 3))
	must(t, s.Close())
	for at := begun; at <= done; at++ {
		c := config(fsys.Crash(at, disktest.Nothing()))
		c.Sign = signAs(1)
		s, err := Open(c)
		if err != nil {
			t.Fatalf("crash after %d of %d operations: %v", at-begun, done-begun, err)
		}
		if got := holding(t, s); got != want {
			t.Fatalf("crash after %d of %d operations: holds\n%s", at-begun, done-begun, got)
		}
		must(t, s.Close())
	}
	signed(t, func(t *testing.T) {
		s := opened(t, fsys.Image())
		if got := span(replay(t, s)); !strings.HasSuffix(got, "-50, terms [1 2]") {
			t.Errorf("got %s", got)
		}
		must(t, s.Close())
	})
	if _, err := Open(config(fsys.Image())); err == nil || errors.Is(err, ErrDamaged) {
		t.Errorf("without keys: %v", err)
	}
}

// A signed folder's label is read before the keys are available. A malformed label is still detected, and one of a later version does
// not count as damage.
func TestALabelIsReadWithoutKeys(t *testing.T) {
	sound := encodeLabel(label{Format: formatSigned, Identity: self, Boot: 7}, signAs(1))
	if l, err := decodeLabel(sound, nil); err != nil || l.Boot != 7 {
		t.Errorf("got %+v, %v", l, err)
	}
	bad := strings.Replace(string(sound), `"boot"`, `"bopt"`, 1)
	if _, err := decodeLabel([]byte(bad), nil); !errors.Is(err, ErrDamaged) {
		t.Errorf("a member that is flipped: %v", err)
	}
	line := []byte(`{"format":3,"more":true}`)
	sum := sha256.Sum256(line)
	if _, err := decodeLabel(fmt.Appendf(line, "\n%x\n", sum), nil); err == nil || errors.Is(err, ErrDamaged) {
		t.Errorf("of a later version: %v", err)
	}
}

// Two requests to prepare a level can overlap. The second must not report a signed folder while the
// first is still at work and may fail.
func TestSignWaitsForAnotherSign(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := usedDisk(t)
		conf := config(fsys)
		conf.Sign = signAs(1)
		s, err := Open(conf)
		must(t, err)
		defer s.Close()
		release := make(chan struct{})
		fsys.Before(func(disktest.Op) error {
			<-release
			return syscall.ENOSPC
		})
		results := make(chan error, 2)
		for range 2 {
			go func() { results <- s.Sign() }()
			synctest.Wait()
		}
		close(release)
		for range 2 {
			if <-results == nil {
				t.Error("Sign succeeded, although nothing could be written")
			}
		}
	})
}
