package securemem

import (
	"errors"
	"fmt"
	"math"
)

const (
	keyBytesSmall = 512 << 10 // with less than roomy lockable
	keyBytesLarge = 960 << 10
	minPoolBytes  = 256 << 10
	smallPool     = 1 << 20
	maxPoolBytes  = 64 << 20
	roomy         = 16 << 20
	enoughBytes   = 1 << 20 // for keys and buffers, which take half of it each
	usualLimit    = 8 << 20 // what an ordinary user may lock on most systems
)

// plan is what [Open] maps, and how.
type plan struct {
	backend   string
	lockable  int64
	small     protection // keys and pool
	arena     protection
	keyBytes  int
	poolBytes int
	filtered  error // why a seccomp filter leaves only memguard
}

// CheckLock returns why [Open] would refuse cfg for what can be locked now, nil
// if it would not. A program that may do without locks asks before it opens several.
func (cfg Config) CheckLock() error {
	cfg, err := cfg.normal()
	if err == nil {
		_, err = makePlan(cfg)
	}
	return err
}

// CheckFilter returns an error if a seccomp filter makes [Open] fall back from memfd_secret
// to locked pages, which root can read. The error says what to allow.
func (cfg Config) CheckFilter() (filtered error) {
	if cfg.Lock != LockOff && cfg.Backend != BackendMemguard {
		_, filtered = probeSecretmem()
	}
	return filtered
}

// makePlan decides by the lock mode, the kernel and RLIMIT_MEMLOCK.
func makePlan(cfg Config) (plan, error) {
	p, err := planWith(cfg, lockable(cfg.Share))
	if err == nil && p.small == secretPages {
		secret := max(secretLimit()/int64(cfg.Share), enoughBytes)
		p.keyBytes, p.poolBytes = smallParts(min(p.lockable, secret))
	}
	return p, err
}

// errSecretTaken says that the kernel refused a page of memfd_secret.
var errSecretTaken = errors.New("this kernel counts the memfd_secret pages of all processes of a user against RLIMIT_MEMLOCK, with CAP_IPC_LOCK too, " +
	"and too few are left: raise it (systemd: LimitMEMLOCK=infinity; container: --ulimit memlock=-1), or give each node a user of its own")

// planWith plans for so many bytes that can be locked.
func planWith(cfg Config, lockable int64) (plan, error) {
	if cfg.Lock == LockOff {
		return plan{backend: BackendPlain, lockable: lockable, small: plainPages, arena: hugePages,
			keyBytes: keyBytesLarge, poolBytes: maxPoolBytes}, nil
	}
	p := plan{lockable: lockable}
	p.keyBytes, p.poolBytes = smallParts(lockable)
	have := false
	if cfg.Backend != BackendMemguard {
		have, p.filtered = probeSecretmem()
	}
	switch {
	case have:
		p.backend, p.small = BackendSecretmem, secretPages
	case cfg.Backend != BackendSecretmem:
		p.backend, p.small = BackendMemguard, memguardPages
	case p.filtered != nil:
		return plan{}, p.filtered
	default:
		return plan{}, errors.New("memfd_secret is not available: it needs Linux 5.14 and secretmem.enable=1")
	}
	small := int64(p.keyBytes + max(p.poolBytes, minPoolBytes))
	if p.lockable < small {
		return plan{}, tooLittle(p.lockable, cfg.enough(), cfg.Share, cfg.Lock.what(), orLockNothing)
	}
	// Not secretmem: the arena holds sealed records only, secretmem knows no
	// large pages and never gives one back (DESIGN.md, "The arena").
	p.arena = lockedPages
	if p.lockable < small+regionBytesFor(cfg.Limit) {
		if cfg.Lock == LockRequired {
			return plan{}, tooLittle(p.lockable, cfg.enough(), cfg.Share, cfg.Lock.what(), orLockLess)
		}
		p.arena = hugePages
	}
	return p, nil
}

// smallParts are the bytes of keys and pool where so many can be locked.
func smallParts(lockable int64) (keys, pool int) {
	keys = keyBytesSmall
	if lockable >= roomy {
		keys = keyBytesLarge
	}
	return keys, poolSize(lockable)
}

// enough is with how many lockable bytes cfg can be had. The pool grows with them,
// so it is asked for until it fits.
func (cfg Config) enough() int64 {
	n := int64(enoughBytes)
	for cfg.Lock == LockRequired {
		keys, pool := smallParts(n)
		need := int64(keys+pool) + regionBytesFor(cfg.Limit)
		if need <= n {
			break
		}
		n = need
	}
	return n
}

// what says in an error what has to be locked.
func (m LockMode) what() string {
	if m == LockRequired {
		return "keys, buffers and the record arena"
	}
	return "keys and buffers"
}

// poolSize is a quarter of what can be locked, at most 64 MiB, in whole
// largest buffers. Of less than 4 MiB it is up to a half: a small pool has small
// buffers, and a page of pseudonyms must fit into one.
func poolSize(lockable int64) int {
	n := int(min(max(lockable/4, min(lockable/2, smallPool)), maxPoolBytes))
	return n &^ (largestBlock(n) - 1)
}

// regionBytesFor is what an arena of limit bytes maps at most.
func regionBytesFor(limit int64) int64 {
	if limit <= regionBytes {
		return limit
	}
	return (limit + regionBytes - 1) / regionBytes * regionBytes
}

// limitError says that too little can be locked, and how to raise the limit.
type limitError struct {
	text, orElse string
	enough       int64 // KiB of the limit that the text names
}

func (e *limitError) Error() string { return e.text }

// What there is to choose where the limit stays as it is.
const (
	orLockLess    = ", or set memory.lock to auto: that locks keys and buffers, and records where they fit"
	orLockNothing = ", or set memory.lock to off: keys can be swapped out to disk then"
)

// withChoice adds to an error about the limit what there is to choose instead.
func withChoice(err error) error {
	var limit *limitError
	if errors.As(err, &limit) {
		return fmt.Errorf("%w%s", err, limit.orElse)
	}
	return err
}

// tooLittle says which limit stands in the way and how to raise it. have and
// need are bytes of one of share nodes in this process.
func tooLittle(have, need int64, share int, what, orElse string) error {
	haveText := "no limit"
	if have != math.MaxInt64 {
		haveText = fmt.Sprintf("%d KiB", have>>10)
	}
	if share > 1 {
		haveText += fmt.Sprintf(" for each of %d nodes", share)
		what += " of one of them"
	}
	raised := max(usualLimit, need*int64(share)+1023) >> 10
	return &limitError{enough: raised, orElse: orElse, text: fmt.Sprintf("RLIMIT_MEMLOCK leaves %s to lock, %s need %d KiB: raise it (as root: ulimit -l %d; systemd: LimitMEMLOCK=%dK; container: --ulimit memlock=%d) "+
		"or give the process CAP_IPC_LOCK", haveText, what, (need+1023)>>10, raised, raised, raised<<10)}
}
