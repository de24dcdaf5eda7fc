package mirror

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/relay"
)

func TestIsWrittenAfterExit(t *testing.T) {
	crash := relay.Guest{ExitedBy: time.Unix(100, 0), Crashed: true}
	powerFailure := relay.Guest{ExitedBy: time.Unix(100, 0), BeforeBoot: true}
	for _, tt := range []struct {
		name string
		stat ft.FileStat
		exit relay.Guest
		want bool
	}{
		{"the guest's last write", ft.FileStat{Modified: 101e9}, crash, false},
		{"a later write", ft.FileStat{Modified: 102e9}, crash, true},
		{"no known exit", ft.FileStat{Modified: 102e9}, relay.Guest{}, false},
		{"a volume that was written since the boot", ft.FileStat{Device: "boot/1", Inode: 1, Bytes: 512}, powerFailure, true},
		{"a volume that was only activated", ft.FileStat{Device: "boot/1", Inode: 1}, powerFailure, false},
		{"a volume that the guest has written in this boot", ft.FileStat{Device: "boot/1", Inode: 1, Bytes: 512}, crash, false},
		{"another device that was written since the boot", ft.FileStat{Device: "boot/1", Bytes: 512}, powerFailure, true},
		{"a device that the relay has seen written", ft.FileStat{Device: "boot/1", Bytes: 512}, relay.Guest{Written: []string{"/dev/web"}}, true},
	} {
		if got := isWrittenAfterExit("/dev/web", tt.stat, tt.exit, afterCrash); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}

func TestOnlyACrashAllowsForAClockThatIsAhead(t *testing.T) {
	exitedBy := time.Unix(100, 0)
	for _, tt := range []struct {
		name      string
		stop      stopKind
		crashed   bool
		afterExit time.Duration
		want      bool
	}{
		{name: "the last write of a shutdown", stop: afterStop},
		{name: "just after a shutdown", stop: afterStop, afterExit: time.Millisecond, want: true},
		{name: "just after a shutdown that the agent has not seen", stop: afterCrash, afterExit: time.Millisecond, want: true},
		{name: "just after virsh destroy has killed the process", stop: afterStop, crashed: true, afterExit: time.Millisecond, want: true},
		{name: "just after a crash", stop: afterCrash, crashed: true, afterExit: time.Millisecond},
	} {
		stat := ft.FileStat{Modified: exitedBy.Add(tt.afterExit).UnixNano()}
		exit := relay.Guest{ExitedBy: exitedBy, Crashed: tt.crashed}
		if got := isWrittenAfterExit("web.qcow2", stat, exit, tt.stop); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
