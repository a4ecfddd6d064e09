package daemon

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// softLimit is the memory from which Go collects garbage more often. Otherwise it lets the heap grow to twice what is in
// use. With SQLite's caches, 500 domains then stay below 512 MB.
const softLimit = 400 << 20

// LimitMemory sets the soft memory limit of the whole process, unless the environment tunes the collector.
func LimitMemory() {
	if os.Getenv("GOMEMLIMIT") == "" && os.Getenv("GOGC") == "" {
		followHeap(struct{}{})
	}
}

// followHeap sets the limit now, and after each collection.
func followHeap(struct{}) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetMemoryLimit(memoryLimitFor(int64(live[0].Value.Uint64())))
	runtime.AddCleanup(new(*int), followHeap, struct{}{})
}

// memoryLimitFor always leaves room above the heap that is in use. A host that needs more than a fixed limit would spend
// half of its CPU on collecting, and be late with its alerts.
func memoryLimitFor(live int64) int64 {
	const besideHeap = 48 << 20 // stacks, and the runtime's own data
	return max(softLimit, live+live/3+besideHeap)
}
