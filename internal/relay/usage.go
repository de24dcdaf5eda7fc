package relay

import (
	"context"
	"os"
	"runtime"
)

// Usage is the resource usage of a process. Unless there is a leak, it does not grow with the process's uptime.
type Usage struct {
	// HeapBytes is the heap size at which Go starts the next garbage collection. Unlike the current heap size, it depends only
	// on the live data.
	HeapBytes   uint64 `json:"heap_bytes"`
	Goroutines  int    `json:"goroutines"`
	Descriptors int    `json:"descriptors"`
}

// Usage returns the resource usage of the relay process, which has no metrics port of its own.
func (c *Client) Usage(ctx context.Context) (Usage, error) {
	a, err := c.send(ctx, call{Method: "usage"})
	return a.Usage, err
}

func ownUsage() (Usage, error) {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	open, err := os.ReadDir("/proc/self/fd")
	return Usage{HeapBytes: memory.NextGC, Goroutines: runtime.NumGoroutine(), Descriptors: len(open)}, err
}
