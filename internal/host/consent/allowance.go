package consent

import (
	"fmt"
	"os"
	"time"
)

// AllowanceLasts is how long ftagent allow-start waives the consent. The operator has checked that the guest runs nowhere else at
// that moment, so a forgotten allowance could later start a stale copy.
const AllowanceLasts = 5 * time.Minute

// NewAllowance returns the content of the file that waives the consent for one start. That is the time at which it expires, on the
// clock of libvirt's hook, which counts hundredths of a second since the boot.
func NewAllowance() ([]byte, error) {
	var seconds int64
	uptime, err := os.ReadFile("/proc/uptime")
	if err == nil {
		_, err = fmt.Sscanf(string(uptime), "%d", &seconds)
	}
	if err != nil {
		return nil, fmt.Errorf("read the time since the boot: %w", err)
	}
	return fmt.Appendf(nil, "%d\n", seconds*100+AllowanceLasts.Milliseconds()/10), nil
}
