package securemem

import "errors"

// Warning names a protection that the build or the kernel lacks, and how to get it.
type Warning struct{ Text, Action string }

var errNoSecretmem = errors.New("the kernel lacks memfd_secret: " +
	"use Linux 6.5 or later, or boot Linux 5.14 to 6.4 with secretmem.enable=1")

// Warnings returns the protections that m lacks, although its configuration did not choose that.
func (m *Memory) Warnings() []Warning { return warnings(m.fallback) }

// Warnings returns what [Memory.Warnings] would return after [Open].
func (cfg Config) Warnings() []Warning {
	cfg.Share = 1
	p, _ := makePlan(cfg) // CheckLock reports the error
	return warnings(p.fallback)
}

func warnings(fallback error) (list []Warning) {
	if !ErasureOn() {
		list = append(list, Warning{
			Text: "this build does not wipe stacks and registers, " +
				"so a memory dump can contain keys, tokens and values",
			Action: "build the program with `make install`, for Linux on amd64 or arm64",
		})
	}
	if fallback != nil {
		list = append(list, Warning{"keys and buffers are locked, but root can read them", fallback.Error()})
	}
	return list
}
