//go:build !race

package cluster

import (
	"syscall"
	"time"
)

// cpuTime returns the CPU time that the process takes while f runs.
func (b *bubble) cpuTime(f func()) time.Duration {
	var before, after syscall.Rusage
	b.must(syscall.Getrusage(syscall.RUSAGE_SELF, &before))
	f()
	b.must(syscall.Getrusage(syscall.RUSAGE_SELF, &after))
	return time.Duration(after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano())
}
