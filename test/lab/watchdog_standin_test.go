//go:build lab

package lab

import (
	"os/exec"
	"testing"
)

// The stand-in has the two habits of real watchdogs that an agent must allow for. Its clock is replaced, and no device is opened.
func TestTheStandInForAWatchdog(t *testing.T) {
	const script = `
import runpy, struct, sys, time, types
sys.path.insert(0, "lib")
import ftlab
ftlab.main = lambda run: None
w = types.SimpleNamespace(**runpy.run_path("watchdog"))
now = 0
time.monotonic = lambda: now
dog = w.Watchdog()
def ioctl(command, value=0):
    return struct.unpack_from("<I", dog.ioctl(command, struct.pack("<I", value)))[0]

dog.answer(w.OPEN, b"")
ioctl(w.SETTIMEOUT, 10)
print("pretimeout", bool(ioctl(w.GETSUPPORT) & 0x200), ioctl(w.GETPRETIMEOUT), "ends at", dog.end)
ioctl(w.SETPRETIMEOUT, 0)
print("pretimeout", ioctl(w.GETPRETIMEOUT), "ends at", dog.end)
now = 9
dog.answer(w.RELEASE, b"")
print("released at 9, ends at", dog.end)
dog.answer(w.OPEN, b"")
dog.answer(w.WRITE, struct.pack("<16xI20x", 1) + b"V")
dog.answer(w.RELEASE, b"")
print("stopped, ends at", dog.end)
`
	const want = "pretimeout True 9 ends at 1\npretimeout 0 ends at 10\nreleased at 9, ends at 19\nstopped, ends at None\n"
	if got, err := exec.Command("/usr/bin/python3", "-B", "-c", script).CombinedOutput(); err != nil || string(got) != want {
		t.Errorf("%v: got\n%swant\n%s", err, got, want)
	}
}
