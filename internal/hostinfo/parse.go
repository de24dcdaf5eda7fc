package hostinfo

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
)

// These files are parsed by hand, because the parsers of prometheus/procfs need a real directory instead of an fs.FS.
const (
	meminfoPath  = "proc/meminfo"
	arcstatsPath = "proc/spl/kstat/zfs/arcstats"
	route4Path   = "proc/net/route"
	route6Path   = "proc/net/ipv6_route"
)

// parseAvailable returns MemAvailable from /proc/meminfo in MiB. This is the amount of memory that new programs can use without
// swapping, excluding huge pages.
func parseAvailable(meminfo []byte) (int64, error) {
	for line := range strings.Lines(string(meminfo)) {
		f := strings.Fields(line)
		if len(f) == 0 || f[0] != "MemAvailable:" {
			continue
		}
		if len(f) != 3 || f[2] != "kB" {
			return 0, fmt.Errorf("meminfo: %q: want a number of kB", strings.TrimSpace(line))
		}
		n, err := strconv.ParseUint(f[1], 10, 63)
		if err != nil {
			return 0, fmt.Errorf("meminfo: MemAvailable: %q is not a number", f[1])
		}
		return int64(n / 1024), nil
	}
	return 0, errors.New("meminfo: no MemAvailable")
}

// parseShrinkableARC returns by how many MiB ZFS's cache, the ARC, exceeds its minimum size. It returns 0 if the file does not
// have both sizes.
func parseShrinkableARC(arcstats []byte) int64 {
	bytes := map[string]int64{}
	for line := range strings.Lines(string(arcstats)) {
		f := strings.Fields(line) // name, type and value
		if len(f) != 3 {
			continue
		}
		if n, err := strconv.ParseInt(f[2], 10, 64); err == nil {
			bytes[f[0]] = n
		}
	}
	minimum, known := bytes["c_min"]
	if !known {
		return 0
	}
	return max(0, bytes["size"]-minimum) >> 20
}

// DefaultInterface returns the interface of the IPv4 default route or, if there is none, of the IPv6 default route. Like the
// kernel, it chooses the route with the lowest metric.
func DefaultInterface(root fs.FS) (string, error) {
	b, err4 := fs.ReadFile(root, route4Path)
	if err4 == nil {
		if name := parseRoute4(b); name != "" {
			return name, nil
		}
	}
	b, err6 := fs.ReadFile(root, route6Path)
	if err6 == nil {
		if name := parseRoute6(b); name != "" {
			return name, nil
		}
	}
	if err4 != nil {
		return "", err4
	}
	return "", errors.New("no default route")
}

// bestRoute tracks the interface of the route with the lowest metric among those passed to offer.
type bestRoute struct {
	name   string
	metric uint64
}

// offer considers one route, whose metric is written in the given number base. It ignores a malformed route.
func (b *bestRoute) offer(name, metric string, base int) {
	n, err := strconv.ParseUint(metric, base, 32)
	if err != nil || !validInterface(name) {
		return
	}
	if b.name == "" || n < b.metric {
		b.name, b.metric = name, n
	}
}

// validInterface reports whether name can be an uplink interface. It rejects the loopback interface, and any name that would
// leave its directory when used in a sysfs path.
func validInterface(name string) bool {
	switch name {
	case "", "lo", ".", "..":
		return false
	}
	return !strings.Contains(name, "/") && fs.ValidPath(name)
}

// isUsableRoute reports whether the hexadecimal flags of a route include RTF_UP and do not include RTF_REJECT.
func isUsableRoute(flags string) bool {
	n, err := strconv.ParseUint(flags, 16, 32)
	return err == nil && n&0x1 != 0 && n&0x200 == 0
}

// parseRoute4 returns the interface of the best default route in /proc/net/route, or an empty string. The first columns of the
// file are Iface, Destination, Gateway, Flags, RefCnt, Use, Metric and Mask.
func parseRoute4(b []byte) string {
	var chosen bestRoute
	for line := range strings.Lines(string(b)) {
		f := strings.Fields(line)
		isDefault := len(f) >= 8 && f[1] == "00000000" && f[7] == "00000000"
		if isDefault && isUsableRoute(f[3]) {
			chosen.offer(f[0], f[6], 10)
		}
	}
	return chosen.name
}

// parseRoute6 returns the interface of the best default route in /proc/net/ipv6_route, or an empty string. The columns of the
// file are destination, destination prefix length, source, source prefix length, next hop, metric, reference count, use, flags
// and interface.
func parseRoute6(b []byte) string {
	var chosen bestRoute
	for line := range strings.Lines(string(b)) {
		f := strings.Fields(line)
		isDefault := len(f) == 10 && f[1] == "00" && strings.Trim(f[0], "0") == ""
		if isDefault && isUsableRoute(f[8]) {
			chosen.offer(f[9], f[5], 16)
		}
	}
	return chosen.name
}

// readNumber reads a sysfs file that contains a single number. The speed file of an interface with unknown speed either
// contains -1 or cannot be read.
func readNumber(root fs.FS, path string) (int64, error) {
	b, err := fs.ReadFile(root, path)
	if err != nil {
		return 0, err
	}
	return parseNumber(path, b)
}

func parseNumber(path string, b []byte) (int64, error) {
	s := strings.TrimSpace(string(b))
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s: %q is not a number", path, s)
	}
	return n, nil
}
