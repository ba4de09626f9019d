package securemem

import (
	"errors"
	"fmt"
	"math"
)

const (
	keyBytesSmall    = 512 << 10 // size of the key region if less than largeLockLimit can be locked
	keyBytesLarge    = 960 << 10
	minPoolBytes     = 256 << 10
	smallPool        = 1 << 20
	maxPoolBytes     = 64 << 20
	largeLockLimit   = 16 << 20
	minLockableBytes = 1 << 20 // the least lockable memory: half for keys, half for buffers
	usualLimit       = 8 << 20 // the limit of an ordinary user on most systems
)

// plan holds the sizes and protections of the regions that [Open] maps.
type plan struct {
	backend   string
	lockable  int64
	small     protection // protection of the key region and the pool
	arena     protection
	keyBytes  int
	poolBytes int
	fallback  error // why memguard takes the place of secretmem; nil if it does not, or was chosen
}

// CheckLock returns an error if cfg is invalid or [Open] could not lock enough memory for it now.
// A program that can run without locked memory calls it before it opens several Memory values.
func (cfg Config) CheckLock() error {
	cfg, err := cfg.withDefaults()
	if err == nil {
		_, err = makePlan(cfg)
	}
	return err
}

// LockableRecords returns the highest [Config.Limit] at which [Open] could lock the whole arena now, or 0 if not even
// one region fits.
func LockableRecords() int64 { return lockableRecords(lockable(1)) }

func lockableRecords(lockable int64) int64 {
	keys, pool := keyAndPoolSizes(lockable)
	left := max(lockable-int64(keys+pool), 0)
	return left / regionBytes * regionBytes
}

// CheckFilter returns an error if a seccomp filter makes [Open] fall back from memfd_secret
// to locked pages, which root can read. The error says what to allow.
func (cfg Config) CheckFilter() (seccompErr error) {
	if cfg.Lock != LockOff && cfg.Backend != BackendMemguard {
		_, seccompErr = probeSecretmem()
	}
	return seccompErr
}

// makePlan returns the plan for cfg under this kernel and the current RLIMIT_MEMLOCK.
func makePlan(cfg Config) (plan, error) {
	p, err := planWith(cfg, lockable(cfg.Share))
	if err == nil && p.small == secretPages {
		secret := max(secretLimit()/int64(cfg.Share), minLockableBytes)
		p.keyBytes, p.poolBytes = keyAndPoolSizes(min(p.lockable, secret))
	}
	if cfg.SmallestPool {
		p.poolBytes = poolSize(minLockableBytes)
	}
	return p, err
}

// errSecretTaken says that the kernel refused a page of memfd_secret.
var errSecretTaken = errors.New("this kernel counts the memfd_secret pages of all processes of a user " +
	"against RLIMIT_MEMLOCK, with CAP_IPC_LOCK too, and too few are left: " +
	"raise it (systemd: LimitMEMLOCK=infinity; container: --ulimit memlock=-1), or give each node a user of its own")

// planWith returns the plan for cfg if lockable bytes can be locked.
func planWith(cfg Config, lockable int64) (plan, error) {
	if cfg.Lock == LockOff {
		return plan{backend: BackendPlain, lockable: lockable, small: plainPages, arena: hugePages,
			keyBytes: keyBytesLarge, poolBytes: maxPoolBytes}, nil
	}
	p := plan{lockable: lockable}
	p.keyBytes, p.poolBytes = keyAndPoolSizes(lockable)
	have := false
	if cfg.Backend != BackendMemguard {
		have, p.fallback = probeSecretmem()
		if !have && p.fallback == nil {
			p.fallback = errNoSecretmem
		}
	}
	switch {
	case have:
		p.backend = BackendSecretmem
		p.small = secretPages
	case cfg.Backend != BackendSecretmem:
		p.backend = BackendMemguard
		p.small = memguardPages
	default:
		return plan{}, p.fallback
	}
	small := int64(p.keyBytes + max(p.poolBytes, minPoolBytes))
	if p.lockable < small {
		return plan{}, newLimitError(p.lockable, cfg.minLockable(), cfg.Share, cfg.Lock.lockedParts(), orLockNothing)
	}
	// The arena does not use secretmem: it holds only encrypted records, and secretmem has no
	// large pages and cannot free single pages (DESIGN.md, "The arena").
	p.arena = lockedPages
	if p.lockable < small+regionBytesFor(cfg.Limit) {
		if cfg.Lock == LockRequired {
			return plan{}, newLimitError(p.lockable, cfg.minLockable(), cfg.Share, cfg.Lock.lockedParts(), orLockLess)
		}
		p.arena = hugePages
	}
	return p, nil
}

// keyAndPoolSizes returns the sizes of the key region and the pool if lockable bytes can be locked.
func keyAndPoolSizes(lockable int64) (keys, pool int) {
	keys = keyBytesSmall
	if lockable >= largeLockLimit {
		keys = keyBytesLarge
	}
	return keys, poolSize(lockable)
}

// minLockable returns how many bytes must be lockable for cfg. The pool grows with that number,
// so the loop repeats until everything fits.
func (cfg Config) minLockable() int64 {
	n := int64(minLockableBytes)
	for cfg.Lock == LockRequired {
		keys, pool := keyAndPoolSizes(n)
		need := int64(keys+pool) + regionBytesFor(cfg.Limit)
		if need <= n {
			break
		}
		n = need
	}
	return n
}

// lockedParts names the memory that this mode must lock, for an error message.
func (m LockMode) lockedParts() string {
	if m == LockRequired {
		return "keys, buffers and the record arena"
	}
	return "keys and buffers"
}

// poolSize returns a quarter of lockable, at most 64 MiB, rounded down to a multiple of the largest
// buffer. Below 4 MiB it returns up to half of lockable, because a small pool has small buffers,
// and the pseudonyms of one resolve must fit into one buffer.
func poolSize(lockable int64) int {
	n := int(min(max(lockable/4, min(lockable/2, smallPool)), maxPoolBytes))
	return n &^ (largestBlock(n) - 1)
}

// regionBytesFor returns the most bytes that an arena with this limit maps.
func regionBytesFor(limit int64) int64 {
	if limit <= regionBytes {
		return limit
	}
	return (limit + regionBytes - 1) / regionBytes * regionBytes
}

// limitError says that too little can be locked, and how to raise the limit.
type limitError struct {
	text, alternative string
	enough            int64 // the limit that the text recommends, in KiB
}

func (e *limitError) Error() string { return e.text }

// Alternatives to raising the limit, for the end of an error message.
const (
	orLockLess    = ", or set memory.lock to auto: that locks keys and buffers, and records where they fit"
	orLockNothing = ", or set memory.lock to off: keys can be swapped out to disk then"
)

// withAlternative appends the alternative to raising the limit, if err is a limitError.
func withAlternative(err error) error {
	var limit *limitError
	if errors.As(err, &limit) {
		return fmt.Errorf("%w%s", err, limit.alternative)
	}
	return err
}

// newLimitError returns an error that says how far to raise RLIMIT_MEMLOCK. have and need are bytes
// per node, and share is the number of nodes in this process.
func newLimitError(have, need int64, share int, what, alternative string) error {
	haveText := "no limit"
	if have != math.MaxInt64 {
		haveText = fmt.Sprintf("%d KiB", have>>10)
	}
	if share > 1 {
		haveText += fmt.Sprintf(" for each of %d nodes", share)
		what += " of one of them"
	}
	needKiB := (need + 1023) >> 10
	raisedKiB := max(usualLimit, need*int64(share)+1023) >> 10
	text := fmt.Sprintf("RLIMIT_MEMLOCK leaves %s to lock, %s need %d KiB: "+
		"raise it (as root: ulimit -l %d; systemd: LimitMEMLOCK=%dK; container: --ulimit memlock=%d) "+
		"or give the process CAP_IPC_LOCK", haveText, what, needKiB, raisedKiB, raisedKiB, raisedKiB<<10)
	return &limitError{enough: raisedKiB, alternative: alternative, text: text}
}
